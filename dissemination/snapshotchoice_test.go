package dissemination

import (
	"testing"
	"time"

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
