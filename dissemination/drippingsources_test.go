package dissemination

import (
	"fmt"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/dissemination/message"
	"grapevine/ledger"
	"grapevine/p2p/wire"
)

// The honest neighbours keep fewer than max_lifetime blocks. A faulty one claims a short chain, so that it is asked for an old snapshot,
// which it sends. It never sends a block, and always claims just enough for the snapshot two blocks higher.
func TestLargeOldSnapshotsDoNotHoldANewcomer(t *testing.T) {
	for name, isSilent := range map[string]bool{"old snapshots": false, "silent": true} {
		t.Run(name, func(t *testing.T) {
			runNewcomer(t, func(d *harness, source *ledger.Ledger) {
				d.extend(source, 3000)
				pruned := d.from(source, 2995)
				defer pruned.Close()
				d.driver.SetNextBlockFound(false) // no member's record shows it
				sent := d.meetCurrent("odd", 30, 1)
				for _, p := range []wire.PeerID{"a", "b", "c"} {
					sent = append(sent, d.meetCurrent(p, 3000, pruned.Base())...)
				}
				var held *message.GetRange
				wait, snapshots := 0, 0
				took := d.serveBeside(sent, pruned, 20*time.Minute, func(m *message.GetRange) (sent []sentMessage) {
					if m != nil {
						held, wait = m, 2
					}
					if wait--; isSilent || held == nil || wait > 0 {
						return nil
					}
					m, held = held, nil
					end := &message.Chunk{RequestID: m.RequestID, Last: true, Tip: m.Upto + 11, Base: m.Upto + 1}
					if m.Snapshot {
						snapshots++
						end.Base++ // it has no block to send, so that its empty answers are no failure
						end.Tip++
						raw := serverOf(source).readSnapshot(m)[0]
						sent = d.receive("odd", &message.Chunk{RequestID: m.RequestID, Height: m.Upto, Size: len(raw), Data: raw})
					} else {
						tip := d.ledger.Tip().Height
						end.Tip, end.Base = tip+12, tip+2
					}
					return append(sent, d.receive("odd", end)...)
				})
				t.Logf("%d snapshots from the faulty neighbour", snapshots)
				d.wantTipWithin(source, took, 3*time.Minute)
			})
		})
	}
}

