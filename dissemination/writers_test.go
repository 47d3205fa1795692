package dissemination

import (
	"errors"
	"math"
	"testing"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/dissemination/message"
	"grapevine/internal/api/cause"
	"grapevine/internal/text/refusal"
	"grapevine/ledger"
	"grapevine/mempool"
	"grapevine/p2p"
	"grapevine/p2p/wire"
)

// closeToWriters returns the first block, after which nobody may write.
func (d *harness) closeToWriters() *block.Block {
	return d.block([]*block.Tx{d.change(d.ledger.Tip(), chain.Step{Action: chain.SetWriteAccess, Value: chain.WriteListed})})
}

// However the orderer's block with a non-writer's transaction arrives, it halts the peer. Nobody is penalized for relaying the block, or
// for the evidence.
func TestBlockOfNonWriterIsInvalid(t *testing.T) {
	for way, deliver := range map[string]func(d *harness, closing *block.Block) []sentMessage{
		"announced": func(d *harness, closing *block.Block) []sentMessage {
			d.receive("a", announce(closing, 0))
			return d.receive("a", announce(d.block(d.txs(1)), 0))
		},
		"in shards": func(d *harness, closing *block.Block) []sentMessage {
			d.receive("a", announce(closing, 0))
			b := d.block(d.codedTxs(15))
			code := b.Code().Body
			d.receive("a", announceShards(b, code.DataLeaves()))
			d.deliverData("a", b, code, code.DataLeaves()-1)
			return d.receive("a", shardsOf(b.ID(), code, message.PartBody, code.DataLeaves()-1, 1))
		},
		"by catch-up": func(d *harness, closing *block.Block) []sentMessage {
			d.receive("a", announce(closing, 0))
			request, raw := find[*message.GetRange](d.receive("a", &message.Tip{Height: 100}), "a")[0], d.block(d.txs(1)).Bytes()
			return d.receive("a", &message.Chunk{RequestID: request.RequestID, Height: 2, Size: len(raw), Data: raw})
		},
	} {
		t.Run(way, func(t *testing.T) {
			var evidence []*message.Evidence
			wantHalted := func(d *harness) {
				if d.wantNoCharge(); d.driver.Halted() == nil || d.ledger.Tip().Height != 1 {
					t.Errorf("the peer is at height %d, and halted by %v", d.ledger.Tip().Height, d.driver.Halted())
				}
			}
			runCodedHarness(t, func(d *harness) {
				evidence = find[*message.Evidence](deliver(d, d.closeToWriters()), "b")
				wantHalted(d)
			})
			if len(evidence) != 1 {
				t.Fatalf("%d messages with evidence", len(evidence))
			}
			runCodedHarness(t, func(d *harness) {
				d.receive("a", announce(d.closeToWriters(), 0))
				d.receive("a", evidence[0])
				wantHalted(d)
			})
		})
	}
}

// A neighbour may be at a height at which the sender is a writer. So its transactions are ignored without a penalty. A client is refused,
// for good unless this peer is behind.
func TestTransactionsOfNonWriters(t *testing.T) {
	runHarness(t, func(d *harness) {
		d.receive("a", announce(d.closeToWriters(), 0))
		txs := d.txs(3)
		d.push("a", txs[0])
		if v := d.driver.Validate(t.Context(), "b", message.Encode(&message.Txs{Txs: txs[1:2], Pushed: true})); v != p2p.VerdictIgnore {
			t.Errorf("the verdict on gossip is %v", v)
		}
		d.wantNoCharge()
		in := &Intake{Ledger: d.ledger, Pool: d.pool, Driver: d.driver}
		for _, want := range []refusal.Code{refusal.NotWriter, refusal.CatchingUp} {
			verdicts, err := in.Submit(d.t.Context(), txs[2:])
			if err != nil || verdicts[0].Status != mempool.Refused || cause.Code(block.KindPayload, verdicts[0].Err) != want {
				t.Errorf("the verdicts are %v, %v, want %s", verdicts, err, want)
			}
			d.receive("a", &message.Tip{Height: 100})
		}
		if count, _, _ := d.pool.Pending(); count != 0 {
			t.Errorf("the pool has %d transactions", count)
		}
	})
}

