package dissemination

import (
	"slices"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/dissemination/catchup"
	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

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
func TestLargePaddedAnswersDoNotSlowCatchUp(t *testing.T) { compareWithPadding(t, 300) }
func TestSoakPaddedAnswersDoNotSlowCatchUp(t *testing.T)  { compareWithPadding(t, 1000) }

func compareWithPadding(t *testing.T, blocks uint64) {
	alone := catchUpBesidePadding(t, blocks, 0)
	if took := catchUpBesidePadding(t, blocks, 4*time.Second); took > 2*alone || alone > time.Duration(blocks)*120*time.Millisecond {
		t.Errorf("catch-up takes %v beside a neighbour that pads its answers, and %v without it", took, alone)
	}
}
