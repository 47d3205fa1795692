package dissemination

import (
	"runtime"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/dissemination/catchup"
	"grapevine/dissemination/message"
	"grapevine/ledger"
	"grapevine/p2p"
	"grapevine/p2p/wire"
)

// A peer keeps 1,000 blocks. For 100 s its only neighbour is a faulty one that claims a far tip and base, so that it looks for a snapshot.
// Then an honest neighbour connects, which has all 400 missing blocks, and so no snapshot that is high enough. The faulty one answers
// nothing, and connects again every 6 s.
func TestLargeFalseSnapshotSourceDoesNotBlockRanges(t *testing.T) {
	for name, reconnects := range map[string]bool{"reconnects": true, "stays": false} {
		t.Run(name, func(t *testing.T) {
			runNewcomer(t, func(d *harness, source *ledger.Ledger) {
				go func() { // the harness has room for only 100 arrivals
					for range d.accepted {
					}
				}()
				defer close(d.accepted)
				d.ledger.SetKeep(ledger.Keep{Blocks: 1000})
				d.serve(d.meet("first", source), source)
				d.driver.PeerDown("first")
				d.extend(source, 440)
				d.driver.SetNextBlockFound(true)
				d.meetCurrent("odd", 1_000_000, 900_000)
				d.receive("odd", &message.Tip{Height: 1_000_001})
				time.Sleep(100 * time.Second) // virtual
				d.settle()
				second := 0
				odd := func(*message.GetRange) []sentMessage {
					if second++; reconnects && second%6 == 1 {
						d.driver.PeerDown("odd")
						d.driver.PeerUp("odd", wire.Hello{Tip: 1_000_000, Base: 900_000, VersionHigh: p2p.VersionTxIDs})
					}
					return d.settle()
				}
				odd(nil)
				took := d.serveBeside(d.meetCurrent("honest", 440, 1), source, time.Hour, odd)
				t.Logf("%+v", d.driver.Progress())
				d.wantTipWithin(source, took, 3*time.Minute)
			})
		})
	}
}

// A peer has the whole chain, which is idle. One of its two neighbours claims a far tip and base.
func TestPeerAtTheHeadOfAnIdleChainReportsNoLostBlock(t *testing.T) {
	runHarness(t, func(d *harness) {
		d.driver.PeerDown("b")
		d.driver.PeerDown("c")
		d.receive("a", announce(d.smallBlocks(1)[0], 0))
		d.receive("a", &message.Tip{Height: 1})
		d.driver.SetNextBlockFound(true)
		d.meetCurrent("odd", 1_000_000, 1_000_000)
		d.receive("odd", &message.Tip{Height: 1_000_001})
		time.Sleep(2 * time.Minute) // virtual
		d.settle()
		if err := d.driver.CatchupError(); err != nil {
			t.Errorf("with all blocks of the chain: %v", err)
		}
	})
}

// One faulty neighbour ignores max_bytes, and sends all 32 requested blocks of 4 MB, while the next block is on its way from a slow
// honest one. It has saved up credit with empty answers.
func TestLargeAnswerIsBoundedByItsRequest(t *testing.T) {
	runHarness(t, func(d *harness) {
		var blocks []*block.Block
		for tip := d.ledger.Tip(); tip.Height < 33; tip = blocks[len(blocks)-1].Tip() {
			txs := make([]*block.Tx, 64)
			for i := range txs {
				txs[i] = txSender.SignTx(d.genesis.ID(), block.TxFields{Nonce: 64*tip.Height + uint64(i), Expiry: 100, Payload: make([]byte, 64_000)})
			}
			blocks = append(blocks, d.blockOn(tip, txs))
		}
		d.driver.PeerUp("odd", wire.Hello{Tip: 33, Base: 2})
		d.driver.PeerUp("slow", wire.Hello{Tip: 33, Base: 1})
		m := find[*message.GetRange](d.settle(), "odd")[0]
		for range 4 {
			d.receive("odd", &message.Chunk{RequestID: m.RequestID, Last: true, Base: 2})
			m = find[*message.GetRange](d.receive("odd", &message.Tip{Height: 33}), "odd")[0]
		}
		before := heapBytes()
		for _, b := range blocks[m.From-1 : m.Upto] {
			raw := b.Bytes()
			for at := 0; at < len(raw); at += message.PayloadBytes {
				d.receive("odd", &message.Chunk{RequestID: m.RequestID, Height: b.Height, Size: len(raw), Offset: at, Data: raw[at:min(at+message.PayloadBytes, len(raw))]})
			}
		}
		if held := heapBytes() - before; held > 32<<20+catchup.MaxBytes+int(blocks[0].BodySize) {
			t.Errorf("the answer to a request for %d MiB holds %d MiB; %d charges", m.MaxBytes>>20, held>>20, len(d.charges))
		}
		runtime.KeepAlive(blocks)
	})
}

// A peer lacks 32 blocks. A faulty neighbour that it prefers ends each answer after one block and 2 s. An honest one, which has dialled
// this peer after a restart, would answer at once.
func TestShortAnswersDoNotKeepTheTurn(t *testing.T) {
	runHarness(t, func(d *harness) {
		source := d.emptyLedger()
		defer source.Close()
		d.extend(source, 32)
		sent := d.meetCurrent("odd", 32, 1)
		sent = append(sent, d.meet("honest", source)...)
		var held *message.GetRange
		wait := 0
		took := d.serveBeside(sent, source, time.Hour, func(m *message.GetRange) []sentMessage {
			if m != nil {
				held, wait = m, 2
			}
			if wait--; held == nil || wait > 0 {
				return nil
			}
			m, held = held, nil
			return d.answer("odd", m, source, serverOf(source).readRange(m.From, m.From, m.MaxBytes))
		})
		d.wantTipWithin(source, took, 20*time.Second)
	})
}
