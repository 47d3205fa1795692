package dissemination

import (
	"testing"
	"time"

	"grapevine/block"
	"grapevine/dissemination/message"
	"grapevine/genesis"
	"grapevine/ledger"
	"grapevine/p2p"
	"grapevine/p2p/wire"
)

// runReturning runs a test with a peer that has the blocks 31 to 40 of runNewcomer's chain, keeps 10 blocks, and has no neighbours. The
// chain has grown to height 55, and pruned has the blocks from 45 on.
func runReturning(t *testing.T, test func(d *harness, pruned *ledger.Ledger)) {
	runNewcomer(t, func(d *harness, source *ledger.Ledger) {
		d.serve(d.meet("a", source), source)
		d.driver.PeerDown("a")
		d.extend(source, 55)
		pruned := d.from(source, 45)
		defer pruned.Close()
		test(d, pruned)
	})
}

// meetPreferred is like meet, for a preferred neighbour.
func (d *harness) meetPreferred(p wire.PeerID, l *ledger.Ledger) []sentMessage {
	sent := d.meet(p, l)
	d.driver.inLoop(func(l *loop, _ time.Time) { l.prefer(p) })
	return append(sent, d.settle()...)
}

// A peer that has missed more blocks than it keeps continues at a snapshot, even if the neighbours' oldest block is close to its tip.
func TestReturningPeerSkipsAsFarAsItsKeepRequires(t *testing.T) {
	for keep, wantTip := range map[uint64]uint64{10: 55, 15: 55, 16: 40} {
		runReturning(t, func(d *harness, pruned *ledger.Ledger) {
			sent := d.meetPreferred("b", pruned)
			d.ledger.SetKeep(ledger.Keep{Blocks: keep})
			d.driver.SetNextBlockFound(false)
			d.serve(append(sent, d.settle()...), pruned)
			if tip, err := d.ledger.Tip().Height, d.driver.CatchupError(); tip != wantTip || (err == nil) != (tip == 55) {
				t.Errorf("keeping %d blocks, the ledger ends at height %d, want %d: %v", keep, tip, wantTip, err)
			}
			d.wantNoCharge()
		})
	}
}

// A member that claims to have the next block, and never sends it, delays a returning peer only for a while.
func TestFalseClaimOfTheNextBlock(t *testing.T) {
	runReturning(t, func(d *harness, pruned *ledger.Ledger) {
		d.ledger.SetKeep(ledger.Keep{Blocks: 1})
		sent := d.meetPreferred("honest", pruned)
		d.driver.SetNextBlockFound(true)
		for range 10 {
			d.driver.PeerUp("malicious", wire.Hello{Tip: 55, Base: 1})
			sent = append(sent, d.settle()...)
			d.driver.PeerDown("malicious")
			d.serve(sent, pruned)
			sent = nil
		}
		if d.ledger.Tip() != pruned.Tip() {
			t.Errorf("the ledger ends at height %d", d.ledger.Tip().Height)
		}
	})
}

// A newcomer that keeps all blocks takes another snapshot if nobody has the block above the first one. It has no block to lose.
func TestNewcomerLeavesASnapshotThatLeadsNowhere(t *testing.T) {
	runNewcomer(t, func(d *harness, source *ledger.Ledger) {
		d.ledger.SetKeep(ledger.Keep{})
		d.driver.PeerUp("malicious", wire.Hello{Tip: 12, Base: 2, VersionHigh: p2p.VersionSnapshot})
		m := find[*message.GetRange](d.settle(), "malicious")[0]
		d.answer("malicious", m, source, serverOf(source).readSnapshot(m))
		d.driver.PeerDown("malicious")
		time.Sleep(2 * time.Second) // virtual: no neighbour comes that could confirm it
		if d.settle(); d.ledger.Tip().Height != 2 {
			t.Fatalf("the ledger ends at height %d", d.ledger.Tip().Height)
		}
		pruned := d.from(source, 25)
		defer pruned.Close()
		sent := d.meetPreferred("honest", pruned)
		d.driver.SetNextBlockFound(false)
		d.serve(append(sent, d.settle()...), pruned)
		if d.ledger.Tip() != source.Tip() {
			t.Errorf("the ledger ends at height %d: %v", d.ledger.Tip().Height, d.driver.CatchupError())
		}
	})
}

