package p2p

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"grapevine/internal/p2p/upkeep"
	"grapevine/p2p/membership"
)

func dialsOf(targets ...peer.AddrInfo) *dials {
	d := newDials(1)
	for _, info := range targets {
		d.add(info, false)
	}
	return d
}

func TestDialsAreRetriedForEver(t *testing.T) {
	start := time.Unix(1e9, 0)
	now := start
	d := dialsOf(peer.AddrInfo{ID: "p"})
	var last time.Duration
	for range 200 {
		if next := d.deadline(); next.After(now) {
			last = next.Sub(now)
			now = next
		}
		if due := d.due(now); len(due) != 1 {
			t.Fatalf("after %v no dial is due", now.Sub(start))
		}
		if len(d.due(now)) != 0 {
			t.Fatal("a peer is dialled again before its dial has ended")
		}
		d.ended(now, "p")
		limit := upkeep.MaxEarlyDelay
		if now.Sub(start) >= upkeep.EarlyFor {
			limit = upkeep.MaxDelay
		}
		if wait := d.deadline().Sub(now); wait > limit || wait < upkeep.FirstDelay/2 {
			t.Errorf("after %v the next dial is in %v, want at most %v", now.Sub(start), wait, limit)
		}
	}
	if last < upkeep.MaxDelay/2 {
		t.Errorf("in the end the delay is %v", last)
	}
}

func TestNoDialsWhileConnected(t *testing.T) {
	now := time.Unix(1e9, 0)
	d := dialsOf(peer.AddrInfo{ID: "p"})
	d.due(now)
	d.connected("p")
	d.ended(now, "p")
	if next := d.deadline(); !next.IsZero() || len(d.due(now.Add(time.Hour))) != 0 {
		t.Errorf("while connected the next dial is at %v", next)
	}
	now = now.Add(time.Minute)
	d.disconnected(now, "p", time.Minute)
	if wait := d.deadline().Sub(now); wait > upkeep.FirstDelay {
		t.Errorf("after a long connection the first dial is in %v, want at most %v", wait, upkeep.FirstDelay)
	}
	// The delay grows for a peer that closes each connection at once.
	for range 20 {
		now = d.deadline()
		d.due(now)
		d.connected("p")
		d.ended(now, "p")
		d.disconnected(now, "p", time.Millisecond)
	}
	if wait := d.deadline().Sub(now); wait < upkeep.MaxEarlyDelay/2 {
		t.Errorf("a peer that flaps is dialled again after %v", wait)
	}
}

func TestDialsAreBounded(t *testing.T) {
	var targets []peer.AddrInfo
	for i := range 3 * maxDials {
		targets = append(targets, peer.AddrInfo{ID: peer.ID(rune('a' + i))})
	}
	now := time.Unix(1e9, 0)
	d := dialsOf(targets...)
	first := d.due(now)
	if len(first) != maxDials || len(d.due(now)) != 0 {
		t.Fatalf("%d dials at once, want %d", len(first), maxDials)
	}
	if !d.deadline().IsZero() {
		t.Error("a dial is due while the maximum is in progress")
	}
	d.ended(now, first[0].ID)
	if len(d.due(now)) != 1 {
		t.Error("no dial follows one that has ended")
	}
}

// Many dials that time out prevent no other peer from being dialled, whatever the IDs.
func TestTimeoutsDelayNoOtherDials(t *testing.T) {
	now := time.Unix(1e9, 0)
	d := dialsOf()
	for i := range 4 * maxDials {
		d.add(peer.AddrInfo{ID: peer.ID(fmt.Sprintf("%03d", i))}, false)
	}
	dialled := map[peer.ID]bool{}
	for range 4 {
		due := d.due(now)
		now = now.Add(upkeep.DialTimeout)
		for _, info := range due {
			dialled[info.ID] = true
			d.ended(now, info.ID)
		}
		now = now.Add(upkeep.MaxDelay) // all are due again
	}
	if len(dialled) != 4*maxDials {
		t.Errorf("in four rounds %d of %d peers were dialled", len(dialled), 4*maxDials)
	}
}

func TestFailuresAreLoggedExponentially(t *testing.T) {
	now := time.Unix(1e9, 0)
	d := dialsOf(peer.AddrInfo{ID: "p"})
	loud := 0
	for range 1000 {
		now = now.Add(time.Minute)
		d.due(now)
		d.ended(now, "p")
		if d.shouldLog("p") {
			loud++
		}
	}
	if loud != 10 {
		t.Errorf("1000 failures are %d log lines, want 10", loud)
	}
}

// A connection that is closed at once may count as two failures, which must not suppress log lines.
func TestFailuresThatCountTwiceAreLogged(t *testing.T) {
	d := dialsOf(peer.AddrInfo{ID: "p"})
	target, lines := d.find("p"), 0
	for target.Failures = 3; target.Failures < 1000; target.Failures += 2 {
		if d.shouldLog("p") {
			lines++
		}
	}
	if lines < 8 || lines > 10 {
		t.Errorf("500 failures that count twice are %d log lines, want one per doubling", lines)
	}
}

// The peerstore has no entries of peers that are neither connected nor to be dialled.
func TestPeerstoreIsCleared(t *testing.T) {
	for name, dialled := range map[string]bool{"a peer that dialled": false, "a peer that was dialled": true} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, p *packets) {
				a, b := listen(t, 1, p.at(1)), listen(t, 2, p.at(2))
				if dialled {
					a.addrs.bootstrap = mustParse(t, a, b.Addrs())
				} else {
					b.addrs.bootstrap = mustParse(t, b, a.Addrs())
					b.cfg.Describe = func(i *membership.Info) { i.Addrs = nil } // or it would be dialled after its departure
				}
				t.Cleanup(func() { a.stop(t) })
				a.start()
				b.start()
				a.awaitSeen(t, seen{"up", b.ID(), ""})
				time.Sleep(time.Minute)
				b.stop(t)
				a.awaitSeen(t, seen{"down", b.ID(), ""})
				time.Sleep(time.Minute)
				has := len(a.libp2p.Peerstore().Addrs(b.self)) > 0
				if has != dialled { // bootstrap peers are never given up
					t.Errorf("the peerstore has addresses: %v, want %v", has, dialled)
				}
				if !dialled && slices.Contains(a.libp2p.Peerstore().Peers(), b.self) {
					t.Error("the peerstore remembers the peer")
				}
			})
		})
	}
}
