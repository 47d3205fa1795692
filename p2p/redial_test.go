package p2p

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"
)

func TestNewsOfAPeerReplacesOneDial(t *testing.T) {
	now, d := time.Unix(1e9, 0), dialsOf(peer.AddrInfo{ID: "p"})
	d.due(now)
	if d.hasten(now, "p") {
		t.Error("the first dial is cancelled")
	}

	for range 3 {
		d.ended(now, "p")
		now = d.deadline()
		d.due(now)
		if !d.hasten(now, "p") {
			t.Fatal("a retry is not cancelled")
		}

		d.ended(now, "p")
		if len(d.due(now)) != 1 {
			t.Fatalf("the next dial is due in %v", d.deadline().Sub(now))
		}
		if d.hasten(now, "p") {
			t.Fatal("its successor is cancelled too")
		}
	}
}

// A transport may report its own failure as a cancellation.
func TestOnlyDialsThatTheHostCancelsAreNotCounted(t *testing.T) {
	n := listen(t, 0, nil)
	failures := n.metrics.dials.WithLabelValues("failed")

	n.dialEnded(time.Now(), "p", errDialCancelled)
	n.dialEnded(time.Now(), "p", fmt.Errorf("handshake: %w", context.Canceled))
	if got := valueOf(t, failures); got != 1 {
		t.Errorf("%v dials count as failed, want 1", got)
	}
	n.start().stop(t)
}

// The outages end at different points of the dials' handshakes and back-offs. A backlog waits a second for the neighbours.
func TestLargeNeighboursReturnTogetherAfterAnOutage(t *testing.T) {
	const hosts, together = 6, time.Second
	for outage := 40 * time.Second; outage < 60*time.Second; outage += 3 * time.Second {
		t.Run(fmt.Sprint(outage), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newPackets(t)
				defer p.net.Close()
				w := newWorld(t, p, hosts)
				cutOff := w.nodes[0]
				time.Sleep(15 * time.Second) // virtual

				w.cuts[0].Store(true)
				time.Sleep(outage) // virtual
				w.cuts[0].Store(false)
				for limit := time.Now().Add(time.Minute); len(cutOff.Neighbours()) == 0 && time.Now().Before(limit); {
					time.Sleep(10 * time.Millisecond) // virtual
				}

				time.Sleep(together) // virtual
				if got := len(cutOff.Neighbours()); got != hosts-1 {
					t.Errorf("%v after the first neighbour there are %d, want %d", together, got, hosts-1)
				}
				for _, n := range w.nodes {
					n.cancel()
					<-n.ended
				}
			})
		})
	}
}
