package dissemination

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/dissemination/catchup"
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
		for i, key := range set {
			faulty := d.connect(key)
			sent := d.receive(faulty, &message.Tip{Height: 1000})
			if i == 0 { // the other members seem to be behind too, so the peer queues until the chain proves to be idle
				time.Sleep(2 * time.Second) // virtual
				sent = append(sent, d.settle()...)
			}
			requests[faulty] = find[*message.GetRange](sent, faulty)[0]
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

// chunksOf returns the chunks of an item.
func chunksOf(m *message.GetRange, height uint64, raw []byte) (list []*message.Chunk) {
	for at := 0; at < len(raw); at += 50_500 {
		list = append(list, &message.Chunk{RequestID: m.RequestID, Height: height, Offset: at, Size: len(raw), Data: raw[at:min(at+50_500, len(raw))]})
	}
	return list
}

// catchUpBesidePadding returns how long a peer needs for blocks of 100 kB. Six neighbours send 500 kB/s each. Unless hold is zero,
// "c" answers with one block and 1 MiB of an item that it never completes: in 0.9 s, or in hold while the others have no request.
func catchUpBesidePadding(t *testing.T, top uint64, hold time.Duration) (took time.Duration) {
	const step = 100 * time.Millisecond
	runHarness(t, func(d *harness) {
		var raws [][]byte
		for tip := d.ledger.Tip(); tip.Height < top; {
			fields := block.TxFields{Nonce: tip.Height, Expiry: tip.Height + 10, Payload: make([]byte, 50_000)}
			b := d.blockOn(tip, []*block.Tx{sig.NewKey([32]byte{5}).SignTx(d.genesis.ID(), fields), sig.NewKey([32]byte{6}).SignTx(d.genesis.ID(), fields)})
			raws, tip = append(raws, b.Bytes()), b.Tip()
		}
		go func() {
			for range top {
				select {
				case <-d.accepted:
				case <-d.driver.done:
				}
			}
		}()
		peers, queues := []wire.PeerID{"a", "b", "d", "e", "f", "g", "c"}, map[wire.PeerID][]*message.Chunk{}
		if hold == 0 {
			peers = peers[:6]
		}
		var sent []sentMessage
		for _, p := range peers {
			if p > "c" {
				d.driver.PeerUp(p, wire.Hello{Base: 1})
			}
			sent = append(sent, d.receive(p, &message.Tip{Height: top})...)
		}
		start, askedAt, junk := time.Now(), time.Now(), make([]byte, catchup.MaxBytes*3/4)
		for d.ledger.Tip().Height < top && time.Since(start) < 20*time.Minute {
			for _, s := range sent {
				m, isRange := s.msg.(*message.GetRange)
				if !isRange {
					continue
				}
				list := chunksOf(m, m.From, raws[m.From-1])
				for h := m.From + 1; s.to != "c" && h <= m.Upto && h < m.From+20; h++ {
					list = append(list, chunksOf(m, h, raws[h-1])...)
				}
				if s.to == "c" {
					if askedAt = time.Now(); m.Upto > m.From {
						list = append(list, chunksOf(m, m.From+1, junk)[:20]...)
					}
				}
				queues[s.to] = append(list, &message.Chunk{RequestID: m.RequestID, Last: true, Tip: top, Base: 1})
			}
			time.Sleep(step) // virtual
			sent = d.settle()
			for _, p := range peers {
				count := 1
				if waited := time.Since(askedAt); p == "c" && slices.ContainsFunc(peers[:6], func(q wire.PeerID) bool { return len(queues[q]) > 0 }) {
					count = 3
				} else if p == "c" {
					count = len(queues[p]) - int(23*(hold-waited)/hold)
				}
				for ; count > 0 && len(queues[p]) > 0; count-- {
					sent, queues[p] = append(sent, d.receive(p, queues[p][0])...), queues[p][1:]
				}
			}
			if at := time.Since(start); at%time.Minute == 0 {
				t.Logf("height %d after %v", d.ledger.Tip().Height, at)
			}
		}
		took = time.Since(start)
		t.Logf("height %d after %v", d.ledger.Tip().Height, took)
		d.wantNoCharge()
	})
	return took
}

// Bytes that never become a block must not earn a neighbour the first place among those that are asked.
func TestSoakPaddedAnswersDoNotSlowCatchUp(t *testing.T) { compareWithPadding(t, 1000) }

func compareWithPadding(t *testing.T, blocks uint64) {
	alone := catchUpBesidePadding(t, blocks, 0)
	if took := catchUpBesidePadding(t, blocks, 4*time.Second); took > 2*alone || alone > time.Duration(blocks)*120*time.Millisecond {
		t.Errorf("catch-up takes %v beside a neighbour that pads its answers, and %v without it", took, alone)
	}
}

// A peer lacks 32 blocks of 60 kB. A faulty neighbour is asked first, and sends them ever more slowly. Two others would answer at once.
func TestValidBlocksInDropsDoNotExcuseTheirSender(t *testing.T) {
	for name, isSilent := range map[string]bool{"drops": false, "silent": true} {
		t.Run(name, func(t *testing.T) {
			runHarness(t, func(d *harness) {
				source := d.emptyLedger()
				defer source.Close()
				for height := range uint64(32) {
					var txs []*block.Tx
					for i := range uint64(8) {
						txs = append(txs, sig.NewKey([32]byte{2}).SignTx(d.genesis.ID(), block.TxFields{Nonce: 8*height + i, Expiry: 100, Payload: fmt.Appendf(nil, "%7400d", i)}))
					}
					d.commitTo(source, txs...)
				}
				sent := d.meetCurrent("odd", 32, 1)
				for _, p := range []wire.PeerID{"x", "y"} {
					sent = append(sent, d.meetCurrent(p, 32, 1)...)
				}
				var held *message.GetRange
				height, wait := uint64(1), 0
				took := d.serveBeside(sent, source, time.Hour, func(m *message.GetRange) []sentMessage {
					if held == nil {
						held = m
					}
					if wait--; isSilent || held == nil || wait > 0 || height > held.Upto {
						return nil
					}
					raw := serverOf(source).readRange(height, height, held.MaxBytes)[0]
					chunk := &message.Chunk{RequestID: held.RequestID, Height: height, Size: len(raw), Data: raw}
					height++
					wait = min(1+int(height)/2, 14)
					return d.receive("odd", chunk)
				})
				d.wantTipWithin(source, took, 20*time.Second)
			})
		})
	}
}
