package dissemination

import (
	"testing"
	"time"

	"grapevine/block"
	"grapevine/dissemination/message"
	"grapevine/ledger"
	"grapevine/p2p"
	"grapevine/p2p/wire"
)

// serveBeside answers all requests at once from a ledger, except those to the neighbour "odd", until the peer has the ledger's tip or the
// limit has passed. It calls odd once a second, with the new request to that neighbour or nil. It returns how long it has taken.
func (d *harness) serveBeside(sent []sentMessage, l *ledger.Ledger, limit time.Duration, odd func(*message.GetRange) []sentMessage) time.Duration {
	start, server := time.Now(), serverOf(l)
	for time.Since(start) < limit {
		var request *message.GetRange
		for ; len(sent) > 0; sent = sent[1:] {
			switch m, ok := sent[0].msg.(*message.GetRange); {
			case !ok:
			case sent[0].to == "odd":
				request = m
			case m.Snapshot:
				sent = append(sent, d.answer(sent[0].to, m, l, server.readSnapshot(m))...)
			case m.TxIDs:
				sent = append(sent, d.answer(sent[0].to, m, l, server.readTxLists(m, l.Tip().Height))...)
			default:
				sent = append(sent, d.answer(sent[0].to, m, l, server.readRange(m.From, m.Upto, m.MaxBytes))...)
			}
		}
		if d.ledger.Tip() == l.Tip() {
			break
		}
		time.Sleep(time.Second) // virtual
		sent = append(d.settle(), odd(request)...)
	}
	return time.Since(start)
}

// meetCurrent connects a preferred neighbour of this release.
func (d *harness) meetCurrent(p wire.PeerID, tip, base uint64) []sentMessage {
	d.driver.PeerUp(p, wire.Hello{Tip: tip, Base: base, VersionHigh: p2p.VersionTxIDs})
	d.driver.inLoop(func(l *loop, _ time.Time) { l.prefer(p) })
	return d.settle()
}

// wantTipWithin fails the test unless the peer has got a ledger's tip in time, without a charge.
func (d *harness) wantTipWithin(l *ledger.Ledger, took, limit time.Duration) {
	d.t.Helper()
	if d.ledger.Tip() != l.Tip() || took > limit {
		d.t.Errorf("after %v the ledger ends at height %d, and the honest neighbours' at %d; %d charges", took, d.ledger.Tip().Height, l.Tip().Height, len(d.charges))
	}
	d.wantNoCharge()
}

// A neighbour sends a valid first page, and answers all later requests with nothing but a base above the snapshot.
func TestLargeSourceOfAFirstPageDoesNotHoldTheSnapshot(t *testing.T) {
	for name, c := range map[string]struct{ isFirst, isSilent bool }{
		"asked first": {isFirst: true}, "asked to compare": {}, "silent after its page": {isFirst: true, isSilent: true},
	} {
		t.Run(name, func(t *testing.T) {
			runNewcomer(t, func(d *harness, source *ledger.Ledger) {
				d.extend(source, 200)
				order := []wire.PeerID{"a", "odd", "b"}
				if c.isFirst {
					order = []wire.PeerID{"odd", "a", "b"}
				}
				var sent []sentMessage
				for _, p := range order {
					sent = append(sent, d.meetCurrent(p, 200, 1)...)
				}
				took := d.serveBeside(sent, source, time.Hour, func(m *message.GetRange) []sentMessage {
					switch {
					case m != nil && m.Snapshot && m.From == 1:
						page := *m
						page.MaxBytes = 1
						return d.answer("odd", m, source, serverOf(source).readSnapshot(&page))
					case m == nil || c.isSilent:
						return nil
					}
					return d.receive("odd", &message.Chunk{RequestID: m.RequestID, Last: true, Tip: 200, Base: 200})
				})
				d.wantTipWithin(source, took, 20*time.Second)
			})
		})
	}
}

// Nobody is faulty. The closing blocks take two pages, and the source deletes the snapshot's block after the first one.
func TestLargeSourceThatPrunesBetweenTwoPagesIsReplaced(t *testing.T) {
	runNewcomer(t, func(d *harness, source *ledger.Ledger) {
		for range 2 {
			d.commitTo(source, d.largeChange(source, 600<<10))
		}
		d.extend(source, 200)
		pruned := d.from(source, 195)
		defer pruned.Close()
		sent := append(d.meetCurrent("odd", 200, 1), d.meetCurrent("a", 200, 1)...)
		own := source
		took := d.serveBeside(sent, source, time.Hour, func(m *message.GetRange) []sentMessage {
			if m == nil {
				return nil
			}
			l := own
			if own = pruned; !m.Snapshot && !m.TxIDs {
				return d.answer("odd", m, l, serverOf(l).readRange(m.From, m.Upto, m.MaxBytes))
			}
			return d.answer("odd", m, l, serverOf(l).readItems(m, 200))
		})
		d.wantTipWithin(source, took, 20*time.Second)
	})
}

