package events

import (
	"flag"
	"slices"
	"testing"
	"time"

	"grapevine/dissemination/arrival"
	"grapevine/dissemination/effect"
	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
	"grapevine/testnet/scenario"
)

var observedSize = flag.Int("observed-size", 200, "how many peers an observer watches")

// watched is what observers heard in a run.
type watched struct {
	known   []time.Duration // from each acceptance until the observer knew of it, ascending
	missing int
	cost    int // bytes that all peers sent for it
	busiest int // and of these the one that sent most
}

// counted is a core of which one knows what it sends for observers.
type counted struct {
	loop
	sent int
}

// Effects implements loop.
func (c *counted) Effects() []effect.Effect {
	list := c.loop.Effects()
	for _, x := range list {
		if x, ok := x.(effect.Send); ok {
			switch x.Msg.(type) {
			case *message.Observe, *message.Arrivals:
				c.sent += len(x.To) * message.Size(x.Msg)
			}
		}
	}
	return list
}

// observeIn plays a scenario, with pages open at some peers for its last blocks.
func observeIn(t *testing.T, s scenario.Scenario, observers ...int) (w *world, got watched) {
	t.Helper()
	s.Name, s.Membership = "test", "static"
	p, err := s.Plan()
	if err != nil {
		t.Fatal(err)
	}
	if w, err = newWorld(p, scenario.Grapevine); err != nil {
		t.Fatal(err)
	}
	newMind := w.newDriver
	w.newDriver = func(w *world, p *peer, seed uint64) driver {
		g := newMind(w, p, seed).(*grapevine)
		g.loop = &counted{loop: g.loop}
		return g
	}
	type key struct {
		observer, peer int
		height         uint64
	}
	at := map[key]time.Duration{}
	w.observed = func(p *peer, list []arrival.Reported) {
		for _, a := range list {
			at[key{p.number, w.recorder.Number(-1, a.Peer), a.Height}] = w.elapsed()
		}
	}
	w.after(time.Second, handlerFunc(func(w *world) {
		for _, i := range observers {
			p := w.peers[i]
			core, names := p.driver.(*grapevine).core, map[uint64]wire.PeerID{}
			for _, q := range w.peers {
				names[message.ShortPeerID(q.id)] = q.id
			}
			core.SetMemberNames(names)
			core.Watch(w.time(), true)
			p.applyEffects(w)
		}
	}))
	o, err := w.run(t.Context(), nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, i := range observers {
		for _, a := range o.Arrivals {
			heard, ok := at[key{i, a.Peer, a.Height}]
			switch {
			case a.Peer == i:
			case !ok:
				got.missing++
			default:
				got.known = append(got.known, heard-a.At)
			}
		}
	}
	for _, p := range w.peers {
		sent := p.driver.(*grapevine).loop.(*counted).sent
		got.cost += sent
		got.busiest = max(got.busiest, sent)
	}
	slices.Sort(got.known)
	return w, got
}

// within returns which share of the arrivals an observer knew so soon.
func (w watched) within(d time.Duration) float64 {
	i, _ := slices.BinarySearch(w.known, d)
	return float64(i) / float64(len(w.known)+w.missing)
}

// blocksEvery is what an orderer makes under load, in small.
func blocksEvery(peers int) scenario.Scenario {
	s := scenario.Defaults()
	s.Peers, s.Load.Blocks, s.Load.First, s.Load.Every = peers, 10, scenario.Duration(5*time.Second), scenario.Duration(300*time.Millisecond)
	s.Load.BlockSizes = []scenario.Bytes{10 << 10}
	return s
}

// Pages at all peers show how blocks come to all, within half a second.
func TestAllObserveAll(t *testing.T) {
	everybody := make([]int, 20)
	for i := range everybody {
		everybody[i] = i
	}
	w, got := observeIn(t, blocksEvery(len(everybody)), everybody...)
	if share := got.within(500 * time.Millisecond); share < 1 {
		t.Errorf("%.1f %% of the arrivals are known within half a second, want all; %d never are", 100*share, got.missing)
	}
	w.wantNoCharges(t)
}

// A page at any peer shows how blocks come to all, though not all are its neighbours.
func TestLargeObserversHearOfAll(t *testing.T) {
	w, got := observeIn(t, blocksEvery(*observedSize), 7)
	t.Logf("%d arrivals, %d missing; half after %v, 99 %% after %v, all after %v; %d bytes for it, the busiest %d", len(got.known)+got.missing, got.missing,
		got.known[len(got.known)/2], got.known[len(got.known)*99/100], got.known[len(got.known)-1], got.cost, got.busiest)
	if share := got.within(2 * time.Second); share < 0.99 {
		t.Errorf("%.1f %% of the arrivals are known within 2 s, want 99", 100*share)
	}
	if each := got.cost / len(w.peers); *observedSize == 200 && each > 1200 {
		t.Errorf("a peer sends %d bytes for an observer, want 1200 at most", each)
	}
	w.wantNoCharges(t)
}

func (w *world) wantNoCharges(t *testing.T) {
	t.Helper()
	for _, p := range w.peers {
		for _, q := range w.peers {
			if p.scores.Has(q.id) {
				t.Errorf("peer %d charged peer %d: all are honest", p.number, q.number)
			}
		}
	}
}
