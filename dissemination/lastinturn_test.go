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
