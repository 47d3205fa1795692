package events

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"grapevine/block"
	"grapevine/internal/p2p/upkeep"
	"grapevine/p2p/membership"
	"grapevine/p2p/wire"
	"grapevine/testnet/scenario"
)

// liveMembership is the topology that the membership cores build: each peer starts with a few
// bootstrap peers and discovers the others. All cores share the records, which never change. All
// signatures count as valid.
type liveMembership struct {
	byKey map[block.PublicKey]*peer
	state []*dialler // by the peer's number

	instant bool // dials succeed at once
}

// dialler keeps a peer's connections, as package p2p does for a node.
type dialler struct {
	incarnation uint64
	starts      int                             // number of the peer's starts; a dial from before the last start has no effect
	targets     map[int]*dialTarget             // peers that membership wants connections to, by number
	phantoms    map[block.PublicKey]*dialTarget // the same for invented members, which do not exist
	slander     slander
}

// dialTarget is a peer to which a dialler keeps a connection.
type dialTarget struct {
	dialling bool
	backoff  upkeep.Backoff // since the last connection
}

// isRenewed reports whether a repeated Connect ends the wait for the next dial. Not while the network opens: a node's dial of a peer that
// is just starting would still be under way, whereas here it has failed at once.
func (t *dialTarget) isRenewed(w *world) bool { return t.backoff.Failures > 0 && !w.opening }

// connectTimeout is the maximum time in which the initial peers must form a full mesh.
const connectTimeout = 5 * time.Minute

// searchTime is how long the peers of a restricted network have, once connected, to learn whom they cannot reach. The packet
// world waits as long.
const searchTime = 11 * time.Second

// bootstraps is how many bootstrap peers each peer has.
const bootstraps = 3

func newLiveMembership(w *world) *liveMembership {
	l := &liveMembership{byKey: make(map[block.PublicKey]*peer, len(w.peers))}
	for i, p := range w.peers {
		p.key = block.PublicKey(sha256.Sum256(fmt.Appendf(nil, "peer %d", i)))
		l.byKey[p.key] = p
		l.state = append(l.state, &dialler{})
	}
	return l
}

// addrOf returns the address of a peer. Eight peers share an address group.
func addrOf(i int) string {
	return fmt.Sprintf("/ip4/%d.%d.0.%d/udp/7400/quic-v1", 11+i/8/256, i/8%256, i%8+1)
}

// unsigned returns an empty signature: the simulation does not verify signatures.
func unsigned([]byte) block.Signature { return block.Signature{} }

func (l *liveMembership) peerStarted(w *world, p *peer) {
	d := l.state[p.number]
	d.incarnation++
	d.starts++
	d.targets, d.phantoms, d.slander = make(map[int]*dialTarget), make(map[block.PublicKey]*dialTarget), slander{}
	cfg := membership.Config{
		Self: p.key, Sign: unsigned, Incarnation: d.incarnation, Info: p.info(w),
		MaxMembers: max(16<<10, 2*len(w.peers)),
		KeepFirst:  w.plan.Settings.KeepFirst, KeepNear: w.plan.Settings.KeepNear,
		Active: w.plan.Settings.Neighbours, FullMeshMax: 2 * w.plan.Settings.Neighbours, Drain: true, ReportStates: true,
		Permissioned: w.plan.IsRestricted(),
	}
	for _, orderer := range w.peers[:w.plan.Orderers] {
		cfg.Orderers = append(cfg.Orderers, orderer.key)
	}
	for i := range min(bootstraps, cmp.Or(w.plan.Accepting, len(w.peers))) {
		cfg.Bootstrap = append(cfg.Bootstrap, membership.Contact{Key: w.peers[i].key, Addrs: []string{addrOf(i)}})
	}
	var seed [32]byte
	binary.BigEndian.PutUint64(seed[:], w.seedOf(p))
	p.member = membership.New(w.time(), cfg, seed)
}

// info returns the content of the peer's membership record.
func (p *peer) info(w *world) membership.Info {
	return membership.Info{Addrs: []string{addrOf(p.number)}, Orderer: p.number < w.plan.Orderers, Software: "grapevine", Base: 1, Height: p.tip.Height, Tip: p.tip.ID}
}

// open starts the peers within a second, and waits until they have discovered each other. In a
// network too large for a full mesh the peers know each other from the beginning (restore):
// discovery would take N² connections and is not what a scenario measures.
func (l *liveMembership) open(ctx context.Context, w *world) error {
	initial := slices.DeleteFunc(slices.Clone(w.peers), func(p *peer) bool { return p.joins != 0 })
	start := l.discover
	if len(initial) > fullMeshMax(w.plan.Settings) {
		start = l.restore
	}
	if err := start(ctx, w, initial); err != nil || !w.plan.IsRestricted() {
		return err
	}

	isAlone := func(p *peer) bool { return len(p.flows) == 0 && len(initial) > 1 }
	if err := w.awaitAll(ctx, initial, isAlone); err != nil {
		return err
	}
	w.play(w.now + int64(searchTime))
	return nil
}

