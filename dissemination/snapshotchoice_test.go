package dissemination

import (
	"math"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/dissemination/message"
	"grapevine/ledger"
	"grapevine/p2p/wire"
)

// serveEach answers all requests truly from each neighbour's own ledger, until the peer has a tip or ten minutes have passed.
func (d *harness) serveEach(sent []sentMessage, ledgers map[wire.PeerID]*ledger.Ledger, tip uint64) time.Duration {
	start := time.Now()
	for d.ledger.Tip().Height < tip && time.Since(start) < 10*time.Minute {
		time.Sleep(100 * time.Millisecond) // virtual: a round trip
		due := append(sent, d.settle()...)
		sent = nil
		for _, s := range due {
			if m, ok := s.msg.(*message.GetRange); ok {
				l := ledgers[s.to]
				var items [][]byte
				if m.Snapshot || m.TxIDs || l.Base() <= m.From && m.From <= l.Tip().Height {
					bounded := *m
					bounded.Upto = min(m.Upto, l.Tip().Height)
					items = itemsFor(l, &bounded)
				}
				sent = append(sent, d.answer(s.to, m, l, items)...)
			}
		}
	}
	return time.Since(start)
}

// Nobody is faulty. Four neighbours are current and prune. Others have just returned from an outage, and answer first.
func TestLargeLaggingNeighboursDoNotStrandANewcomer(t *testing.T) {
	for name, lagging := range map[string][]wire.PeerID{"one": {"x"}, "two": {"x", "y"}} {
		t.Run(name, func(t *testing.T) {
			runNewcomer(t, func(d *harness, source *ledger.Ledger) {
				d.ledger.SetKeep(ledger.Keep{}) // the default
				old := d.from(source, 20)
				defer old.Close()
				d.extend(source, 1000)
				pruned := d.from(source, 900)
				defer pruned.Close()
				ledgers := map[wire.PeerID]*ledger.Ledger{}
				var sent []sentMessage
				for _, p := range lagging {
					ledgers[p], sent = old, append(sent, d.meetCurrent(p, old.Tip().Height, old.Base())...)
				}
				for _, s := range sent { // the first answer arrives before the others have connected
					if m, ok := s.msg.(*message.GetRange); ok {
						sent = d.answer(s.to, m, old, itemsFor(old, m))
					}
				}
				for _, p := range []wire.PeerID{"a", "b", "c", "d"} {
					ledgers[p], sent = pruned, append(sent, d.meetCurrent(p, 1000, pruned.Base())...)
				}
				d.driver.SetNextBlockFound(false)
				took := d.serveEach(sent, ledgers, 1000)
				t.Log(d.driver.CatchupError())
				d.wantTipWithin(source, took, 3*time.Minute)
			})
		})
	}
}

// Three honest neighbours have the whole chain. The one that is asked first claims a short chain.
func TestLargeOneNeighbourDoesNotChooseTheSnapshotsHeight(t *testing.T) {
	runNewcomer(t, func(d *harness, source *ledger.Ledger) {
		d.ledger.SetKeep(ledger.Keep{})
		d.extend(source, 1000)
		sent := d.meetCurrent("odd", 21, 1)
		ledgers := map[wire.PeerID]*ledger.Ledger{"odd": source}
		for _, p := range []wire.PeerID{"a", "b", "c"} {
			ledgers[p], sent = source, append(sent, d.meetCurrent(p, 1000, 1)...)
		}
		d.serveEach(sent, ledgers, 1)
		if base := d.ledger.Base(); base < 900 {
			t.Errorf("the peer begins at height %d of 1000, although max_lifetime is 10", base)
		}
	})
}

