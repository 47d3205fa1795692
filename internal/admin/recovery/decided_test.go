package recovery

import (
	"testing"

	"grapevine/api/apipb"
	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/internal/admin/change"
	"grapevine/internal/ordering/bft"
)

// decide makes a member answer with a block, and with the Commits of the first orderers of the rules for it.
func (m *fakeMember) decide(b *block.Block, commits int) {
	v, x, rules := bft.Vote{Kind: bft.Commit, Height: b.Height, Parent: b.Parent, Round: 2, Block: b.ID()}, &bft.Certificate{Round: 2, Block: b.ID()}, m.state.Rules()
	keys := map[block.PublicKey]sig.Key{}
	for _, key := range m.n.keys {
		keys[key.Public()] = key
	}
	domain, content := v.Signed()
	for i, orderer := range rules.Orderers[:commits] {
		x.Signers, x.Signatures = x.Signers|1<<i, append(x.Signatures, keys[orderer].Sign(domain, rules.Network, content))
	}
	m.signed, m.log, m.certificate = b, []*block.Block{b}, nil
	if commits > 0 {
		m.certificate = (&bft.State{Decided: x}).Decision()
	}
}

// revive starts a lost orderer again, as the last member.
func (n *network) revive(index int) *fakeMember {
	like := n.member(3)
	n.members = append(n.members, &fakeMember{n: n, index: index, state: like.state, chain: like.chain[:1:1]})
	return n.members[len(n.members)-1]
}

// Orderer 0 is lost. Orderer 2, of another organisation, stays connected and no longer votes, so the chain has stopped. Orderers 1 and 3 are
// correct, and once they are frozen no block can get a seal. The administrators replace the other two, whatever orderer 2 reports.
func TestRunningFaultyOrdererCannotPreventARecovery(t *testing.T) {
	for _, isAsked := range []bool{false, true} { // whether --api has its address
		inNetworkOf(t, change.BFT, 2, func(n *network) {
			faulty, correct := n.member(2), n.member(3)
			faulty.editFrozen = func(f *chain.Frozen) { f.Set[0]++ }
			faulty.editDraft = func(h *block.Header) { h.History[0]++ }
			if n.revive(1); !isAsked {
				n.members, n.heard = n.members[1:], []*apipb.Orderer{{PeerId: n.id(2), Reachable: true, LastHeard: 1}}
			}
			n.refuses(Options{}, "--remove-orderer")
			if err := faulty.append(chain.Sealed{Block: n.propose(faulty.state, 2)}); err != nil {
				t.Fatal(err)
			}
			for _, o := range []Options{{Removed: n.public(2)}, {Keys: n.administrators[1:]}, {}} { // the file has the flag
				if _, err := n.run(o); err != nil {
					t.Fatal(err)
				}
			}
			if r := correct.state.Rules(); len(r.Orderers) != 2 || r.IsOrderer(n.keys[2].Public()) || faulty.frozen {
				t.Errorf("the orderers are %v; the faulty one is frozen: %v", change.IDs(r.Orderers), faulty.frozen)
			}
		})
	}
}

// Orderers are not removed by a recovery while the others make blocks, or if they could continue the chain by themselves.
func TestRunningOrderersAreNotRemovedWithoutNeed(t *testing.T) {
	inNetworkOf(t, change.BFT, 1, func(n *network) {
		n.refuses(Options{Removed: n.public(2)}, "--destroyed")
		n.revive(0)
		stalled := n.revive(1)
		n.refuses(Options{Removed: n.public(0, 1, 2)}, "has not halted")
		n.refuses(Options{Removed: n.public(2)}, "3 of 4 orderers answer", "peer chain propose")
		stalled.isStalled = true
		n.recovers(Options{Removed: n.public(2)})
	})
}

// A faulty orderer of BFT cannot add a valid block of its own.
func TestOrdererAddsAnUndecidedBlock(t *testing.T) {
	for reason, forge := range map[string]func(*fakeMember, *block.Block){
		"no certificate. If it runs release 0.4.0, upgrade it": func(m *fakeMember, b *block.Block) { m.decide(b, 0) },
		"no quorum":         func(m *fakeMember, b *block.Block) { m.decide(b, 2) },
		"invalid signature": func(m *fakeMember, b *block.Block) { m.decide(b, 3); m.certificate[len(m.certificate)-40]++ },
		"malformed":         func(m *fakeMember, b *block.Block) { m.decide(b, 3); m.certificate = m.certificate[:50] },
		"has not sent":      func(m *fakeMember, b *block.Block) { m.signed = b },
		"of another block": func(m *fakeMember, b *block.Block) {
			m.decide(m.n.propose(m.state, 0), 3)
			m.signed, m.log = b, []*block.Block{b}
		},
	} {
		inNetworkOf(t, change.BFT, 1, func(n *network) {
			forge(n.member(2), n.propose(n.member(2).state, 2))
			n.refuses(Options{}, reason, "--ignore "+n.id(2))
			decided := n.propose(n.member(3).state, 0)
			n.member(3).decide(decided, 3)
			n.recovers(Options{}, decided)
		})
	}
}

// Orderers of release 0.4.0 send no certificate. Two of four cannot both be faulty.
func TestBlockOfEnoughOrderersNeedsNoCertificate(t *testing.T) {
	inNetworkOf(t, change.BFT, 1, func(n *network) {
		b := n.propose(n.member(2).state, 0)
		n.member(2).decide(b, 0)
		n.member(3).decide(b, 0)
		n.recovers(Options{}, b)
	})
}

// A decided block that names other rules is left out. A faulty orderer cannot have a valid block left out by sending another body for it.
func TestDecidedBlockThatIsInvalid(t *testing.T) {
	inNetworkOf(t, change.BFT, 1, func(n *network) {
		n.member(3).decide(n.propose(n.member(3).state, 0, func(h *block.Header) { h.Params++ }), 3)
		n.recovers(Options{})
	})
	inNetworkOf(t, change.BFT, 1, func(n *network) {
		b := n.propose(n.member(2).state, 0)
		n.member(2).decide(block.New(b.SignedHeader, n.propose(n.member(2).state, 0).Txs), 3)
		n.refuses(Options{}, "--ignore "+n.id(2))
		n.member(3).decide(b, 3)
		n.recovers(Options{}, b)
	})
}

// If two blocks have certificates, the administrators decide.
func TestTwoBlocksAreDecided(t *testing.T) {
	inNetworkOf(t, change.BFT, 1, func(n *network) {
		for _, m := range n.members[:2] {
			m.decide(n.propose(m.state, 0), 3)
		}
		n.refuses(Options{}, "have decided two blocks at height 2")
	})
}
