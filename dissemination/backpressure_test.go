package dissemination

import (
	"errors"
	"testing"
	"time"

	"grapevine/dissemination/message"
	"grapevine/internal/dissemination/txpace"
	"grapevine/p2p/wire"
)

// admitBytes admits bytes of transactions that are committed at once.
func (d *harness) admitBytes(bytes int) error {
	err := d.driver.admission.await(d.t.Context(), bytes)
	if err == nil {
		d.driver.admission.release(bytes)
	}
	return err
}

// When the window has shrunk, submissions wait, and those that would wait too long are refused.
func TestCongestionLowersIntakeRate(t *testing.T) {
	runHarness(t, func(d *harness) {
		const all = 1 << 20 // admitted at first
		admissionTime := func(bytes int) time.Duration {
			begun := time.Now()
			if err := d.driver.admission.await(d.t.Context(), bytes); err != nil {
				t.Error(err)
			}
			return time.Since(begun)
		}
		if took := admissionTime(all); took > 0 {
			t.Errorf("the first submission waited %v, want no wait", took)
		}
		d.driver.admission.release(all)
		time.Sleep(time.Second) // virtual
		d.driver.admission.with(func(now time.Time) { d.driver.admission.throttle.Congested(now, all) })
		if took := admissionTime(all / 2); took > 0 {
			t.Errorf("half as much waited %v, want no wait", took)
		}
		d.reportCommit()
		const later = txpace.OverloadAfter / 2
		time.AfterFunc(later, func() { d.driver.admission.release(all / 2) })
		if took := admissionTime(all / 4); took != later {
			t.Errorf("a further submission waited %v, want %v, until the first is released", took, later)
		}
		for range 8 {
			go d.driver.admission.await(d.t.Context(), all/2)
		}
		d.settle()
		begun := time.Now()
		if err := d.driver.admission.await(d.t.Context(), all/2); !errors.Is(err, ErrBusy) || time.Since(begun) > 0 {
			t.Errorf("a submission that would wait too long returned after %v: %v, want ErrBusy at once", time.Since(begun), err)
		}
	})
}

// While transactions are submitted, neighbours are asked for their heights. When most of them fall behind, the intake
// rate falls, at the orderer as at all others.
func TestLagOfMostLowersIntakeRate(t *testing.T) {
	for name, behind := range map[string]map[wire.PeerID]bool{
		"most": {"a": true, "b": true}, "one": {"a": true}, "none": {},
	} {
		t.Run(name, func(t *testing.T) {
			runHarness(t, func(d *harness) {
				for _, p := range []wire.PeerID{"a", "b", "c"} {
					d.driver.preferFromReader(p)
				}
				list, initial := d.txs(20), d.driver.IntakeRate()
				for s := range list {
					if err := d.admitBytes(1 << 10); err != nil {
						break
					}
					for _, m := range d.settle() {
						p, ok := m.msg.(*message.Pull)
						if !ok || p.Upto != p.Tip {
							continue
						}
						height := d.ledger.Tip().Height
						if s > 4 && behind[m.to] { // it keeps up at first
							height = 4
						}
						d.receive(m.to, &message.Tip{Height: height})
					}
					d.receive("c", announce(d.block(list[s:s+1]), 0))
					time.Sleep(500 * time.Millisecond) // virtual
				}
				low := d.driver.IntakeRate() < initial/4
				if low != (name == "most") {
					t.Errorf("the intake rate is %.0f bytes per second", d.driver.IntakeRate())
				}
				d.wantNoCharge()
			})
		})
	}
}

// Peers that connected by themselves and claim to be far behind do not lower the intake rate.
func TestLagOfUnpreferredPeersIsIgnored(t *testing.T) {
	runHarness(t, func(d *harness) {
		list, initial := d.txs(20), d.driver.IntakeRate()
		for i := range list {
			d.receive("a", announce(d.block(list[i:i+1]), 0)) // a delivers something valid
			if err := d.admitBytes(1 << 10); err != nil {
				d.t.Fatal(err)
			}
			d.receive("a", &message.Tip{Height: d.ledger.Tip().Height})
			claimed := uint64(5) // they seem to keep up at first
			for _, p := range []wire.PeerID{"b", "c"} {
				claimed = min(claimed, d.ledger.Tip().Height)
				d.receive(p, &message.Pull{Tip: claimed, Upto: claimed})
				d.receive(p, &message.Tip{Height: claimed})
			}
			time.Sleep(500 * time.Millisecond) // virtual
		}
		if got := d.driver.IntakeRate(); got < initial {
			t.Errorf("the intake rate is %.0f bytes per second", got)
		}
	})
}

// Peers that join or return are behind until they have caught up. That does not lower the intake rate.
func TestLagOfJoiningPeersIsIgnored(t *testing.T) {
	runHarness(t, func(d *harness) {
		for _, p := range []wire.PeerID{"a", "b", "c"} {
			d.driver.preferFromReader(p)
		}
		list, initial := d.txs(20), d.driver.IntakeRate()
		for i := range list {
			d.receive("a", announce(d.block(list[i:i+1]), 0))
			time.Sleep(500 * time.Millisecond) // virtual
			if i < 6 {
				continue
			}
			if err := d.admitBytes(1 << 10); err != nil {
				d.t.Fatal(err)
			}
			for _, p := range []wire.PeerID{"a", "b", "c"} {
				d.receive(p, &message.Tip{Height: uint64(i - 6)})
			}
		}
		if got := d.driver.IntakeRate(); got < initial {
			t.Errorf("the intake rate is %.0f bytes per second", got)
		}
	})
}

// A peer that is far behind lowers its own intake rate, even if no other peer is behind.
func TestOwnLagLowersIntakeRate(t *testing.T) {
	runHarness(t, func(d *harness) {
		txs, initial := d.txs(3), d.driver.IntakeRate()
		d.receive("a", announce(d.block(txs[2:]), 0))
		d.receive("a", announce(d.block(txs[:2]))) // and does not deliver it
		for range 10 {
			if err := d.admitBytes(1 << 10); err != nil {
				break
			}
			d.settle()
			time.Sleep(500 * time.Millisecond) // virtual
		}
		if got := d.driver.IntakeRate(); got > initial/4 {
			t.Errorf("the intake rate is %.0f bytes per second", got)
		}
	})
}