// discover starts the peers, and waits until each knows all others and has all connections that are possible.
func (l *liveMembership) discover(ctx context.Context, w *world, initial []*peer) error {
	for _, p := range initial {
		w.after(time.Duration(w.rng.Int64N(int64(time.Second))), handlerFunc(func(w *world) { p.begin(w) }))
	}
	return w.awaitAll(ctx, initial, func(p *peer) bool {
		isMissing := func(q *peer) bool { return w.plan.CanConnect(p.number, q.number) && p.flow(q.number) == nil }
		return !p.alive || p.member.Size() < len(initial) || slices.ContainsFunc(initial, isMissing)
	})
}

// awaitAll plays until none of the initial peers is searching any more.
func (w *world) awaitAll(ctx context.Context, initial []*peer, isSearching func(*peer) bool) error {
	for limit := w.now + int64(connectTimeout); slices.ContainsFunc(initial, isSearching); {
		switch {
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case w.now >= limit:
			return fmt.Errorf("%d peers have not found each other within %v", len(initial), connectTimeout)
		}
		w.play(w.now + int64(time.Second))
	}
	return nil
}

// restore starts peers that know all others' records. One after the other, each peer draws its
// neighbours and connects to them at once.
func (l *liveMembership) restore(ctx context.Context, w *world, initial []*peer) error {
	records := make([]*membership.Record, len(initial))
	for i, p := range initial {
		p.begin(w)
		records[i] = p.member.Own()
	}
	for _, p := range initial {
		p.member.Restore(w.time(), records)
	}
	l.instant = true
	for _, p := range initial {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		p.member.Tick(w.time())
		p.applyEffects(w)
	}
	l.instant = false
	return nil
}

func (l *liveMembership) connectionLost(w *world, a, b *peer) {
	for _, pair := range [][2]*peer{{a, b}, {b, a}} {
		me, other := pair[0], pair[1]
		if t := l.state[me.number].targets[other.number]; me.alive && t != nil {
			l.dial(w, me, other, t.backoff.Failed(w.time(), w.rng))
		}
	}
}

// dial dials peer b from peer a after a wait, and dials again after a failure as long as b is one of
// a's targets.
func (l *liveMembership) dial(w *world, a, b *peer, wait time.Duration) {
	d := l.state[a.number]
	t := d.targets[b.number]
	if t.dialling || a.flow(b.number) != nil {
		return
	}
	if l.instant && w.plan.Accepts(b.number) && w.passes(a, b) {
		w.connect(a, b)
		return
	}
	t.dialling = true
	starts := d.starts
	w.after(wait+handshakeTrips*w.plan.Latency(a.number, b.number), handlerFunc(func(w *world) {
		if d.starts != starts || d.targets[b.number] != t {
			return
		}
		t.dialling = false
		switch {
		case !a.alive || a.flow(b.number) != nil:
		case w.plan.Accepts(b.number) && w.admits(a, b):
			t.backoff = upkeep.Backoff{}
			w.connect(a, b)
		default:
			a.member.DialFailed(w.time(), b.key)
			if d.targets[b.number] == t {
				l.dial(w, a, b, t.backoff.Failed(w.time(), w.rng))
			}
			a.applyEffects(w)
		}
	}))
}

// dialPhantom dials an invented member repeatedly. Each dial fails after upkeep.DialTimeout.
func (l *liveMembership) dialPhantom(w *world, p *peer, k block.PublicKey) {
	d := l.state[p.number]
	if d.phantoms[k] != nil {
		return
	}
	t := &dialTarget{}
	d.phantoms[k] = t
	var dial func(w *world)
	dial = func(w *world) {
		if p.alive && d.phantoms[k] == t {
			p.member.DialFailed(w.time(), k)
			p.applyEffects(w)
			w.after(upkeep.DialTimeout, handlerFunc(dial))
		}
	}
	w.after(upkeep.DialTimeout, handlerFunc(dial))
}

func (l *liveMembership) deadline(p *peer) time.Time {
	if p.member == nil {
		return time.Time{}
	}
	return p.member.Deadline()
}

func (l *liveMembership) tick(w *world, p *peer) {
	now := w.time()
	if !now.Before(p.nextRecord) {
		p.nextRecord = now.Add(upkeep.DescribeEvery)
		p.member.Update(now, p.info(w))
		for _, m := range p.member.Neighbours() {
			p.driver.heightReported(now, l.byKey[m.Owner], m.Height)
		}

		// Peers that are still forming an unrestricted network would only report what they withdraw before the run.
		if g, ok := p.driver.(*grapevine); ok && (!w.opening || w.plan.IsRestricted()) {
			g.setKnownMembers(p.member.Known())
		}
	}
	deaths := p.member.Stats().Deaths
	p.member.Tick(now)
	if p.member.Stats().Deaths > deaths {
		w.reportFalseDeaths(p)
	}
	l.state[p.number].slander.act(w, l, p)
	p.driver.setMembers(p.member.Size())
}