// runNewcomerWithWriters is like runNewcomer. From height 5 on, only the sender of the source's transactions may write.
func runNewcomerWithWriters(t *testing.T, test func(d *harness, source *ledger.Ledger)) {
	runHarnessWith(t, harnessConfig{seed: 1, maxLifetime: 10, maxSnapshot: math.MaxUint64}, func(d *harness) {
		for _, p := range []wire.PeerID{"a", "b", "c"} {
			d.driver.PeerDown(p)
		}
		source := d.emptyLedger()
		defer source.Close()
		d.extend(source, 3)
		d.commitTo(source, d.change(source.Tip(), chain.Step{Action: chain.AddWriter, Key: d.txs(1)[0].Sender}, chain.Step{Action: chain.SetWriteAccess, Value: chain.WriteListed}))
		d.extend(source, 40)
		d.ledger.SetKeep(ledger.Keep{Blocks: 10})
		test(d, source)
	})
}

// An old block is judged by the writers at its height. Its sender is charged, and the other neighbour sends the right one.
func TestOldBlockOfNonWriterIsInvalid(t *testing.T) {
	runNewcomerWithWriters(t, func(d *harness, source *ledger.Ledger) {
		liar, m := d.wantOldBlocks(source)
		closing, err := source.Header(4)
		if err != nil {
			t.Fatal(err)
		}
		parts := serverOf(source).readRange(1, 30, m.MaxBytes)
		parts[4] = d.blockOn(closing.Tip(), []*block.Tx{sig.NewKey([32]byte{60}).SignTx(d.genesis.ID(), block.TxFields{Expiry: 10})}).Bytes()
		sent := d.answer(liar, m, source, parts)
		d.wantCharge("not a writer")
		if d.serve(sent, source); d.ledger.Base() != 1 || d.driver.Halted() != nil {
			t.Errorf("the ledger begins at height %d, and the peer is halted by %v", d.ledger.Base(), d.driver.Halted())
		}
	})
}

// A peer that lacks the IDs of recent transactions cannot tell whether a removed writer's transaction was committed before the removal.
func TestRemovedWritersTransactionMayBeCommitted(t *testing.T) {
	runNewcomerWithWriters(t, func(d *harness, source *ledger.Ledger) {
		committed := sig.NewKey([32]byte{2}).SignTx(d.genesis.ID(), block.TxFields{Expiry: 50})
		d.commitTo(source, committed)
		d.commitTo(source, d.change(source.Tip(), chain.Step{Action: chain.RemoveWriter, Key: committed.Sender}))
		snapshot, err := source.Snapshot(42)
		if err != nil {
			t.Fatal(err)
		}
		state, err := d.ledger.StartState().Join(snapshot)
		if err != nil {
			t.Fatal(err)
		}
		if err := d.ledger.Install(snapshot, state); err != nil {
			t.Fatal(err)
		}
		verdicts, err := (&Intake{Ledger: d.ledger, Pool: d.pool, Driver: d.driver}).Submit(d.t.Context(), []*block.Tx{committed})
		if err != nil || cause.Code(block.KindPayload, verdicts[0].Err) != refusal.CatchingUp {
			t.Errorf("the verdicts are %v, %v, want %s", verdicts, err, refusal.CatchingUp)
		}
	})
}

// The administrators' seal does not make a non-writer's transaction valid, whether the block is submitted or fetched.
func TestRecoveredBlockOfNonWriterIsInvalid(t *testing.T) {
	runHarness(t, func(d *harness) {
		d.receive("a", announce(d.closeToWriters(), 0))
		b := d.block(d.txs(1))
		seal := sealByAdministrator(administrator, b)
		if err := d.driver.Recover(t.Context(), []chain.Sealed{{Block: b, Seal: seal}}); !errors.Is(err, block.ErrNotWriter) {
			t.Errorf("the error is %v", err)
		}
		request, raw := find[*message.GetRange](d.receive("a", &message.Tip{Height: 100}), "a")[0], block.AppendSeal(b.Bytes(), seal)
		d.receive("a", &message.Chunk{RequestID: request.RequestID, Height: 2, Size: len(raw), Data: raw})
		if d.wantCharge("not a writer"); d.ledger.Tip().Height != 1 {
			t.Errorf("the peer is at height %d", d.ledger.Tip().Height)
		}
	})
}
