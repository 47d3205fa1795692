package dissemination

import (
	"context"
	"errors"
	"slices"
	"sort"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/dissemination/message"
	"grapevine/internal/dissemination/txpace"
	"grapevine/mempool"
)

// Submissions are admitted in order of arrival: small ones do not overtake a large one that has no room yet. One that
// waits too long or is cancelled leaves the queue.
func TestSubmissionsAreAdmittedInOrder(t *testing.T) {
	runHarness(t, func(d *harness) {
		const all = 1 << 20
		var order []string
		submit := func(ctx context.Context, name string, bytes int) {
			go func() {
				if err := d.driver.admission.await(ctx, bytes); err != nil {
					name += " not"
				}
				order = append(order, name) // no data race: one at a time, as settle waits
			}()
			d.settle()
		}
		gone, leave := context.WithCancel(d.t.Context())
		submit(d.t.Context(), "first", all/2)
		submit(d.t.Context(), "large", all)
		submit(d.t.Context(), "small", 10)
		submit(gone, "gone", 10)
		if !slices.Equal(order, []string{"first"}) {
			t.Fatalf("admitted at once: %v, want only the first", order)
		}
		leave()
		d.settle()
		d.driver.admission.release(all / 2)
		d.settle()
		d.driver.admission.release(all)
		d.settle()
		if want := []string{"first", "gone not", "large", "small"}; !slices.Equal(order, want) {
			t.Errorf("finished in the order %v, want %v", order, want)
		}
		submit(d.t.Context(), "late", 2*all)
		for range 4 { // blocks without transactions from here
			d.reportCommit()
			time.Sleep(txpace.MaxAdmissionWait / 4) // virtual
		}
		d.settle()
		d.driver.admission.release(10)
		if err := d.admitBytes(all); err != nil || order[len(order)-1] != "late not" {
			t.Errorf("after %v: %v, %v", order, err, errors.Is(err, ErrBusy))
		}
	})
}

// A submission waits for its turn. But if several ones wait all the time, clients submit more than the network orders. Then submissions
// are refused early, so that the accepted ones do not wait for long.
func TestSubmissionsWaitLessDuringOverload(t *testing.T) {
	runHarness(t, func(d *harness) {
		const all = 1 << 19                    // of the window, once it has been halved
		refused := make(chan time.Duration, 3) // how long each refused submission has waited
		submit := func() {
			go func() {
				begun := time.Now()
				if err := d.driver.admission.await(d.t.Context(), all); errors.Is(err, ErrBusy) {
					refused <- time.Since(begun)
				}
			}()
			d.settle()
		}
		submit()
		a := d.driver.admission
		a.with(func(now time.Time) { a.throttle.Congested(now, all) }) // ends slow start, in which a queue is no overload
		d.reportCommit()
		submit()                             // has to wait for the first one
		time.Sleep(2 * txpace.OverloadAfter) // virtual
		if d.settle(); len(refused) > 0 {
			t.Fatalf("the only waiting submission was refused after %v, want it to wait longer", <-refused)
		}
		submit()
		time.Sleep(txpace.OverloadAfter - 1) // virtual
		if d.settle(); len(refused) > 0 {
			t.Fatalf("a submission was refused after %v, want it to wait longer", <-refused)
		}
		time.Sleep(2 * txpace.CheckInterval) // virtual
		if d.settle(); len(refused) == 0 {
			t.Errorf("no submission was refused, though two have waited for more than %v", txpace.OverloadAfter)
		}
	})
}

// Transactions that waited in queues lower the throttle. Waiting during an outage does not, nor does a producer's clock
// that is ahead, nor the first block after a start, before which there is no reference.
func TestQueueingDelayLowersAdmission(t *testing.T) {
	for _, c := range []struct {
		name   string
		before time.Duration // age of the previous block; zero: there is none
		more   int           // further blocks at short intervals, with transactions as old
		ahead  time.Duration // offset of the producer's clock
		waited time.Duration // age of the transactions
		lower  bool
	}{
		{"a queue", 5 * time.Second, 12, 0, time.Minute, true},
		{"no queue", 5 * time.Second, 0, 0, 400 * time.Millisecond, false},
		{"the first block", 0, 0, 0, time.Minute, false},
		{"an outage", time.Minute, 12, 0, time.Minute, false},
		{"a clock ahead", 5 * time.Second, 0, 6 * time.Second, 400 * time.Millisecond, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			runHarness(t, func(d *harness) {
				a, list, now := d.driver.admission, d.txs(14), time.Now()
				if _, err := d.pool.Submit(now.Add(-c.waited), list); err != nil {
					t.Fatal(err)
				}
				made := func(txs []*block.Tx) {
					d.pool.Committed(now, 1, txs)
					d.clockOffset.Store(int64(time.Until(now) + c.ahead))
					a.onCommitted(now, now.Add(c.ahead), d.block(txs))
				}
				if c.before > 0 {
					made(list[:1])
					now = now.Add(c.before)
				}
				initial := d.admissionWindow()
				for i := range 1 + c.more {
					made(list[1+i : 2+i])
					now = now.Add(100 * time.Millisecond)
				}
				if got := d.admissionWindow(); got < initial != c.lower {
					t.Errorf("%d bytes were admitted before, and %d afterwards", initial, got)
				}
			})
		})
	}
}

