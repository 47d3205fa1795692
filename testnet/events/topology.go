package events

import (
	"cmp"
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"grapevine/internal/p2p/upkeep"
	"grapevine/p2p/membership"
	"grapevine/p2p/wire"
	"grapevine/testnet/scenario"
)

const (
	// idleTimeout is QUIC's idle time-out as libp2p sets it: a connection closes when nothing
	// arrives for that long.
	idleTimeout = 30 * time.Second
	// handshakeTrips is the number of one-way latencies from a dial until both peers are neighbours:
	// QUIC's handshake, the Hello messages, and Begin.
	handshakeTrips = 6
)

// topology decides which peers are neighbours.
type topology interface {
	// peerStarted handles the start of a peer.
	peerStarted(w *world, p *peer)
	// open starts and connects the initial peers. It returns when they are connected, or
	// when ctx ends.
	open(ctx context.Context, w *world) error
	// connectionLost handles the end of a connection.
	connectionLost(w *world, a, b *peer)
	// deadline returns when tick is due at a peer; the zero time means never.
	deadline(p *peer) time.Time
	// tick does the topology's periodic work at a peer.
	tick(w *world, p *peer)
	// applyEffects carries out the peer's pending membership effects, and says whether there
	// were any.
	applyEffects(w *world, p *peer) bool
}

// connect makes two peers neighbours. Peer a has dialled.
func (w *world) connect(a, b *peer) {
	latency := w.latency(a, b)
	ab, ba := newFlow(a, b, latency), newFlow(b, a, latency)
	ab.dialled = true
	w.addFlow(a, ab)
	w.addFlow(b, ba)
	now := w.time()
	for _, f := range []*flow{ab, ba} {
		me, other := f.from, f.to
		me.driver.peerUp(now, other)
		if me.member != nil {
			me.member.PeerUp(now, other.key, addrOf(other.number))
			me.member.SetRoundTrip(other.key, 2*time.Duration(latency))
		}
	}
	a.applyEffects(w)
	b.applyEffects(w)
}

// disconnect closes the connection of two peers. It informs the cores of the peers that run.
func (w *world) disconnect(a, b *peer) {
	now := w.time()
	connected := false
	for _, pair := range [][2]*peer{{a, b}, {b, a}} {
		me, other := pair[0], pair[1]
		f := me.flow(other.number)
		if f == nil {
			continue
		}
		connected = true
		w.dropFlow(me, f)
		if me.alive {
			me.driver.peerDown(now, other)
			if me.member != nil {
				me.member.PeerDown(now, other.key)
			}
		}
	}
	if !connected {
		return
	}
	delete(w.deadLinks, pairOf(a, b))
	w.topology.connectionLost(w, a, b)
	a.applyEffects(w)
	b.applyEffects(w)
}

// pairOf returns the numbers of two peers, the lower one first.
func pairOf(a, b *peer) [2]int { return [2]int{min(a.number, b.number), max(a.number, b.number)} }

// checkLinks updates deadLinks after an event, and starts the idle time-out of each connection that
// has just become dead.
func (w *world) checkLinks() {
	for _, a := range w.peers {
		for _, f := range a.flows {
			k := pairOf(a, f.to)
			diedAt, wasDead := w.deadLinks[k]
			switch passes := w.passes(a, f.to); {
			case passes && wasDead:
				delete(w.deadLinks, k)
				w.setStaticVerdict(k, false)
				outage := time.Duration(w.now - diedAt)
				w.recoverFromOutage(f, outage)
				w.recoverFromOutage(f.to.flow(a.number), outage)
			case !passes && !wasDead:
				w.deadLinks[k] = w.now
				w.after(idleTimeout, handlerFunc(func(w *world) { w.expire(k) }))
				w.awaitStaticVerdict(k)
			}
		}
	}
}

// expire closes a connection if it has been dead for the whole idle time-out.
func (w *world) expire(k [2]int) {
	if since, dead := w.deadLinks[k]; dead && w.now-since >= int64(idleTimeout) {
		w.disconnect(w.peers[k[0]], w.peers[k[1]])
	}
}

// closeOldConnections closes the connections from before a peer's restart. In reality QUIC's stateless reset
// closes each of them when the other side next sends a packet.
func (w *world) closeOldConnections(p *peer) {
	for len(p.flows) > 0 {
		w.disconnect(p, p.flows[0].to)
	}
}