// applyEffects carries out the effects of a peer's membership core.
func (l *liveMembership) applyEffects(w *world, p *peer) bool {
	if p.member == nil {
		return false
	}
	list := p.member.Effects()
	d := l.state[p.number]
	for _, x := range list {
		switch x := x.(type) {
		case membership.Send:
			l.send(w, p, l.byKey[x.To], x.Message)
		case membership.Connect:
			if q := l.byKey[x.Key]; q == nil {
				l.dialPhantom(w, p, x.Key)
			} else if t := d.targets[q.number]; t == nil || t.isRenewed(w) {
				d.targets[q.number] = &dialTarget{}
				l.dial(w, p, q, 0)
			}
		case membership.Drain:
			q := l.byKey[x.Key]
			if g, ok := p.driver.(*grapevine); ok && p.flow(q.number) != nil && p.flow(q.number).dialled {
				g.peerLeaving(w.time(), q)
			}
		case membership.Release:
			q := l.byKey[x.Key]
			if q == nil {
				delete(d.phantoms, x.Key)
				break
			}
			delete(d.targets, q.number)
			if f := p.flow(q.number); f != nil && f.dialled {
				w.disconnect(p, q)
			}
		case membership.StateChanged:
			if q := l.byKey[x.Key]; q != nil {
				p.setDead(q, x.State == membership.Dead)
			}
		case membership.Persist:
			d.incarnation = x.Incarnation
		case membership.EventReceived, membership.Equivocation, membership.Joined, membership.TagsChanged: // ignored
		}
	}
	return len(list) > 0
}

func (l *liveMembership) send(w *world, p, to *peer, m membership.Message) {
	size := wire.FramedSize(wire.MembershipSize(membership.Size(m)))
	p.send(w, to, wire.Control, int64(size), membershipMessage{m})
}

// membershipMessage is a message between membership cores in flight.
type membershipMessage struct{ membership.Message }

func (m membershipMessage) deliver(w *world, from, to *peer) {
	if to.member == nil {
		return
	}
	to.member.Receive(w.time(), from.key, m.Message)
	if c, ok := m.Message.(*membership.Check); ok && to.behaviour == scenario.Slander {
		if s := &w.topology.(*liveMembership).state[to.number].slander; s.beats == nil && len(c.Beats.List) > 0 {
			s.beats = c
		}
	}
}

// slander is the state of a peer that lies about the membership. The peer runs the honest protocol. In
// addition it sends false membership messages to all neighbours each second.
type slander struct {
	next   time.Time
	rounds uint64               // so far
	old    []*membership.Record // the other members' records at the first round; every round sends them again
	beats  *membership.Check    // the first heartbeats received from another peer; every later round sends them again
}

const (
	slanderEvery = time.Second
	inventions   = 20      // invented members per round
	falseHeight  = 1 << 40 // the height that the peer claims to half of its neighbours; the others get 1 more
	// futureIndex is higher than the index of any heartbeat in a run. An accusation with it claims that the
	// peer has received the member's latest heartbeat, and none since.
	futureIndex = 1000
)

// act sends one round of lies: accusations of all members, outdated records, records of invented
// members, different records of its own to different neighbours, and outdated heartbeats.
func (s *slander) act(w *world, l *liveMembership, p *peer) {
	now := w.time()
	if p.behaviour != scenario.Slander || now.Before(s.next) {
		return
	}
	s.next = now.Add(slanderEvery)
	s.rounds++
	members := p.member.Members()
	accuse := &membership.Liveness{Suspect: true}
	for i := range members {
		m := &members[i].Record
		if m.Owner == p.key {
			continue
		}
		if s.rounds == 1 {
			s.old = append(s.old, m)
		}
		accuse.Silent = append(accuse.Silent, membership.Mark{Owner: binary.BigEndian.Uint64(m.Owner[:]), Chain: binary.BigEndian.Uint16(m.Anchor[:]), Index: futureIndex})
	}
	lies := s.old
	for i := range uint64(inventions) {
		k := block.PublicKey(sha256.Sum256(fmt.Appendf(nil, "nobody %d", uint64(p.number)<<32+s.rounds*inventions+i)))
		lies = append(lies[:len(lies):len(lies)], &membership.Record{Owner: k, Version: 1, Info: membership.Info{Addrs: []string{addrOf(int(i))}}})
	}
	own := p.member.Own()
	for _, f := range p.flows {
		other := membership.Record{Owner: own.Owner, Incarnation: own.Incarnation, Version: own.Version + 1, Anchor: own.Anchor, Info: own.Info}
		other.Height = falseHeight + uint64(f.to.number%2)
		l.send(w, p, f.to, accuse)
		l.send(w, p, f.to, &membership.Delta{Records: append(lies[:len(lies):len(lies)], &other)})
		if s.beats != nil {
			l.send(w, p, f.to, s.beats)
		}
	}
}
