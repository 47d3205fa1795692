package dissemination

import (
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/dissemination/message"
	"grapevine/internal/test/testkit"
	"grapevine/ledger"
	"grapevine/mempool"
	"grapevine/p2p"
	"grapevine/p2p/wire"
)

// runNewcomer runs a test with a peer that has an empty ledger and no neighbours, in a network in which transactions live for 10 blocks.
// Source is the ledger of another peer, with 40 blocks. The blocks at heights 3 and 6 change the rules, and since the second change
// three of four orderers have to sign each block.
func runNewcomer(t *testing.T, test func(d *harness, source *ledger.Ledger)) {
	t.Helper()
	runHarnessWith(t, harnessConfig{seed: 1, maxLifetime: 10, maxSnapshot: math.MaxUint64}, func(d *harness) {
		for _, p := range []wire.PeerID{"a", "b", "c"} {
			d.driver.PeerDown(p)
		}
		source := d.emptyLedger()
		defer source.Close()
		d.extend(source, 40)
		d.ledger.SetKeep(ledger.Keep{Blocks: 10})
		test(d, source)
	})
}

// extend appends blocks to a ledger up to a height.
func (d *harness) extend(l *ledger.Ledger, upto uint64) {
	d.t.Helper()
	set := d.sourceOrderers()
	for l.Tip().Height < upto {
		state := l.State()
		height := state.Tip.Height + 1
		txs := []*block.Tx{txSender.SignTx(d.genesis.ID(), block.TxFields{Nonce: height, Expiry: height + 5})}
		switch height {
		case 3:
			txs = []*block.Tx{d.change(state.Tip, chain.Step{Action: chain.SetMaxBlockTxs, Value: 100})}
		case 6:
			steps := []chain.Step{{Action: chain.SetOrdererThreshold, Value: 3}}
			for _, key := range set[1:] {
				steps = append(steps, chain.Step{Action: chain.AddOrderer, Key: key.Public()})
			}
			txs = []*block.Tx{d.change(state.Tip, steps...)}
		}
		d.commitTo(l, txs...)
	}
}

// sourceOrderers returns the orderers of extend's chain from height 7 on.
func (d *harness) sourceOrderers() orderers {
	return append(orderers{d.orderer}, addedOrderers...)
}

// emptyLedger returns a ledger in memory, for a neighbour's chain.
func (d *harness) emptyLedger() *ledger.Ledger {
	return testkit.Must(ledger.Open(ledger.Config{Genesis: d.genesis}))
}

var addedOrderers = orderers{sig.NewKey([32]byte{20}), sig.NewKey([32]byte{21}), sig.NewKey([32]byte{22})}

// ownSignatures spares a fixture the verification of what it has signed itself.
var ownSignatures = chain.Verified{Header: true, Tx: func(*block.Tx) bool { return true }}

// commitTo appends a block to a ledger with extend's chain.
func (d *harness) commitTo(l *ledger.Ledger, txs ...*block.Tx) {
	d.t.Helper()
	set, state := d.sourceOrderers(), l.State()
	b := d.blockOn(state.Tip, txs)
	checked, err := state.Rules().Check(b, ownSignatures)
	if err == nil && state.Rules().NeedsSeal() {
		slices.SortFunc(set, func(a, b sig.Key) int {
			keys := state.Rules().Orderers
			return slices.Index(keys, a.Public()) - slices.Index(keys, b.Public())
		})
		checked, err = checked.WithSeal(set.seal(b, 0, 1, 3).Seal)
	}
	if err != nil {
		d.t.Fatal(err)
	}
	prepared, err := l.Prepare(checked)
	if err == nil {
		err = l.Commit(prepared)
	}
	if err != nil {
		d.t.Fatal(err)
	}
}

// meet connects a neighbour with the blocks of a ledger, which can send snapshots.
func (d *harness) meet(p wire.PeerID, l *ledger.Ledger) []sentMessage {
	d.driver.PeerUp(p, wire.Hello{Tip: l.Tip().Height, Base: l.Base(), VersionHigh: p2p.VersionSnapshot})
	return d.settle()
}

// answer sends parts as a neighbour's answer to a request, in chunks.
func (d *harness) answer(from wire.PeerID, m *message.GetRange, l *ledger.Ledger, parts [][]byte) (sent []sentMessage) {
	sizes := make([]int, len(parts))
	for i, part := range parts {
		sizes[i] = len(part)
	}
	answered := *m
	if m.Snapshot {
		answered.From = m.Upto
	}
	message.Chunks(&answered, sizes, math.MaxInt, l.Tip().Height, func(x message.Message) bool {
		c := x.(*message.Chunk)
		if c.Last {
			c.Base = l.Base()
		} else {
			c.Data = parts[c.Height-answered.From][c.Offset : c.Offset+c.Length]
		}
		sent = append(sent, d.receive(from, c)...)
		return true
	})
	return sent
}