// addFlow inserts a flow into the peer's sorted lists.
func (w *world) addFlow(p *peer, f *flow) {
	p.countLinked(w.now)
	i, _ := slices.BinarySearch(p.neighbours, int32(f.to.number))
	p.flows = slices.Insert(p.flows, i, f)
	p.neighbours = slices.Insert(p.neighbours, i, int32(f.to.number))
}

// dropFlow closes a flow and removes it from the peer's lists.
func (w *world) dropFlow(p *peer, f *flow) {
	p.countLinked(w.now)
	f.dead = true
	if i := slices.Index(p.flows, f); i >= 0 {
		p.flows = slices.Delete(p.flows, i, i+1)
		p.neighbours = slices.Delete(p.neighbours, i, i+1)
	}
}

// fullMeshMax returns the largest number of peers that form a full mesh.
func fullMeshMax(s scenario.Settings) int {
	return cmp.Or(2*s.Neighbours, membership.DefaultFullMeshMax)
}

// staticTopology is a random topology that is fixed before the run. It is like that of membership: small networks are
// a full mesh; in a larger one each peer draws others until it has DefaultActive neighbours, or as many as the
// scenario says.
// Lost connections are dialled again, as in a node.
type staticTopology struct {
	higher     [][]int         // by peer: the neighbours with higher numbers
	lower      [][]int         // by peer: the neighbours with lower numbers
	dialling   map[[2]int]bool // pairs that are being connected again
	lastStarts map[int]instant // when each peer starts for the last time; only peers that a fault starts
}

func newStaticTopology(w *world) *staticTopology {
	n := len(w.peers)
	s := &staticTopology{higher: make([][]int, n), lower: make([][]int, n), dialling: make(map[[2]int]bool), lastStarts: make(map[int]instant)}
	for _, ev := range w.plan.Events {
		if ev.Kind == scenario.Start {
			for _, i := range ev.Peers {
				s.lastStarts[i] = int64(ev.At)
			}
		}
	}
	if n > fullMeshMax(w.plan.Settings) {
		degree := cmp.Or(w.plan.Settings.Neighbours, membership.DefaultActive)
		for _, l := range scenario.DrawLinks(n, degree, rand.New(rand.NewPCG(w.plan.Seed, 0x67726170))) {
			s.link(l[0], l[1])
		}
		s.linkOrderers(w.plan.Orderers)
		return s
	}
	for i := range n {
		for j := i + 1; j < n; j++ {
			s.link(i, j)
		}
	}
	return s
}

// linkOrderers makes the first peers neighbours of each other, as all orderers are.
func (s *staticTopology) linkOrderers(orderers int) {
	for i := range orderers {
		for j := i + 1; j < orderers; j++ {
			if !slices.Contains(s.higher[i], j) {
				s.link(i, j)
			}
		}
	}
}

// link makes two peers neighbours in the drawn topology.
func (s *staticTopology) link(i, j int) {
	s.higher[min(i, j)] = append(s.higher[min(i, j)], max(i, j))
	s.lower[max(i, j)] = append(s.lower[max(i, j)], min(i, j))
}

func (s *staticTopology) open(_ context.Context, w *world) error {
	for _, p := range w.peers {
		if p.joins == 0 {
			p.begin(w)
		}
	}
	for i, list := range s.higher {
		for _, j := range list {
			a, b := w.peers[i], w.peers[j]
			switch {
			case !a.alive || !b.alive:
			case w.plan.CanConnect(i, j):
				w.connect(a, b)
			default: // the link may be mended later
				s.connect(w, a, b, 0, &upkeep.Backoff{})
			}
		}
	}
	return nil
}

func (s *staticTopology) peerStarted(w *world, p *peer) {
	p.recordHeight, p.nextRecord = p.tip.Height, w.time().Add(time.Duration(w.rng.Int64N(int64(upkeep.DescribeEvery))))
	if w.opening {
		return
	}
	for _, list := range [][]int{s.lower[p.number], s.higher[p.number]} {
		for _, j := range list {
			s.connect(w, p, w.peers[j], 0, &upkeep.Backoff{})
		}
	}
}

