package dissemination

import (
	"testing"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/dissemination/message"
	"grapevine/internal/refusal"
	"grapevine/internal/refusal/cause"
	"grapevine/mempool"
	"grapevine/p2p"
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
			verdicts, err := in.Submit(t.Context(), txs[2:])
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