// serve answers all requests for ranges and snapshots honestly, until there are none. Each page of a snapshot has one closing block.
func (d *harness) serve(sent []sentMessage, l *ledger.Ledger) (snapshots int) {
	d.t.Helper()
	server := serverOf(l)
	for end := time.Now().Add(10 * time.Second); len(sent) > 0 || time.Now().Before(end); {
		if len(sent) == 0 { // a small gap is left to pulls at first
			time.Sleep(time.Second)
			sent = d.settle()
		}
		var next []sentMessage
		for _, s := range sent {
			m, ok := s.msg.(*message.GetRange)
			switch {
			case !ok:
			case m.Snapshot:
				snapshots++
				page := *m
				page.MaxBytes = 1
				next = append(next, d.answer(s.to, m, l, server.readSnapshot(&page))...)
			case m.TxIDs:
				next = append(next, d.answer(s.to, m, l, server.readTxLists(m, l.Tip().Height))...)
			default:
				next = append(next, d.answer(s.to, m, l, server.readRange(m.From, m.Upto, m.MaxBytes))...)
			}
		}
		sent = next
	}
	return snapshots
}

func TestEmptyLedgerBeginsAtSnapshot(t *testing.T) {
	runNewcomer(t, func(d *harness, source *ledger.Ledger) {
		pages := d.serve(d.meet("a", source), source)
		if pages != 2 {
			t.Errorf("the snapshot had %d pages, want one for each closing block", pages)
		}
		if d.ledger.Tip() != source.Tip() || d.ledger.Base() != 31 {
			t.Errorf("the ledger has the blocks from %d to %d, want 31 to 40", d.ledger.Base(), d.ledger.Tip().Height)
		}
		if rules := d.ledger.State().Rules(); rules.Number != 2 || rules.Threshold != 3 {
			t.Errorf("the rules are %+v", rules)
		}
		d.wantNoCharge()
		d.extend(source, 41) // the next block comes by push
		b, err := source.Block(41)
		if err != nil {
			t.Fatal(err)
		}
		seal, err := source.Seal(41)
		if err != nil {
			t.Fatal(err)
		}
		d.receive("a", announce(b, 0))
		d.receive("a", &message.Seal{Block: b.ID(), Height: 41, Signatures: len(seal.Signatures), Seal: seal})
		if d.ledger.Tip() != source.Tip() {
			t.Errorf("the ledger ends at height %d after the next block was announced", d.ledger.Tip().Height)
		}
		if err := d.driver.Halted(); err != nil {
			t.Error(err)
		}
	})
}

// A snapshot with anything that does not follow from the genesis is refused by name. Its sender is charged, and the next neighbour is
// asked.
func TestInvalidSnapshots(t *testing.T) {
	for name, c := range map[string]struct {
		charge string
		forge  func(s *chain.Snapshot, source *ledger.Ledger)
	}{
		"another set": {"wrong signature", func(s *chain.Snapshot, _ *ledger.Ledger) {
			forged := *s.Closing[1].Block
			forged.Signature[0]++
			s.Closing[1].Block = &forged
		}},
		"another history":         {"its history has the root", func(s *chain.Snapshot, _ *ledger.Ledger) { s.Roots[0][0]++ }},
		"a missing closing block": {"the rules at this height have number 0", func(s *chain.Snapshot, _ *ledger.Ledger) { s.Closing = s.Closing[1:] }},
		"no closing blocks":       {"the rules at this height have number 0", func(s *chain.Snapshot, _ *ledger.Ledger) { s.Closing = nil }},
		"no seal":                 {"has no seal", func(s *chain.Snapshot, _ *ledger.Ledger) { s.Last.Seal = nil }},
		"another height": {"a chain summary at height 29, want 30", func(s *chain.Snapshot, source *ledger.Ledger) {
			lower, _ := source.Snapshot(29)
			*s = *lower
		}},
	} {
		t.Run(name, func(t *testing.T) {
			runNewcomer(t, func(d *harness, source *ledger.Ledger) {
				requests := find[*message.GetRange](d.meet("liar", source), "liar")
				if len(requests) != 1 || !requests[0].Snapshot || requests[0].Upto != 30 {
					t.Fatalf("requested %+v, want the snapshot at height 30", requests)
				}
				if sent := find[*message.GetRange](d.meet("honest", source), ""); len(sent) > 0 {
					t.Fatalf("requested %+v from a second neighbour", sent)
				}
				s, err := source.Snapshot(30)
				if err != nil {
					t.Fatal(err)
				}
				c.forge(s, source)
				sent := d.answer("liar", requests[0], source, [][]byte{s.Encode()})
				d.wantCharge(c.charge)
				if next := find[*message.GetRange](sent, "honest"); len(next) != 1 || !next[0].Snapshot {
					t.Fatalf("then requested %+v, want the snapshot from the other neighbour", next)
				}
				d.serve(sent, source)
				if d.ledger.Tip() != source.Tip() || d.ledger.Base() != 31 {
					t.Errorf("the ledger has the blocks from %d to %d, want 31 to 40", d.ledger.Base(), d.ledger.Tip().Height)
				}
				d.wantNoCharge()
			})
		})
	}
}

