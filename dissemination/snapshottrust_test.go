package dissemination

import (
	"math"
	"slices"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/dissemination/message"
	"grapevine/ledger"
	"grapevine/p2p"
	"grapevine/p2p/wire"
)

// A snapshot at a closing block is refused if its last header has a wrong signature. The newcomer fetches the chain from an honest peer,
// and can start again.
func TestSnapshotWithAWrongSignatureIsRefused(t *testing.T) {
	memory := ledger.NewMemory()
	runHarnessWith(t, harnessConfig{seed: 1, maxLifetime: 10, maxSnapshot: math.MaxUint64, memory: memory}, func(d *harness) {
		for _, p := range []wire.PeerID{"a", "b", "c"} {
			d.driver.PeerDown(p)
		}
		source := d.emptyLedger()
		defer source.Close()
		d.extend(source, 40)
		d.driver.PeerUp("liar", wire.Hello{Tip: 16, Base: 6, VersionHigh: p2p.VersionSnapshot})
		request := find[*message.GetRange](d.settle(), "liar")[0]
		s, err := source.Snapshot(request.Upto)
		if err != nil || !request.Snapshot || !s.Last.Closing {
			t.Fatalf("requested %+v: %v", request, err)
		}
		s.Last.Signature = block.Signature{}
		d.answer("liar", request, source, [][]byte{s.Encode()})
		d.wantCharge("signature")
		d.driver.PeerDown("liar")
		d.serve(d.meet("honest", source), source)
		if d.ledger.Base() != 1 || d.ledger.Tip() != source.Tip() {
			t.Errorf("the ledger has the blocks from %d to %d", d.ledger.Base(), d.ledger.Tip().Height)
		}
		d.ledger.Close()
		l, err := ledger.Open(ledger.Config{Genesis: d.genesis, Memory: memory})
		if err != nil {
			t.Errorf("the next start: %v", err)
			return
		}
		l.Close()
	})
}

// A peer that knows four orderers returns after the others have deleted its next block. It refuses a snapshot that only the network's
// first orderer has signed.
func TestReturningPeerKeepsItsClosingBlocks(t *testing.T) {
	runNewcomer(t, func(d *harness, source *ledger.Ledger) {
		d.serve(d.meet("a", source), source)
		d.driver.PeerDown("a")
		before := d.ledger.State().Rules()
		d.driver.PeerUp("faulty", wire.Hello{Tip: 10034, Base: 10020, VersionHigh: p2p.VersionSnapshot})
		d.driver.inLoop(func(l *loop, _ time.Time) { l.prefer("faulty") })
		d.driver.SetNextBlockFound(false)
		d.driver.WatchArrivals(false) // the loop sends the request after its next event
		time.Sleep(time.Second)
		requests := find[*message.GetRange](d.settle(), "faulty")
		if len(requests) == 0 || !requests[0].Snapshot {
			d.t.Fatalf("requested %+v", requests)
		}
		height := requests[0].Upto
		var history block.History
		for range height - 1 {
			history, _ = history.Append(block.ID{1})
		}
		h := chain.AtGenesis(d.genesis).WithTip(block.Tip{Height: height - 1}).Draft(time.Now().UnixNano(), d.orderer.Public(), d.txs(1))
		h.History = history.Root()
		forged := &chain.Snapshot{Roots: history.Roots(), Last: chain.SealedHeader{SignedHeader: d.orderer.SignHeader(h)}}
		d.answer("faulty", requests[0], source, [][]byte{forged.Encode()})
		d.wantCharge("the rules at this height have number 2")
		time.Sleep(time.Minute)
		if now := d.ledger.State().Rules(); now.Number < before.Number {
			t.Errorf("the rules had number %d and %d orderers, and now have number %d and %d; the ledger begins at %d", before.Number, len(before.Orderers), now.Number, len(now.Orderers), d.ledger.Base())
		}
	})
}

// A peer continues at a snapshot several times, also while it waits for old blocks. It requests only the closing blocks that it lacks, and can
// still serve all of them.
func TestReturningPeerContinuesAtSeveralSnapshots(t *testing.T) {
	runNewcomer(t, func(d *harness, source *ledger.Ledger) {
		d.serve(d.meet("a", source), source)
		d.ledger.SetKeep(ledger.Keep{Blocks: 20})
		time.Sleep(backfillInterval)
		d.driver.PeerDown("a")
		d.settle()
		for _, tip := range []uint64{80, 120, 160} {
			d.extend(source, tip)
			pruned := d.from(source, tip-10)
			defer pruned.Close()
			sent := d.meet("b", pruned)
			d.driver.inLoop(func(l *loop, _ time.Time) { l.prefer("b") })
			d.driver.SetNextBlockFound(false)
			d.driver.WatchArrivals(false) // the loop sends the request after its next event
			if pages := d.serve(append(sent, d.settle()...), pruned); pages != 1 || d.ledger.Tip() != source.Tip() {
				t.Fatalf("after %d pages the ledger ends at height %d, want %d", pages, d.ledger.Tip().Height, tip)
			}
			d.driver.PeerDown("b")
		}
		s, err := d.ledger.Snapshot(160)
		if err == nil {
			_, err = chain.AtGenesis(d.genesis).Join(s)
		}
		if err != nil {
			t.Error(err)
		}
		d.wantNoCharge()
	})
}

