package finality

import (
	"errors"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// peer is a core with a chain whose rules never change.
type peer struct {
	*Core
	state *chain.State
}

func newPeer(orderers, threshold int) *peer {
	r := &chain.Rules{Threshold: threshold}
	for i := range orderers {
		r.Orderers = append(r.Orderers, block.PublicKey{byte(i)})
	}
	p := &peer{state: chain.New(r)}
	p.Core = New(Config{State: func() *chain.State { return p.state }}, 0, block.PublicKey{})
	return p
}

func (p *peer) accept(h *block.SignedHeader) {
	p.Accepted(h.Tip(), h.Producer)
	p.state = p.state.WithTip(h.Tip())
	p.Durable()
}

// proposal returns one of the first orderer's headers at a height.
func proposal(height uint64, variant int64) *block.SignedHeader {
	return &block.SignedHeader{Header: block.Header{Height: height, TimeNano: variant}}
}

func claim(h *block.SignedHeader, height uint64) Claim {
	return Claim{Seal: &message.Seal{Block: h.Header.ID(), Height: height, Seal: &block.Seal{Kind: block.SealByOrderers, Signers: 7}}}
}

func effectsOf[E Effect](p *peer) (out []E) {
	for _, x := range p.Effects() {
		if e, ok := x.(E); ok {
			out = append(out, e)
		}
	}
	return out
}

// Neighbours send the seals of one chain in any order and with any height, and a faulty orderer proposes other blocks. No peer halts,
// each block becomes final once and at its own height, and memory stays bounded.
func TestClaimedHeightsDecideNothing(t *testing.T) {
	neighbours := []wire.PeerID{"a", "b", "c"}
	for seed := range uint64(10) {
		rng, p := rand.New(rand.NewPCG(seed, 0)), newPeer(4, 3)
		for height := uint64(1); height <= 2*keptHeights; height++ {
			next := proposal(height, 0)
			announceAt, sealAt := rng.IntN(20), rng.IntN(20)
			for step := range 20 {
				other := proposal(1+rng.Uint64N(height), 1+rng.Int64N(100))
				p.Announced(other.Header.ID(), &other.Header)
				p.Forget(other.Header.ID())
				claimed := rng.Uint64N(height + MaxAhead)
				var own *chain.SealedHeader
				if claimed > 0 && claimed < height {
					own = &chain.SealedHeader{SignedHeader: *proposal(claimed, 0)}
				}
				if old := 1 + rng.Uint64N(height); old != claimed {
					p.OnSeal(neighbours[rng.IntN(2)], claim(proposal(old, 0), claimed), own)
				}
				if step == announceAt {
					p.Announced(next.Header.ID(), &next.Header)
				}
				if step == sealAt {
					p.OnSeal("c", claim(next, height), nil)
					p.Announced(next.Header.ID(), &next.Header) // as the answer to the pull that the seal causes
				}
			}
			final := effectsOf[Final](p)
			if len(final) != 1 || final[0].Seal.Block != next.Header.ID() || final[0].Seal.Height != height || p.Halted() != nil {
				t.Fatalf("seed %d, height %d: final are %+v; halted by %v", seed, height, final, p.Halted())
			}
			p.accept(next)
			claims := len(slices.Concat(slices.Collect(maps.Values(p.claims))...))
			if claims > len(neighbours)*MaxAhead || len(p.headers) > keptHeights*(maxHeaders+1) || len(p.final) > keptHeights {
				t.Fatalf("seed %d, height %d: %d seals, %d headers and %d final blocks are kept", seed, height, claims, len(p.headers), len(p.final))
			}
		}
	}
}

func TestTwoSealedBlocksHalt(t *testing.T) {
	for _, isAccepted := range []bool{false, true} {
		p, first, second := newPeer(4, 3), proposal(1, 0), proposal(1, 1)
		p.Announced(first.Header.ID(), &first.Header)
		p.Announced(second.Header.ID(), &second.Header)
		p.OnSeal("a", claim(first, 1), nil)
		if isAccepted {
			p.accept(first)
			p.Forget(second.Header.ID())
		}
		p.OnSeal("b", claim(second, 9), nil)
		if halts := effectsOf[Halted](p); len(halts) != 1 || halts[0].Height != 1 {
			t.Errorf("accepted: %v: the halts are %+v, want one at height 1", isAccepted, halts)
		}
	}
}

// A seal that was verified by the rules at a false height proves nothing about a block that follows other rules.
func TestSealByOtherRules(t *testing.T) {
	p, h := newPeer(4, 3), proposal(1, 0)
	c := claim(h, 1)
	c.Rules = 7
	p.OnSeal("a", c, nil)
	p.Announced(h.Header.ID(), &h.Header)
	p.OnSeal("a", c, nil)
	if final := effectsOf[Final](p); len(final) > 0 {
		t.Errorf("final are %+v", final)
	}
}

// A fault above a missing block halts nobody: that block may have removed the orderer.
func TestFaultAboveAMissingBlock(t *testing.T) {
	p := newPeer(1, 1)
	p.Faulty(proposal(2, 0), nil, errors.New("invalid"))
	if err := p.Halted(); err != nil {
		t.Fatal(err)
	}
	p.Faulty(proposal(1, 0), nil, errors.New("invalid"))
	if p.Halted() == nil {
		t.Error("an invalid block on the tip does not halt the peer")
	}
}

// Evidence is written until the disk takes it. The end of the halt ends the attempts.
func TestEvidenceIsStoredAgain(t *testing.T) {
	now, p := time.Unix(1, 0), newPeer(1, 1)
	p.Contradicts(proposal(1, 0), proposal(1, 1))
	for range 2 {
		if stores := effectsOf[Store](p); len(stores) != 1 {
			t.Fatalf("%d writes, want one", len(stores))
		}
		p.Stored(now, errors.New("the disk is full"))
		now = p.Deadline()
		p.Tick(now)
	}
	p.Stored(now, errors.New("the disk is full"))
	p.EndHalt(&block.Header{Height: 1, Closing: true})
	if p.Halted() != nil || p.StoreErr() != nil || !p.Deadline().IsZero() {
		t.Errorf("after the end of the halt: %v, %v, next write at %v", p.Halted(), p.StoreErr(), p.Deadline())
	}
}

// The former key signs a block with a wrong parent below the header of a refutation. The next refutation ends that halt too, and the
// operator is not told to trust the false parent.
func TestWrongParentBelowARefutation(t *testing.T) {
	p := newPeer(1, 1)
	next := chain.New(&chain.Rules{Number: 1, Threshold: 1, Orderers: []block.PublicKey{{9}}})
	refutation := &chain.Snapshot{}
	refutation.Last.Header = block.Header{Height: 9, Params: 1}
	p.Contradicts(proposal(1, 0), proposal(1, 1))
	for range 2 {
		if p.OnRefutation(refutation, next); p.Halted() != nil {
			t.Fatalf("after a refutation the peer is halted by %v", p.Halted())
		}
		p.Refused(&block.Header{Height: 1, Parent: block.ID{6}}, true, errors.New("wrong parent"))
	}
}

// Neither a block of the administrators nor a refutation ends a halt if it contradicts the block that the operator trusts. The peer could
// append neither of the two.
func TestTrustOutranksWhatEndsAHalt(t *testing.T) {
	for _, by := range []block.Header{{Height: 5, Closing: true}, {Height: 6, Closing: true}} {
		for name, end := range map[string]func(*peer){
			"the administrators": func(p *peer) { p.EndHalt(&by) },
			"a refutation":       func(p *peer) { p.refute(by) },
		} {
			p, trust := newPeer(1, 1), block.Tip{Height: 5, ID: block.ID{5}}
			p.decisions.Trust = trust
			p.Refused(&proposal(1, 1).Header, false, chain.ErrInvalid)
			end(p)
			if err := p.Decisions().Check(trust.Height, trust.ID); err != nil {
				t.Errorf("after %s at height %d, the trusted block is refused: %v", name, by.Height, err)
			}
		}
	}
}

// refute passes a refutation to the core, which ends with a header of another orderer.
func (p *peer) refute(last block.Header) {
	next := chain.New(&chain.Rules{Number: 1, Threshold: 1, Orderers: []block.PublicKey{{9}}})
	p.OnRefutation(&chain.Snapshot{Last: chain.SealedHeader{SignedHeader: block.SignedHeader{Header: last}}}, next)
}

// If the administrators' block replaces a refutation, the peer still reports why it had halted.
func TestResumedNamesTheHalt(t *testing.T) {
	p := newPeer(1, 1)
	p.Refused(&proposal(1, 1).Header, false, chain.ErrInvalid)
	p.refute(block.Header{Height: 7})
	p.EndHalt(&block.Header{Height: 5, Closing: true})
	if got := effectsOf[Resumed](p); len(got) != 2 || !errors.Is(got[0].Halt, chain.ErrInvalid) || !errors.Is(got[1].Halt, chain.ErrInvalid) {
		t.Errorf("the peer resumes with %v, want the halt twice", got)
	}
}

func TestFewSealsOfUnknownBlocksAreKept(t *testing.T) {
	p := newPeer(4, 3)
	for height := range uint64(10 * MaxAhead) {
		p.OnSeal("a", claim(proposal(height+1, 0), MaxAhead), nil)
	}
	if kept := len(p.claims["a"]); kept != MaxAhead {
		t.Errorf("%d seals of one neighbour are kept, want %d", kept, MaxAhead)
	}
}

func TestSealFarAheadProvesTheHeightOfItsHeader(t *testing.T) {
	p, h := newPeer(4, 3), proposal(500, 0)
	p.OnSeal("a", claim(h, 9000), nil)
	if list := p.Effects(); len(list) > 0 {
		t.Errorf("a seal without its header has the effects %v", list)
	}

	p.Announced(h.Header.ID(), &h.Header)
	for variant := range int64(2 * MaxAhead) {
		other := proposal(9000, variant)
		other.Producer = block.PublicKey{1}
		p.Announced(other.Header.ID(), &other.Header)
	}
	p.OnSeal("a", claim(h, 9000), nil)
	if list := p.Effects(); len(list) != 1 || list[0] != (Ahead{"a", 500}) {
		t.Errorf("the effects are %v, want the header's height", list)
	}
}
