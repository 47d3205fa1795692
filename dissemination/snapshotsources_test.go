package dissemination

import (
	"testing"
	"time"

	"grapevine/chain"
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