func (s *staticTopology) connectionLost(w *world, a, b *peer) {
	var backoff upkeep.Backoff
	s.connect(w, a, b, backoff.Failed(w.time(), w.rng), &backoff)
}

// connect dials until two peers are connected, unless one of them never runs again, or both are behind firewalls.
func (s *staticTopology) connect(w *world, a, b *peer, wait time.Duration, backoff *upkeep.Backoff) {
	k := pairOf(a, b)
	canDial := w.plan.Accepts(a.number) || w.plan.Accepts(b.number)
	if !canDial || s.dialling[k] || s.goneForGood(w, a) || s.goneForGood(w, b) {
		return
	}
	s.dialling[k] = true
	s.dial(w, a, b, wait, backoff)
}

// dial dials after a wait, and repeats failed dials.
func (s *staticTopology) dial(w *world, a, b *peer, wait time.Duration, backoff *upkeep.Backoff) {
	k := pairOf(a, b)
	w.after(wait+handshakeTrips*w.plan.Latency(a.number, b.number), handlerFunc(func(w *world) {
		switch {
		case a.flow(b.number) != nil || s.goneForGood(w, a) || s.goneForGood(w, b):
			delete(s.dialling, k)
		case w.admits(a, b):
			delete(s.dialling, k)
			w.connect(a, b)
		default:
			s.dial(w, a, b, backoff.Failed(w.time(), w.rng), backoff)
		}
	}))
}

// goneForGood says whether a peer is down and will not start again.
func (s *staticTopology) goneForGood(w *world, p *peer) bool {
	last, starts := s.lastStarts[p.number]
	return !p.alive && (!starts || last < w.now-w.zero)
}

// deadline implements topology: when the peer next updates its record and reads its neighbours' records.
func (s *staticTopology) deadline(p *peer) time.Time { return p.nextRecord }

// tick replaces the exchange of membership records. A neighbour's height is up to upkeep.DescribeEvery old, as in a record.
func (s *staticTopology) tick(w *world, p *peer) {
	now := w.time()
	p.recordHeight, p.nextRecord = p.tip.Height, now.Add(upkeep.DescribeEvery)
	for _, f := range p.flows {
		isWritten := !f.to.nextRecord.After(p.nextRecord) // the neighbour may be ahead in time: see windows
		if f.to.recordHeight > p.tip.Height && isWritten && w.passes(p, f.to) {
			p.driver.heightReported(now, f.to, f.to.recordHeight)
		}
	}
}

func (*staticTopology) applyEffects(*world, *peer) bool { return false }

// latency returns the current one-way latency between two peers in nanoseconds, without queueing and jitter.
func (w *world) latency(a, b *peer) int64 {
	return int64(w.plan.Latency(a.number, b.number)) + max(a.extraDelay, b.extraDelay, int64(w.linkFault(a, b).Delay))
}

// updateLatencies updates the latencies of all flows after a fault has changed them.
func (w *world) updateLatencies() {
	for _, p := range w.peers {
		for _, f := range p.flows {
			latency := w.latency(f.from, f.to)
			if latency != f.latency && f.recent == nil {
				f.recent = &wire.MinRTT{}
				f.recent.Update(time.Unix(0, w.now), time.Duration(f.minRTT))
			}
			f.latency = latency
		}
	}
}

// pathTo returns the current path to a neighbour, or the zero value for any other peer.
func (p *peer) pathTo(w *world, other *peer) wire.Path {
	f := p.flow(other.number)
	if f == nil {
		return wire.Path{}
	}
	f.takeAcks(w)
	return f.path()
}

// path returns the measured properties of the path, as package p2p reports them. If the latency has never
// changed, the minimum round-trip time is that of the connection's whole life; else it is the recent one.
func (f *flow) path() wire.Path {
	delay, minRTT := f.latency, f.minRTT
	if f.recent != nil {
		minRTT = int64(f.recent.Min())
		delay = minRTT / 2
	}
	return wire.Path{
		Delay: time.Duration(delay), QueueDelay: time.Duration(max(f.lastRTT-minRTT, 0)),
		CongestionWindow: int(f.window), BytesSent: int(f.bytesResolved), BytesLost: int(f.bytesLost),
	}
}
