package dissemination

import (
	"bytes"
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/dissemination/message"
	"grapevine/internal/dissemination/finality"
	"grapevine/ledger"
	"grapevine/p2p"
	"grapevine/p2p/wire"
)

// What follows the fault in the network's chain.
const (
	haltLasts   = "nothing"
	changeOnly  = "an ordinary change of the orderer"
	replacement = "an ordinary change of the orderer, and its blocks"
	recovered   = "a recovery"
)

// haltCase is a peer that halts at a fault of the first orderer. The network's chain changes the rules at height 3.
type haltCase struct {
	tip, fault  uint64
	isStored    bool // the peer starts with the evidence, and has no ledger
	isUnproven  bool // the peer halts at a block that only the chain shows to be invalid
	changes     int  // of the rules above height 5
	end         string
	maxSnapshot uint64
}

// build makes the network's chain, and returns the evidence.
func (c haltCase) build(d *harness, source *ledger.Ledger) *chain.Evidence {
	d.extend(source, c.fault-1)
	second := d.blockOn(source.Tip(), []*block.Tx{d.txAt(c.fault, 1)})
	d.extend(source, 5)
	first, err := source.Header(c.fault)
	if err != nil {
		d.t.Fatal(err)
	}
	for i := range c.changes {
		d.commitTo(source, d.change(source.Tip(), chain.Step{Action: chain.SetMaxBlockTxs, Value: uint64(50 + i)}))
	}
	next, upto := sig.NewKey([32]byte{30}), uint64(c.changes+20)
	switch c.end {
	case recovered:
		d.endHaltIn(source, upto)
	case changeOnly, replacement:
		d.commitTo(source, d.change(source.Tip(), chain.Step{Action: chain.AddOrderer, Key: next.Public()}, chain.Step{Action: chain.RemoveOrderer, Key: d.orderer.Public()}))
		d.orderer = next
		for height := source.Tip().Height + 1; c.end == replacement && height <= upto; height++ {
			d.commitTo(source, d.txAt(height, height))
		}
	}
	return chain.Equivocation(first, second.SignedHeader)
}

// run lets the peer meet a neighbour with the network's chain, and returns the tips of both, and the peer's halt.
func (c haltCase) run(t *testing.T, trust block.Tip) (own, network block.Tip, halt error) {
	var source *ledger.Ledger
	var e *chain.Evidence
	evidence := func(d *harness) (stored *chain.Evidence) {
		var err error
		if source, err = ledger.Open(ledger.Config{Genesis: d.genesis}); err != nil {
			t.Fatal(err)
		}
		e = c.build(d, source)
		for height := uint64(1); height <= c.tip; height++ {
			if b, err := source.Block(height); err != nil || d.ledger.Append(b) != nil {
				t.Fatalf("block %d cannot be copied", height)
			}
		}
		if c.isStored {
			return e
		}
		return nil
	}
	runHarnessWith(t, harnessConfig{seed: 1, maxLifetime: 10, maxSnapshot: c.maxSnapshot, evidence: evidence, trust: trust}, func(d *harness) {
		defer source.Close()
		d.ledger.SetKeep(ledger.Keep{Blocks: 10})
		if c.isUnproven {
			h := e.First.Header
			h.History, h.TimeNano = block.ID{1}, h.TimeNano+1
			d.driver.inLoop(func(l *loop, _ time.Time) { l.finality.Refused(&h, false, ledger.ErrInvalid) })
		} else {
			d.receive("b", &message.Evidence{Proof: e.Encode()})
		}
		d.settle()
		for _, p := range []wire.PeerID{"a", "b", "c"} {
			d.driver.PeerDown(p)
		}
		if d.driver.Halted() == nil && trust.Height == 0 {
			t.Fatalf("%+v: the peer has not halted", c)
		}
		d.driver.PeerUp("a", wire.Hello{Tip: source.Tip().Height, Base: 1, VersionHigh: p2p.VersionTxIDs})
		d.serve(d.settle(), source)
		time.Sleep(finality.RepeatInterval) // virtual
		sent := d.settle()
		if len(find[*message.Evidence](sent, "a")) > 0 {
			if height, known := (finality.Decisions{}).Refutation(source.State(), &e.First); height > 0 {
				if proof := serverOf(source).readRefutation(height, known); proof != nil {
					sent = append(sent, d.receive("a", &message.Evidence{Proof: proof})...)
				}
			}
		}
		d.serve(sent, source)
		d.wantNoCharge()
		own, network, halt = d.ledger.Tip(), source.Tip(), d.driver.Halted()
	})
	return own, network, halt
}