// No header shows that a snapshot omits a renewal. A newcomer has all renewals if one of the neighbours that it asks is honest, whichever it
// hears first.
func TestSnapshotCannotHideARenewal(t *testing.T) {
	for _, order := range [][]wire.PeerID{{"malicious", "honest"}, {"honest", "malicious"}} {
		runNewcomer(t, func(d *harness, source *ledger.Ledger) {
			key := sig.NewKey([32]byte{22})
			c := chain.SignedChange{Change: chain.Change{Rules: 2, Steps: []chain.Step{{Action: chain.RenewOrderer, Key: key.Public(), Value: uint64(time.Now().UnixNano())}}}}
			c.Sign(key, d.genesis.ID())
			d.commitTo(source, c.Tx(key, d.genesis.ID()))
			d.extend(source, 60)
			var sent []sentMessage
			for _, p := range order {
				m := find[*message.GetRange](d.meet(p, source), p)[0]
				s, err := source.Snapshot(m.Upto)
				if err != nil || !m.Snapshot {
					t.Fatalf("requested %+v from %s: %v", m, p, err)
				}
				if p == "malicious" {
					s.Closing = s.Closing[:2]
				}
				sent = d.answer(p, m, source, [][]byte{s.Encode()})
			}
			d.serve(sent, source)
			joined := d.ledger.State()
			if !slices.Equal(joined.ChangedAt(), source.State().ChangedAt()) || d.ledger.Base() != 51 {
				t.Errorf("%v: the closing blocks are %v, want %v; the base is %d", order, joined.ChangedAt(), source.State().ChangedAt(), d.ledger.Base())
			}
			if joined.CheckConfig(c.Tx(sig.NewKey([32]byte{99}), d.genesis.ID()), time.Now()) == nil {
				t.Errorf("%v: the newcomer accepts the committed renewal again", order)
			}
		})
	}
}

// The ledger's size, or what it keeps, can change until the moment at which a snapshot is installed. The peer then keeps its blocks, and goes on.
func TestLedgerRefusesASnapshot(t *testing.T) {
	runNewcomer(t, func(d *harness, source *ledger.Ledger) {
		d.serve(d.meet("a", source), source)
		d.driver.PeerDown("a")
		d.settle()
		d.extend(source, 80)
		s, err := source.Snapshot(80)
		if err != nil {
			t.Fatal(err)
		}
		d.ledger.SetKeep(ledger.Keep{})
		if err := d.driver.committer.install(&snapshotPages{state: source.State(), complete: s}); err != nil || d.ledger.Tip().Height != 40 {
			t.Errorf("the ledger ends at height %d, want 40; error: %v", d.ledger.Tip().Height, err)
		}
	})
}

// The first orderer signs a genuine change again at a later height, and puts that block into a snapshot. The newcomer then has wrong rules
// for some old blocks. It does not penalize the honest neighbours that send these, or the snapshot below them.
func TestSnapshotWithAMovedChangeGetsNoHonestPeerPenalized(t *testing.T) {
	for _, keep := range []ledger.Keep{{}, {Blocks: 36}} {
		runNewcomer(t, func(d *harness, source *ledger.Ledger) {
			m := find[*message.GetRange](d.meet("former", source), "former")[0]
			s, err := source.Snapshot(m.Upto)
			if err != nil {
				t.Fatal(err)
			}
			moved := chain.AtGenesis(d.genesis).WithTip(block.Tip{Height: 4}).Draft(s.Closing[0].TimeNano, d.orderer.Public(), s.Closing[0].Txs)
			s.Closing[0].Block = block.New(d.orderer.SignHeader(moved), s.Closing[0].Txs)
			d.serve(d.answer("former", m, source, [][]byte{s.Encode()}), source)
			if got := d.ledger.State().ChangedAt(); !slices.Equal(got, []uint64{5, 6}) || d.ledger.Tip() != source.Tip() {
				t.Fatalf("the closing blocks are %v, and the tip is at height %d", got, d.ledger.Tip().Height)
			}
			d.driver.PeerDown("former")
			sent := d.meet("honest", source)
			d.ledger.SetKeep(keep)
			if pages := d.serve(sent, source); (pages > 0) != (keep.Blocks > 0) {
				t.Errorf("keep %v: requested %d snapshots", keep, pages)
			}
			d.wantNoCharge()
		})
	}
}

// The core continues an interrupted snapshot with any neighbour that is still connected.
func TestPagesOfAnUnadmittedSourceOutlastAnotherRequest(t *testing.T) {
	runNewcomer(t, func(d *harness, _ *ledger.Ledger) {
		d.driver.post(func(l *loop, _ time.Time) {
			l.peers.unadmitted.set("source", &wire.Hello{})
			l.snapshotPages["source"], l.snapshotPages["gone"] = &snapshotPages{}, &snapshotPages{}
			l.prepareRange("other", message.GetRange{From: 1, Upto: 40, Snapshot: true})
			if l.snapshotPages["source"] == nil || l.snapshotPages["gone"] != nil {
				t.Errorf("the driver keeps the pages %v, want only those of the source", l.snapshotPages)
			}
		})
		d.settle()
	})
}
