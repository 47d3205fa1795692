package dissemination

import (
	"testing"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/dissemination/message"
	"grapevine/genesis"
	"grapevine/p2p/wire"
)

// smallBlocks returns blocks on the tip, with one transaction each.
func (d *harness) smallBlocks(n int) (blocks []*block.Block) {
	for tip := d.ledger.Tip(); len(blocks) < n; tip = blocks[len(blocks)-1].Tip() {
		tx := sig.NewKey([32]byte{5}).SignTx(d.genesis.ID(), block.TxFields{Nonce: tip.Height, Expiry: tip.Height + 10, Payload: []byte("payload")})
		blocks = append(blocks, d.blockOn(tip, []*block.Tx{tx}))
	}
	return blocks
}

// junkChunk returns a chunk of the largest item that any network allows.
func junkChunk(m *message.GetRange, offset int) *message.Chunk {
	return &message.Chunk{RequestID: m.RequestID, Height: m.From, Offset: offset, Size: genesis.MaxLimits().MaxBodyBytes, Data: make([]byte, message.PayloadBytes)}
}

// A peer is 400 blocks behind, too far for pulls. A faulty neighbour is asked for the next range, and answers with junk at 68 kB/s. It may
// announce the first block of that range, so that its answer is no longer at the next height. Two honest neighbours answer at once.
func TestLargeNeighbourDoesNotHoldTheRestOfItsRange(t *testing.T) {
	for name, announcesFirst := range map[string]bool{"only junk": false, "first block announced": true} {
		t.Run(name, func(t *testing.T) {
			runHarness(t, func(d *harness) {
				set := d.severalOrderers(toBFT)
				d.orderer = set[3]
				blocks := d.smallBlocks(400)
				base, top := blocks[0].Height, blocks[len(blocks)-1].Height
				held := find[*message.GetRange](d.receive("c", &message.Tip{Height: top}), "c")[0]
				if announcesFirst {
					d.receive("c", set.seal(blocks[0], 0, 1, 2))
					d.receive("c", announce(blocks[0], 0))
				}
				start, tip := time.Now(), d.ledger.Tip()
				sent := append(d.receive("a", &message.Tip{Height: top}), d.receive("b", &message.Tip{Height: top})...)
				go func() {
					for range blocks {
						select {
						case <-d.accepted:
						case <-d.driver.done:
						}
					}
				}()
				for at := 0; d.ledger.Tip() == tip && at+message.PayloadBytes < genesis.MaxLimits().MaxBodyBytes; at += message.PayloadBytes {
					for sent = append(sent, d.receive("c", junkChunk(held, at))...); len(sent) > 0; sent = sent[1:] {
						to := sent[0].to
						if _, isPull := sent[0].msg.(*message.Pull); isPull && to != "c" {
							sent = append(sent, d.receive(to, &message.Tip{Height: top})...)
						}
						if m, isRange := sent[0].msg.(*message.GetRange); isRange && to != "c" {
							for _, b := range blocks[m.From-base : m.Upto-base+1] {
								raw := block.AppendSeal(b.Bytes(), set.seal(b, 0, 1, 2).Seal)
								sent = append(sent, d.receive(to, &message.Chunk{RequestID: m.RequestID, Height: b.Height, Size: len(raw), Data: raw})...)
							}
							sent = append(sent, d.receive(to, &message.Chunk{RequestID: m.RequestID, Last: true, Tip: top, Base: 1})...)
						}
					}
					time.Sleep(900 * time.Millisecond) // virtual
				}
				if took := time.Since(start); took > 15*time.Second {
					t.Errorf("after %v the tip is at height %d, and was at %d; two neighbours have %d blocks", took, d.ledger.Tip().Height, tip.Height, top)
				}
				d.wantNoCharge()
			})
		})
	}
}

// Faulty orderers claim a long chain, and answer the requests with the beginning of an item that is eight times the largest block.
func TestLargeRangeAnswersTakeBoundedMemory(t *testing.T) {
	runCodedHarness(t, func(d *harness) {
		set, before := d.severalOrderers(toBFT), heapBytes()
		requests := map[wire.PeerID]*message.GetRange{}
		for _, key := range set {
			faulty := d.connect(key)
			requests[faulty] = find[*message.GetRange](d.receive(faulty, &message.Tip{Height: 1000}), faulty)[0]
		}
		for at := 0; at+message.PayloadBytes < genesis.MaxLimits().MaxBodyBytes; at += message.PayloadBytes {
			for faulty, m := range requests {
				d.receive(faulty, junkChunk(m, at))
			}
		}
		if held := heapBytes() - before; held > 64<<20 {
			t.Errorf("%d orderers take %d MiB of the heap, where a body has at most %d MiB; %d charges", len(set), held>>20, d.ledger.State().Rules().MaxBodyBytes()>>20, len(d.charges))
		}
	})
}

// With one orderer, a faulty neighbour is the first to announce the next block, and sends it at 20 kB/s. Two honest neighbours have that
// block. They take turns in delivering the later ones, 200 kB every 2 s.
func TestLaterBlocksDoNotExcuseASlowSource(t *testing.T) {
	runCodedHarness(t, func(d *harness) {
		txs := d.txsOfSize(580+30*28, 7000)
		blocks := []*block.Block{d.block(txs[:580])}
		for txs = txs[580:]; len(txs) > 0; txs = txs[28:] {
			blocks = append(blocks, d.blockOn(blocks[len(blocks)-1].Tip(), txs[:28]))
		}
		next, start := blocks[0], time.Now()
		slow := find[*message.Fetch](d.receive("c", listOf(next)), "c")[0]
		sent := append(d.receive("a", listOf(next)), d.receive("b", listOf(next))...)
		isAsked := func() bool {
			for _, to := range []wire.PeerID{"a", "b"} {
				if len(find[*message.GetRange](sent, to))+len(find[*message.Fetch](sent, to)) > 0 {
					return true
				}
			}
			return false
		}
		for step := 0; !isAsked() && d.ledger.Tip().Height == 0; step++ {
			sent = d.receive("c", &message.FetchReply{RequestID: slow.RequestID, Block: next.ID(), Indexes: []uint32{uint32(step)}, Txs: next.Txs[step : step+1]})
			if step%6 == 0 {
				b := blocks[1+step/6]
				code := b.Code().Body
				sent = append(sent, d.receive("a", announceShards(b, code.DataLeaves()))...)
				for leaf := range code.DataLeaves() {
					sent = append(sent, d.receive([]wire.PeerID{"a", "b"}[leaf%2], shardsOf(b.ID(), code, message.PartBody, leaf, 1))...)
				}
			}
			time.Sleep(time.Second / 3) // virtual
			sent = append(sent, d.settle()...)
		}
		if took := time.Since(start); took > 15*time.Second {
			t.Errorf("another neighbour is asked for the next block after %v", took.Round(time.Second))
		}
		d.wantNoCharge()
	})
}