// A member's claim of a very high oldest block does not set the height of the snapshot that a returning peer accepts from others.
func TestFalseClaimOfTheOldestBlock(t *testing.T) {
	runReturning(t, func(d *harness, pruned *ledger.Ledger) {
		d.ledger.SetKeep(ledger.Keep{Blocks: 10})
		d.driver.PeerUp("malicious", wire.Hello{Tip: 1e6, Base: 1e6})
		d.driver.inLoop(func(l *loop, _ time.Time) { l.prefer("malicious") })
		d.driver.SetNextBlockFound(false)
		d.settle()
		d.driver.PeerDown("malicious")
		d.serve(d.meetPreferred("honest", pruned), pruned)
		if d.ledger.Tip() != pruned.Tip() {
			t.Errorf("the ledger ends at height %d: %v", d.ledger.Tip().Height, d.driver.CatchupError())
		}
	})
}

// Nobody is faulty. Two of three peers return together, at the same height. The third has deleted their next block, and can send a snapshot.
func TestPeersThatReturnTogetherContinueAtASnapshot(t *testing.T) {
	for name, isAlone := range map[string]bool{"alone": true, "together": false} {
		t.Run(name, func(t *testing.T) {
			runNewcomer(t, func(d *harness, source *ledger.Ledger) {
				d.serve(d.meet("first", source), source)
				d.driver.PeerDown("first")
				d.extend(source, 200)
				pruned := d.from(source, 185)
				defer pruned.Close()
				var sent []sentMessage
				if !isAlone {
					sent = d.meetCurrent("odd", d.ledger.Tip().Height, d.ledger.Base())
				}
				sent = append(sent, d.meetCurrent("a", 200, pruned.Base())...)
				d.driver.SetNextBlockFound(false) // no member's record shows it
				took := d.serveBeside(sent, pruned, time.Hour, func(*message.GetRange) []sentMessage { return nil })
				t.Logf("%+v; CatchupError is %v", d.driver.Progress(), d.driver.CatchupError())
				d.wantTipWithin(source, took, 5*time.Minute)
			})
		})
	}
}

// Three honest neighbours have deleted the next block of a returning peer, and can send a snapshot. A faulty one claims that block. It
// answers with chunks of an oversized item at another height, which the peer discards unread, and never ends its answer. Short answers
// before that have earned it the credit.
func TestDiscardedChunksDoNotHoldAReturningPeer(t *testing.T) {
	for name, isSilent := range map[string]bool{"junk": false, "silent": true} {
		t.Run(name, func(t *testing.T) {
			runNewcomer(t, func(d *harness, source *ledger.Ledger) {
				d.serve(d.meet("first", source), source)
				d.driver.PeerDown("first")
				d.extend(source, 200)
				pruned := d.from(source, 185)
				defer pruned.Close()
				d.driver.SetNextBlockFound(true) // the faulty member's record shows it
				sent := d.meetCurrent("odd", 200, 1)
				for _, p := range []wire.PeerID{"a", "b", "c"} {
					sent = append(sent, d.meetCurrent(p, 200, pruned.Base())...)
				}
				var held *message.GetRange
				requests, seconds := 0, 0
				took := d.serveBeside(sent, pruned, 3*time.Hour, func(m *message.GetRange) []sentMessage {
					if m != nil {
						held, requests = m, requests+1
					}
					if seconds++; isSilent || held == nil {
						return nil
					}
					if requests < 10 {
						end := &message.Chunk{RequestID: held.RequestID, Last: true, Tip: 40, Base: 1}
						return append(d.receive("odd", end), d.receive("odd", &message.Tip{Height: 200})...)
					}
					if seconds%3 != 0 { // 20 KiB a second
						return nil
					}
					return d.receive("odd", &message.Chunk{
						RequestID: held.RequestID, Height: held.From + 1, Size: genesis.MaxLimits().MaxBodyBytes, Data: make([]byte, message.PayloadBytes),
					})
				})
				for len(d.charges) > 0 {
					d.wantCharge("odd: malformed")
				}
				d.wantTipWithin(source, took, 10*time.Minute)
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