// A peer that halts while it is behind reaches the network's tip if the faulty orderer has been replaced. Otherwise it stays halted.
func TestLargeAHaltEndsIfAndOnlyIfTheNetworkGoesOn(t *testing.T) {
	peers := []haltCase{
		{tip: 0, fault: 1}, {tip: 0, fault: 1, maxSnapshot: math.MaxUint64}, {tip: 2, fault: 1}, {tip: 4, fault: 5},
		{tip: 4, fault: 5, isUnproven: true}, {tip: 5, fault: 5, isStored: true},
		{tip: 0, fault: 5, isStored: true}, {tip: 0, fault: 5, isStored: true, maxSnapshot: math.MaxUint64}, {tip: 4, fault: 1, isStored: true},
	}
	for _, c := range peers {
		for _, c.end = range []string{haltLasts, changeOnly, replacement, recovered} {
			for c.changes = range 2 {
				own, network, halt := c.run(t, block.Tip{})
				if goesOn := c.end == replacement || c.end == recovered; goesOn && (halt != nil || own != network) {
					t.Errorf("%+v: the peer is at height %d of %d, and halted by %v", c, own.Height, network.Height, halt)
				} else if !goesOn && (halt == nil || own.Height > max(c.tip, c.fault-1)) {
					t.Errorf("%+v: the peer is at height %d, and halted by %v", c, own.Height, halt)
				}
			}
		}
	}
}

// If the changes do not fit into a refutation, the peer names a remedy, which works.
func TestTrustEndsAHaltThatNoNeighbourCanRefute(t *testing.T) {
	c := haltCase{tip: 2, fault: 1, isStored: true, changes: 40, end: replacement}
	_, network, halt := c.run(t, block.Tip{})
	if !strings.Contains(fmt.Sprint(halt), "--trust") {
		t.Errorf("the peer is halted by %v", halt)
	}
	if own, _, halt := c.run(t, network); own != network || halt != nil {
		t.Errorf("with --trust the peer is at height %d of %d, and halted by %v", own.Height, network.Height, halt)
	}
}

// A peer that is behind does not know the members that later blocks have admitted. It asks them nevertheless, and takes their refutation.
func TestRefutationByANeighbourThatIsNotAdmittedYet(t *testing.T) {
	runHarness(t, func(d *harness) {
		source := d.emptyLedger()
		defer source.Close()
		exclude := d.change(source.Tip(), chain.Step{Action: chain.Exclude, Key: sig.NewKey([32]byte{40}).Public()})
		d.commitTo(source, exclude)
		d.commitTo(d.ledger, exclude) // from now on, an ID without a key is not admitted
		e := chain.Equivocation(d.block(d.txs(1)).SignedHeader, d.block(d.txs(2)).SignedHeader)
		d.commitTo(source, d.change(source.Tip(), chain.Step{Action: chain.SetMaxBlockTxs, Value: 99}))
		d.endHaltIn(source, 5)
		d.receive("a", &message.Evidence{Proof: e.Encode()})
		d.driver.PeerUp("d", wire.Hello{Base: 1, VersionHigh: p2p.VersionTxIDs})
		time.Sleep(finality.RepeatInterval) // virtual
		if asked := find[*message.Evidence](d.settle(), "d"); len(asked) != 1 || !bytes.Equal(asked[0].Proof, chain.EncodeInquiry(&e.First)) {
			t.Errorf("the neighbour gets %d messages, want one inquiry", len(asked))
		}
		d.receive("d", &message.Evidence{Proof: serverOf(source).readRefutation(4, 1)})
		if err := d.driver.Halted(); err != nil {
			t.Error(err)
		}
	})
}

// A neighbour has evidence about a branch that the administrators have left out, above the height of their block. It is not penalized,
// and gets a refutation if its software can read one.
func TestEvidenceOfAnotherBranchIsRefuted(t *testing.T) {
	runHarness(t, func(d *harness) {
		former := d.orderer
		d.extend(d.ledger, 2)
		d.endHaltIn(d.ledger, 6)
		d.orderer = former
		branch := block.Tip{Height: 4, ID: block.ID{1}}
		e := chain.Equivocation(d.blockOn(branch, d.txs(1)).SignedHeader, d.blockOn(branch, d.txs(2)).SignedHeader)
		d.driver.PeerUp("d", wire.Hello{Base: 1, VersionHigh: p2p.VersionTxIDs})
		d.settle()
		for from, want := range map[wire.PeerID]int{"a": 0, "d": 1} {
			if got := len(find[*message.Evidence](d.receive(from, &message.Evidence{Proof: e.Encode()}), from)); got != want {
				t.Errorf("%s gets %d answers, want %d", from, got, want)
			}
		}
		if got := len(find[*message.Evidence](d.receive("d", &message.Evidence{Proof: chain.EncodeInquiry(&e.First)}), "d")); got != 1 {
			t.Errorf("an inquiry gets %d answers, want one", got)
		}
		d.wantNoCharge()
	})
}

// runRefuted halts a peer without blocks by evidence against the first orderer. The network has replaced that orderer at height 6, and
// has 20 blocks. The harness has the key of the second orderer.
func runRefuted(t *testing.T, test func(d *harness, source *ledger.Ledger)) {
	runHarnessWith(t, harnessConfig{seed: 1, maxLifetime: 10}, func(d *harness) {
		source := d.emptyLedger()
		defer source.Close()
		d.receive("b", &message.Evidence{Proof: haltCase{fault: 1, end: replacement}.build(d, source).Encode()})
		if d.driver.Halted() == nil {
			t.Fatal("the peer has not halted")
		}
		test(d, source)
	})
}