// The honest neighbours keep fewer than max_lifetime blocks. A faulty one claims more, and ends each answer with a base just above the request.
func TestMovingClaimDoesNotHoldTheSnapshot(t *testing.T) {
	for name, isSilent := range map[string]bool{"moving": false, "silent": true} {
		t.Run(name, func(t *testing.T) {
			runNewcomer(t, func(d *harness, source *ledger.Ledger) {
				d.extend(source, 200)
				pruned := d.from(source, 195)
				defer pruned.Close()
				sent := d.meetCurrent("odd", 200, 1)
				for _, p := range []wire.PeerID{"a", "b"} {
					sent = append(sent, d.meetCurrent(p, 200, pruned.Base())...)
				}
				took := d.serveBeside(sent, pruned, time.Hour, func(m *message.GetRange) []sentMessage {
					if m == nil || isSilent {
						return nil
					}
					return d.receive("odd", &message.Chunk{RequestID: m.RequestID, Last: true, Tip: m.Upto + 11, Base: m.Upto + 1})
				})
				d.wantTipWithin(source, took, 20*time.Second)
			})
		})
	}
}

// A faulty neighbour claims a height that nobody else has, and sends junk for its snapshot ever more slowly, within its credit.
func TestLargeSnapshotAtAFalseHeightGetsACompetitor(t *testing.T) {
	for name, c := range map[string]struct {
		isFirst   bool
		tip, base uint64
	}{"asked first": {true, 1000, 1}, "asked to compare": {false, 1000, 1000}, "true height": {true, 200, 1}} {
		t.Run(name, func(t *testing.T) {
			runNewcomer(t, func(d *harness, source *ledger.Ledger) {
				d.extend(source, 200)
				var sent []sentMessage
				if !c.isFirst {
					sent = d.meetCurrent("a", 200, 1)
				}
				sent = append(sent, d.meetCurrent("odd", c.tip, c.base)...)
				if c.isFirst {
					sent = append(sent, d.meetCurrent("a", 200, 1)...)
				}
				sent = append(sent, d.meetCurrent("b", 200, 1)...)
				var held *message.GetRange
				chunks, wait := 0, 0
				took := d.serveBeside(sent, source, time.Hour, func(m *message.GetRange) []sentMessage {
					if held == nil {
						held = m
					}
					if wait--; held == nil || wait > 0 || chunks == 33 {
						return nil
					}
					chunk := &message.Chunk{RequestID: held.RequestID, Height: held.Upto, Offset: chunks * message.PayloadBytes, Size: 2 << 20, Data: make([]byte, message.PayloadBytes)}
					chunks++
					wait = min(1+chunks/2, 14)
					return d.receive("odd", chunk)
				})
				d.wantTipWithin(source, took, 20*time.Second)
			})
		})
	}
}

// A returning peer may discard its blocks. Only a faulty member has kept the next ones, and sends one every 80 s.
func TestOldBlocksInDropsDoNotHoldAReturningPeer(t *testing.T) {
	for name, isSilent := range map[string]bool{"drops": false, "silent": true} {
		t.Run(name, func(t *testing.T) {
			runNewcomer(t, func(d *harness, source *ledger.Ledger) {
				d.serve(d.meet("first", source), source)
				d.driver.PeerDown("first")
				d.extend(source, 200)
				pruned := d.from(source, 185)
				defer pruned.Close()
				d.driver.SetNextBlockFound(true) // the faulty member's record shows it
				sent := d.meetCurrent("odd", 200, 1)
				for _, p := range []wire.PeerID{"a", "b"} {
					sent = append(sent, d.meetCurrent(p, 200, pruned.Base())...)
				}
				var held *message.GetRange
				seconds := 0
				took := d.serveBeside(sent, pruned, time.Hour, func(m *message.GetRange) []sentMessage {
					if m != nil {
						held = m
					}
					if seconds++; isSilent || seconds%80 != 0 || held == nil || held.Snapshot {
						return nil
					}
					b, _ := source.Block(held.From)
					seal, _ := source.Seal(held.From)
					return d.answer("odd", held, source, [][]byte{block.AppendSeal(b.Bytes(), seal)})
				})
				d.wantTipWithin(source, took, 3*time.Minute)
			})
		})
	}
}