// A neighbour sends pages without end, or nothing.
func TestEndlessSnapshotAndSilence(t *testing.T) {
	runNewcomer(t, func(d *harness, source *ledger.Ledger) {
		m := find[*message.GetRange](d.meet("endless", source), "endless")[0]
		d.meet("silent", source)
		chunk := &message.Chunk{RequestID: m.RequestID, Height: 30, Size: 30 << 20, Length: message.PayloadBytes, Data: make([]byte, message.PayloadBytes)}
		var sent []sentMessage
		for ; len(d.charges) == 0 && chunk.Offset < chunk.Size-chunk.Length; chunk.Offset += chunk.Length {
			sent = append(sent, d.receive("endless", chunk)...)
		}
		d.wantCharge("more answers than this node has asked for")
		if chunk.Offset > 4<<20 {
			t.Errorf("%d bytes were accepted", chunk.Offset)
		}
		time.Sleep(10 * time.Second)
		sent = append(sent, d.settle()...)
		if next := find[*message.GetRange](sent, "silent"); len(next) != 1 || !next[0].Snapshot {
			t.Fatalf("then requested %+v, want the snapshot from the other neighbour", next)
		}
		time.Sleep(10 * time.Second)
		d.serve(d.meet("honest", source), source)
		if d.ledger.Tip() != source.Tip() {
			t.Errorf("the ledger ends at height %d", d.ledger.Tip().Height)
		}
	})
}

// Only snapshots that a peer can have are served, and none above the height up to which the requester is admitted.
func TestSnapshotIsServed(t *testing.T) {
	runNewcomer(t, func(d *harness, source *ledger.Ledger) {
		d.serve(d.meet("a", source), source)
		request := &message.GetRange{RequestID: 7, From: 4, Upto: 35, MaxBytes: 1 << 20, Snapshot: true}
		chunks := find[*message.Chunk](d.receive("a", request), "a")
		if len(chunks) != 2 || chunks[0].Height != 35 || !chunks[1].Last || chunks[1].Base != 31 {
			t.Fatalf("the answer is %+v", chunks)
		}
		page, err := chain.DecodeSnapshot(chunks[0].Data)
		if err != nil || page.Last.Height != 35 || len(page.Closing) != 1 || page.Closing[0].Height != 6 {
			t.Errorf("the page is %+v, want the header at height 35 and the closing block at height 6: %v", page, err)
		}
		for _, height := range []uint64{29, 41} {
			request.Upto = height
			if chunks := find[*message.Chunk](d.receive("a", request), "a"); len(chunks) != 1 || !chunks[0].Last {
				t.Errorf("the answer for height %d is %+v", height, chunks)
			}
		}
		if logged := d.driver.CatchupError(); logged != nil && strings.Contains(logged.Error(), "oldest") {
			t.Error(logged)
		}
	})
}

// A transaction that may be in a block below the snapshot is refused, since this peer cannot know that.
func TestTransactionsThatMayBeCommitted(t *testing.T) {
	runNewcomer(t, func(d *harness, source *ledger.Ledger) {
		m := find[*message.GetRange](d.meet("a", source), "a")[0] // only the snapshot
		d.answer("a", m, source, serverOf(source).readSnapshot(m))
		time.Sleep(2 * time.Second) // no second neighbour comes
		d.settle()
		in := &Intake{Ledger: d.ledger, Pool: d.pool, Driver: d.driver}
		sign := func(expiry uint64) *block.Tx {
			return sig.NewKey([32]byte{2}).SignTx(d.genesis.ID(), block.TxFields{Nonce: 1000, Expiry: expiry})
		}
		verdicts, err := in.Submit(d.t.Context(), []*block.Tx{sign(40), sign(41)})
		if err != nil {
			t.Fatal(err)
		}
		if v := verdicts[0]; v.Status != mempool.Refused || !strings.Contains(v.Err.Error(), "may be in the chain already") {
			t.Errorf("the verdict on a transaction that may be committed is %+v", v)
		}
		if v := verdicts[1]; v.Status != mempool.Accepted {
			t.Errorf("the verdict on a transaction that cannot be committed is %+v", v)
		}
		d.receive("a", &message.Txs{Txs: []*block.Tx{sign(39)}, Pushed: true})
		if d.pool.Has(sign(39).ID()) {
			t.Error("the pool has a transaction of a neighbour that may be committed")
		}
	})
}