// reportCommit tells the throttle of a committed block.
func (d *harness) reportCommit() {
	a := d.driver.admission
	a.mu.Lock()
	defer a.mu.Unlock()
	a.throttle.Committed(time.Now(), 0, time.Second)
}

// admissionWindow returns how many bytes are admitted while one byte is in flight.
func (d *harness) admissionWindow() int {
	a := d.driver.admission
	a.mu.Lock()
	defer a.mu.Unlock()
	return sort.Search(1<<30, func(bytes int) bool { return !a.throttle.Fits(time.Now(), bytes, 1) })
}

// Requests that fit into the initial window of a peer of a large, idle network are admitted at once.
func TestFirstRequestsOfALargeIdleNetworkAreAdmitted(t *testing.T) {
	for bytes, requests := range map[int]int{20_000: 3, 30_000: 2} {
		runHarness(t, func(d *harness) {
			a := d.driver.admission
			a.with(func(time.Time) { a.throttle.Share(1000) })
			for i := range requests {
				begun := time.Now()
				if err := d.driver.admission.await(d.t.Context(), bytes); err != nil || time.Since(begun) > 0 {
					t.Errorf("request %d of %d bytes, after %v: %v", i+1, bytes, time.Since(begun), err)
				}
			}
		})
	}
}

// A member pushes 50 small transactions a second to one peer, and not to the orderer. They wait there until the pools are compared. That
// peer must not take their age for a queue of the network, and throttle its own clients, who offer 200 kB/s.
func TestLargeAgedTxsOfAMemberThrottleNoClients(t *testing.T) {
	for _, isHidden := range []bool{false, true} {
		runCluster(t, 0, func(c *cluster) {
			orderer, honest, faulty := c.addOrderer(2000, func(*block.Block) {}), c.add("honest"), c.addFaulty("faulty")
			c.connect(honest, orderer)
			c.connect(faulty, orderer, honest)
			nonce := 0
			c.every(time.Second, func() {
				m := &message.Txs{Pushed: true}
				for range 50 {
					nonce++
					m.Txs = append(m.Txs, c.tx(1, nonce, 5000))
				}
				faulty.send(honest, m)
				if !isHidden {
					faulty.send(orderer, m)
				}
			})
			var accepted [25]int // by second
			tick := time.NewTicker(20 * time.Millisecond)
			for began, i := time.Now(), uint64(0); time.Since(began) < 25*time.Second; i++ {
				second := time.Since(began) / time.Second
				if tx := c.key.SignTx(c.genesis.ID(), block.TxFields{Nonce: i, Expiry: 5000, Payload: make([]byte, 4000)}); honest.submit(tx).Status == mempool.Accepted {
					accepted[second]++
				}
				<-tick.C
			}
			t.Logf("hidden %v: accepted of 50 a second: %v", isHidden, accepted)
			if accepted[22]+accepted[23]+accepted[24] < 140 {
				t.Errorf("the peer accepts only %.0f bytes a second", honest.driver.IntakeRate())
			}
		})
	}
}

// A header that one of several orderers has signed proves no height. So it is no lag, for which the peer would throttle its clients.
func TestProposedHeightsAreNoLag(t *testing.T) {
	for _, ahead := range []uint64{0, 1000, 1 << 40} {
		runHarness(t, func(d *harness) {
			set := d.severalOrderers(toBFT)
			b := d.propose(set[3], d.txs(1)...)
			h := b.Header
			h.Height += ahead
			h.ShortHash = block.ShortListHash(h.ShortKey().List(b.TxIDs()))
			d.receive("a", announce(block.New(set[3].SignHeader(h), b.Txs)))
			d.wantNoCharge()
			time.Sleep(5 * time.Second) // virtual
			d.driver.inLoop(func(l *loop, now time.Time) {
				if lag := l.core.Lag(now); lag != 0 {
					t.Errorf("after a header %d above the next height the lag is %v", ahead, lag)
				}
			})
		})
	}
}