// A peer has two neighbours, and gets each block of the chain at once. The faulty neighbour claims a far tip and base.
func TestPeerThatFollowsTheChainReportsNoLostBlock(t *testing.T) {
	runHarness(t, func(d *harness) {
		d.driver.PeerDown("b")
		d.driver.PeerDown("c")
		d.driver.SetNextBlockFound(true)
		d.meetCurrent("odd", 1_000_000, 1_000_000)
		for start := time.Now(); time.Since(start) < 3*time.Minute; time.Sleep(2 * time.Second) { // virtual
			b := d.smallBlocks(1)[0]
			d.driver.inLoop(func(l *loop, _ time.Time) { l.prefer("a") })
			if d.receive("a", announce(b, 0)); d.ledger.Tip() != b.Tip() {
				t.Fatalf("block %d is not accepted", b.Height)
			}
			if err := d.driver.CatchupError(); err != nil {
				t.Errorf("after %v, with all %d blocks of the chain: %v", time.Since(start), b.Height, err)
				return
			}
		}
	})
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

// The rules have changed 200 times. A faulty neighbour sends pages with one closing block each, where one page has room for all.
func TestLargeShortPagesDoNotHoldTheSnapshot(t *testing.T) {
	runNewcomer(t, func(d *harness, source *ledger.Ledger) {
		for i := range uint64(200) {
			d.commitTo(source, d.change(source.Tip(), chain.Step{Action: chain.SetMaxBlockTxs, Value: 101 + i}))
		}
		d.extend(source, 300)
		var sent []sentMessage
		for _, p := range []wire.PeerID{"a", "odd", "b"} {
			sent = append(sent, d.meetCurrent(p, 300, 1)...)
		}
		var held *message.GetRange
		wait := 0
		took := d.serveBeside(sent, source, time.Hour, func(m *message.GetRange) []sentMessage {
			if m != nil {
				held, wait = m, 2
			}
			if wait--; held == nil || !held.Snapshot || wait > 0 {
				return nil
			}
			page := *held
			page.MaxBytes, held = 1, nil
			return d.answer("odd", &page, source, serverOf(source).readSnapshot(&page))
		})
		d.wantTipWithin(source, took, 20*time.Second)
	})
}

// Nobody is faulty. Four of eight neighbours have the next blocks, of 3.9 MB, and their answers share a link of 1 Mbit/s.
func TestLargePeerOnASlowLinkKeepsItsBlocks(t *testing.T) {
	runNewcomer(t, func(d *harness, source *ledger.Ledger) {
		d.serve(d.meet("first", source), source)
		d.driver.PeerDown("first")
		for _, height := range []uint64{41, 297, 553, 809} { // the first of each range
			d.extend(source, height-1)
			var txs []*block.Tx
			for i := range uint64(100) {
				txs = append(txs, sig.NewKey([32]byte{6}).SignTx(d.genesis.ID(), block.TxFields{Nonce: i, Expiry: height + 5, Payload: make([]byte, 39_000)}))
			}
			d.commitTo(source, txs...)
		}
		d.extend(source, 1100)
		pruned := d.from(source, 1080)
		defer pruned.Close()
		d.driver.SetNextBlockFound(true)
		ledgers := map[wire.PeerID]*ledger.Ledger{"a": source, "b": source, "c": source, "d": source, "w": pruned, "x": pruned, "y": pruned, "z": pruned}
		var sent []sentMessage
		for _, p := range []wire.PeerID{"a", "b", "c", "d", "w", "x", "y", "z"} {
			sent = append(sent, d.meetCurrent(p, 1100, ledgers[p].Base())...)
		}
		type answer struct {
			from   wire.PeerID
			chunks []*message.Chunk
		}
		var turns []answer
		start := time.Now()
		for d.ledger.Tip().Height == 40 && time.Since(start) < 10*time.Minute {
			for _, s := range sent {
				m, ok := s.msg.(*message.GetRange)
				if !ok {
					continue
				}
				l, height := ledgers[s.to], m.From
				server, a := serverOf(l), answer{from: s.to}
				var items [][]byte
				if m.Snapshot {
					items, height = server.readItems(m, 1100), m.Upto
				} else {
					items = server.readRange(m.From, m.Upto, m.MaxBytes)
				}
				for i, raw := range items {
					for at := 0; at < len(raw); at += message.PayloadBytes {
						a.chunks = append(a.chunks, &message.Chunk{RequestID: m.RequestID, Height: height + uint64(i), Offset: at, Size: len(raw), Data: raw[at:min(at+message.PayloadBytes, len(raw))]})
					}
				}
				a.chunks = append(a.chunks, &message.Chunk{RequestID: m.RequestID, Last: true, Tip: 1100, Base: l.Base()})
				turns = append(turns, a)
			}
			if len(turns) == 0 {
				time.Sleep(time.Second) // virtual
				sent = d.settle()
				continue
			}
			a := turns[0]
			time.Sleep(time.Duration(len(a.chunks[0].Data)) * time.Second / 125_000) // virtual
			sent = d.receive(a.from, a.chunks[0])
			if turns = turns[1:]; len(a.chunks) > 1 {
				turns = append(turns, answer{a.from, a.chunks[1:]})
			}
			if err := d.driver.CatchupError(); err != nil {
				t.Errorf("after %v: %v", time.Since(start), err)
				return
			}
		}
		if d.ledger.Base() > 41 {
			t.Errorf("after %v the peer has discarded its blocks, and begins at height %d", time.Since(start), d.ledger.Base())
		}
	})
}