// refuteAt sends the peer a refutation that ends with the header at a height, after a change of that header.
func (d *harness) refuteAt(source *ledger.Ledger, height uint64, change func(*block.Header)) {
	s, err := source.Snapshot(height)
	if err != nil {
		d.t.Fatal(err)
	}
	change(&s.Last.Header)
	s.Last.SignedHeader = d.orderer.SignHeader(s.Last.Header)
	d.receive("b", &message.Evidence{Proof: s.EncodeRefutation()})
}

// A refutation excuses only the orderer that has been replaced, however late its header is.
func TestARefutationHidesNoFaultOfTheNextOrderer(t *testing.T) {
	runRefuted(t, func(d *harness, source *ledger.Ledger) {
		d.refuteAt(source, 20, func(*block.Header) {})
		d.serve(d.meet("d", source), source)
		first, err := d.ledger.Header(10)
		if err != nil {
			t.Fatal(err)
		}
		second := first.Header
		second.TimeNano++
		d.receive("a", &message.Evidence{Proof: chain.Equivocation(first, d.orderer.SignHeader(second)).Encode()})
		if d.driver.Halted() == nil {
			t.Error("two blocks of the present orderer at one height do not halt the peer")
		}
	})
}

// The next orderer puts a header into a refutation that is not in the chain. That does not keep the peer from the chain's blocks.
func TestAFalseHeaderInARefutationDoesNotHoldAPeer(t *testing.T) {
	for _, height := range []uint64{7, 8, 20} {
		runRefuted(t, func(d *harness, source *ledger.Ledger) {
			d.refuteAt(source, height, func(h *block.Header) { h.Parent = block.ID{1} })
			d.refuteAt(source, 7, func(*block.Header) {})
			d.serve(d.meet("d", source), source)
			if tip, halt := d.ledger.Tip(), d.driver.Halted(); tip != source.Tip() || halt != nil {
				t.Errorf("after a false header at height %d, the peer is at height %d of 20, and halted by %v", height, tip.Height, halt)
			}
		})
	}
}

// A neighbour sends a refutation from a branch that the administrators have abandoned. The peer takes their block nevertheless.
func TestARefutationDoesNotKeepOutTheAdministrators(t *testing.T) {
	runRefuted(t, func(d *harness, abandoned *ledger.Ledger) {
		d.refuteAt(abandoned, 7, func(*block.Header) {})
		source := d.emptyLedger()
		defer source.Close()
		d.orderer = sig.NewKey([32]byte{1})
		d.extend(source, 5)
		d.endHaltIn(source, 12)
		d.serve(d.meet("d", source), source)
		if tip, halt := d.ledger.Tip(), d.driver.Halted(); tip != source.Tip() || halt != nil {
			t.Errorf("the peer is at height %d of %d, and halted by %v", tip.Height, source.Tip().Height, halt)
		}
	})
}

// Against the manual's advice, a change names a lost orderer's key again. Its abandoned branch has had as many changes, so that a block of that
// branch is evidence. The administrators end the halt with a new key, and the same evidence then halts nobody.
func TestNewKeyEndsAHaltByAnAbandonedBranch(t *testing.T) {
	runHarness(t, func(d *harness) {
		lost, tip := d.orderer, d.ledger.Tip()
		for limit := range uint64(2) {
			tip = d.blockOn(tip, []*block.Tx{d.change(tip, chain.Step{Action: chain.SetMaxBlockTxs, Value: 90 + limit})}).Tip()
		}
		abandoned := d.blockOn(tip, d.txs(1))
		replace := func(former, next sig.Key) *block.Tx {
			return d.change(d.ledger.Tip(), chain.Step{Action: chain.AddOrderer, Key: next.Public()}, chain.Step{Action: chain.RemoveOrderer, Key: former.Public()})
		}
		recoverWith := func(next sig.Key) {
			closing := d.propose(administrator, replace(lost, next))
			if err := d.driver.Recover(d.t.Context(), []chain.Sealed{{Block: closing, Seal: sealByAdministrator(administrator, closing)}}); err != nil {
				d.t.Fatal(err)
			}
			d.settle()
		}
		second, third := sig.NewKey([32]byte{30}), sig.NewKey([32]byte{31})
		recoverWith(second)
		d.receive("a", announce(d.propose(second, replace(second, lost)), 0))
		own := d.propose(lost, d.txs(1)...)
		d.receive("a", announce(own, 0))

		replay := &message.Evidence{Proof: chain.Equivocation(abandoned.SignedHeader, own.SignedHeader).Encode()}
		if d.receive("b", replay); d.driver.Halted() == nil {
			d.t.Fatal("two blocks of the orderer at one height, by the same rules, have not halted the peer")
		}
		recoverWith(third)
		d.receive("b", replay)
		next := d.propose(third, d.txAt(5, 5))
		if d.receive("a", announce(next, 0)); d.driver.Halted() != nil || d.ledger.Tip() != next.Tip() {
			d.t.Errorf("the ledger ends at height %d, and the peer is halted by %v", d.ledger.Tip().Height, d.driver.Halted())
		}
	})
}