// The network has one orderer. A peer that may discard its blocks loses its link while it catches up. When the link returns, three
// honest neighbours have deleted the next blocks. A faulty one answers every request truly and in full, within a second. After each
// snapshot it claims only the next block.
func TestLargeInterruptedRequestsDoNotLeaveTheSnapshotsToOneNeighbour(t *testing.T) {
	runHarnessWith(t, harnessConfig{seed: 1, maxLifetime: 10, maxSnapshot: math.MaxUint64}, func(d *harness) {
		honest := []wire.PeerID{"a", "b", "c"}
		disconnect := func() {
			for _, p := range honest {
				d.driver.PeerDown(p)
			}
			d.settle()
		}
		disconnect()
		source := d.emptyLedger()
		defer source.Close()
		extend := func(upto uint64) {
			for height := source.Tip().Height + 1; height <= upto; height++ {
				d.commitTo(source, d.orderer.SignTx(d.genesis.ID(), block.TxFields{Nonce: height, Expiry: height + 5}))
			}
		}
		extend(40)
		d.ledger.SetKeep(ledger.Keep{Blocks: 10})
		d.serve(d.meet("first", source), source)
		d.driver.PeerDown("first")
		extend(1000)
		for _, p := range honest {
			d.meetCurrent(p, 1000, 1)
		}
		disconnect()
		extend(6000)
		pruned := d.from(source, 5980)
		defer pruned.Close()
		d.driver.SetNextBlockFound(true)
		var sent []sentMessage
		for _, p := range honest {
			sent = append(sent, d.meetCurrent(p, 6000, pruned.Base())...)
		}
		claim, snapshots := uint64(50), 0
		sent = append(sent, d.meetCurrent("odd", claim, claim)...)
		start := time.Now()
		for d.ledger.Tip() != source.Tip() && time.Since(start) < 4*time.Minute {
			time.Sleep(450 * time.Millisecond) // virtual
			due := sent
			sent = d.settle()
			for _, s := range due {
				if m, ok := s.msg.(*message.GetRange); ok && s.to != "odd" {
					sent = append(sent, d.answer(s.to, m, pruned, itemsFor(pruned, m))...)
				} else if ok {
					if m.Snapshot {
						claim, snapshots = m.Upto+1, snapshots+1
					}
					sent = append(sent, d.answerAndClaim("odd", m, itemsFor(source, m), claim)...)
				}
			}
		}
		took := time.Since(start)
		t.Logf("%v, %d snapshots from the faulty neighbour; the peer reports: %v", took, snapshots, d.driver.CatchupError())
		d.wantTipWithin(source, took, 3*time.Minute)
	})
}

// itemsFor returns the items of a true answer.
func itemsFor(l *ledger.Ledger, m *message.GetRange) [][]byte {
	server := serverOf(l)
	if m.Snapshot || m.TxIDs {
		return server.readItems(m, min(m.Upto, l.Tip().Height))
	}
	return server.readRange(m.From, m.Upto, m.MaxBytes)
}

// answerAndClaim sends small items. The last chunk ends the answer, and claims a single block.
func (d *harness) answerAndClaim(from wire.PeerID, m *message.GetRange, items [][]byte, claim uint64) (sent []sentMessage) {
	height := m.From
	if m.Snapshot {
		height = m.Upto
	}
	for i, raw := range items {
		c := &message.Chunk{RequestID: m.RequestID, Height: height + uint64(i), Size: len(raw), Data: raw}
		if i == len(items)-1 {
			c.Last, c.Tip, c.Base = true, claim, claim
		}
		sent = append(sent, d.receive(from, c)...)
	}
	return sent
}

// A newcomer keeps more blocks than the honest neighbours, but not all. A faulty one sends a snapshot below their oldest block, and the
// block above it.
func TestLargeOldSnapshotDoesNotStrandANewcomerThatPrunes(t *testing.T) {
	for name, keep := range map[string]ledger.Keep{"as the others": {Blocks: 15}, "more blocks": {Blocks: 100}, "a day": {Age: 24 * time.Hour}} {
		t.Run(name, func(t *testing.T) {
			runNewcomer(t, func(d *harness, source *ledger.Ledger) {
				d.extend(source, 200)
				d.ledger.SetKeep(keep)
				pruned := d.from(source, 185)
				defer pruned.Close()
				sent := d.meetCurrent("odd", 151, 150)
				for _, p := range []wire.PeerID{"a", "b"} {
					sent = append(sent, d.meetCurrent(p, 200, pruned.Base())...)
				}
				d.driver.SetNextBlockFound(false)
				server := serverOf(source)
				took := d.serveBeside(sent, pruned, time.Hour, func(m *message.GetRange) []sentMessage {
					if m == nil {
						return nil
					}
					var items [][]byte
					if m.Snapshot || m.TxIDs {
						items = server.readItems(m, 151)
					} else if m.From == 151 {
						items = server.readRange(151, 151, m.MaxBytes)
					}
					return d.answer("odd", m, source, items)
				})
				t.Log(d.driver.CatchupError())
				d.wantTipWithin(source, took, 3*time.Minute)
			})
		})
	}
}
