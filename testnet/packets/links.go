package packets

import (
	"log/slog"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/marcopolo/simnet"

	"grapevine/testnet/outcome"
	"grapevine/testnet/scenario"
)

// network connects the peers: it is simnet, with a port for every peer.
type network struct {
	plan     *scenario.Plan
	sim      *simnet.Simnet
	ports    []*port
	jitter   *jitter
	dropTail *dropTail // replaces the links of sim; nil: the scenario has no link.queue

	firewalls firewalls
	linksAt   atomic.Int64 // the time of the plan's last event for a single link

	opening sync.Mutex // held while an endpoint is added, since simnet does not lock its list of links
}

func newNetwork(plan *scenario.Plan) *network {
	n := &network{plan: plan, jitter: newJitter(plan)}
	n.sim = &simnet.Simnet{LatencyFunc: n.latency, Logger: slog.New(slog.DiscardHandler)}
	for i := range plan.Peers {
		n.ports = append(n.ports, &port{
			network: n, peer: i, ip: simnet.IntToPublicIPv4(i),
			in:  losses{rng: plan.Random("losses in", uint64(i))},
			out: losses{rng: plan.Random("losses out", uint64(i))},
		})
	}
	if plan.Link.Queue > 0 {
		n.dropTail = newDropTail(n)
	}
	n.sim.Start()
	return n
}

// latency returns a packet's delay between two links. Simnet calls it from one goroutine.
func (n *network) latency(p *simnet.Packet) time.Duration {
	from, to := n.peerAt(p.From), n.peerAt(p.To)
	if from < 0 || to < 0 {
		return 0 // no peer has this address
	}
	return n.delay(time.Now(), from, to)
}

// delay returns the delay of a packet that leaves one peer's link for another's at a time. It is not safe for concurrent use.
func (n *network) delay(leaves time.Time, from, to int) time.Duration {
	extra := max(n.ports[from].extraDelay.Load(), n.ports[to].extraDelay.Load(), int64(n.linkFault(from, to).Delay))
	return n.jitter.delay(leaves, from, to, n.plan.Latency(from, to)+time.Duration(extra))
}

// linkFault returns what faults do to the link between two peers now.
func (n *network) linkFault(a, b int) scenario.LinkFault {
	return n.plan.LinkFault(a, b, time.Duration(n.linksAt.Load()))
}

// peerAt returns the number of the peer with an address, or -1 when there is none. It is the
// inverse of simnet.IntToPublicIPv4.
func (n *network) peerAt(a net.Addr) int {
	udp, ok := a.(*net.UDPAddr)
	if !ok {
		return -1
	}
	ip := udp.IP.To4()
	if ip == nil {
		return -1
	}
	i := int(ip[1])<<16 | int(ip[2])<<8 | int(ip[3])
	if i < 1 || i > len(n.ports) {
		return -1
	}
	return i - 1
}

// traffic returns the traffic counted at each peer's port.
func (n *network) traffic() []outcome.Traffic {
	out := make([]outcome.Traffic, len(n.ports))
	for i, p := range n.ports {
		out[i] = outcome.Traffic{Received: p.received.Load(), Sent: p.sent.Load(), InFlight: p.inFlight.Load()}
	}
	return out
}

// port is a peer's access to the network. It outlives the peer's sockets.
type port struct {
	network *network
	peer    int
	ip      net.IP
	in      losses
	out     losses

	partition  atomic.Int32 // 0, or the number of the partition that a fault put the peer into; packets pass only within a partition
	extraDelay atomic.Int64 // nanoseconds that a fault adds to the latency to and from the peer
	rate       atomic.Int64 // replaces the link's configured rate; zero: no replacement

	mu     sync.Mutex
	socket *socket // guarded by mu; the last opened

	received, sent atomic.Int64 // bytes of UDP payload
	inFlight       atomic.Int64 // bytes sent to the peer and not yet read, including bytes that simnet dropped
}

// losses decides at random which packets of one direction are lost.
type losses struct {
	mu   sync.Mutex
	rng  *rand.Rand // guarded by mu
	loss float64    // guarded by mu; the probability with which a fault loses packets
}

func (d *losses) set(loss float64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.loss = loss
}

// drops draws whether a packet is lost, either by the fault or at the link's own loss rate.
func (d *losses) drops(linkLoss float64) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return (d.loss > 0 && d.rng.Float64() < d.loss) || (linkLoss > 0 && d.rng.Float64() < linkLoss)
}

func (p *port) setLoss(loss float64) {
	p.in.set(loss)
	p.out.set(loss)
}

// currentLink returns the peer's link, with the rate that a fault has set.
func (p *port) currentLink() scenario.Link {
	l := p.network.plan.PeerPlans[p.peer].Link
	if rate := scenario.Rate(p.rate.Load()); rate > 0 {
		l.Up, l.Down = rate, rate
	}
	return l
}

// link returns the current settings of the peer's link for simnet.
func (p *port) link() simnet.NodeBiDiLinkSettings {
	l := p.currentLink()
	return simnet.NodeBiDiLinkSettings{
		Uplink:   simnet.LinkSettings{BitsPerSecond: int(l.Up)},
		Downlink: simnet.LinkSettings{BitsPerSecond: int(l.Down)},
	}
}

// listen opens the peer's socket.
func (p *port) listen(a *net.UDPAddr) (net.PacketConn, error) {
	p.network.opening.Lock()
	defer p.network.opening.Unlock()
	p.mu.Lock()
	defer p.mu.Unlock()
	s := &socket{port: p, addr: a}
	if links := p.network.dropTail; links != nil {
		links.attach(s)
	} else {
		s.conn.Store(p.network.sim.NewEndpoint(a, p.link()))
	}
	p.socket = s
	return s, nil
}

// setRate changes the link's rate; zero restores the configured rate. The rate of a simnet link
// is fixed, so setRate replaces the link. Packets in the queue towards the peer are lost; packets
// that the peer has sent arrive.
func (p *port) setRate(r scenario.Rate) {
	p.network.opening.Lock()
	defer p.network.opening.Unlock()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.rate.Store(int64(r))
	if p.network.dropTail != nil { // it reads the rate for each packet
		return
	}
	if s := p.socket; s != nil && !s.closed.Load() && !s.dead.Load() {
		old := s.conn.Swap(p.network.sim.NewEndpoint(s.addr, p.link()))
		_ = s.conn.Load().SetReadDeadline(s.readDeadline)
		_ = old.Close()
	}
}

// kill makes the current socket drop all later packets, in both directions.
func (p *port) kill() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.socket != nil {
		p.socket.dead.Store(true)
	}
}

// socket is a peer's packet connection: a simnet endpoint that also applies losses and partitions
// and counts traffic.
type socket struct {
	port         *port
	addr         *net.UDPAddr
	conn         atomic.Pointer[simnet.SimConn]
	outlet       *simnet.SimConn // see dropTail.attach
	readDeadline time.Time       // guarded by port.mu
	dead         atomic.Bool
	closed       atomic.Bool
}

// reaches says whether packets pass between the socket and the peer with an address.
func (s *socket) reaches(a net.Addr) bool {
	other := s.port.network.peerAt(a)
	if other < 0 || s.dead.Load() || s.port.network.linkFault(s.port.peer, other).Cut {
		return false
	}
	return s.port.partition.Load() == s.port.network.ports[other].partition.Load()
}

// WriteTo implements net.PacketConn. Lost packets count as sent; packets that a partition stops
// do not.
func (s *socket) WriteTo(b []byte, to net.Addr) (int, error) {
	if !s.reaches(to) {
		return len(b), nil
	}
	s.port.sent.Add(int64(len(b)))

	network, from := s.port.network, s.port.peer
	receiver := network.peerAt(to)
	if !network.passesFirewalls(from, receiver) || s.port.out.drops(network.linkFault(from, receiver).Loss) {
		return len(b), nil
	}

	network.ports[receiver].inFlight.Add(int64(len(b)))
	if network.dropTail != nil {
		network.dropTail.send(s, slices.Clone(b), to)
		return len(b), nil
	}
	for {
		conn := s.conn.Load()
		n, err := conn.WriteTo(b, to)
		if err == nil || conn == s.conn.Load() {
			return n, err
		}
		// setRate replaced the link meanwhile: try again
	}
}

// ReadFrom implements net.PacketConn. Packets are lost here, behind the peer's link, so a lost
// packet has used the link's bandwidth.
func (s *socket) ReadFrom(b []byte) (int, net.Addr, error) {
	for {
		conn := s.conn.Load()
		n, from, err := conn.ReadFrom(b)
		if err != nil {
			if conn != s.conn.Load() {
				continue // setRate replaced the link
			}
			return n, from, err
		}
		s.port.inFlight.Add(-int64(n))
		if s.reaches(from) && !s.port.in.drops(s.port.network.plan.PeerPlans[s.port.peer].Loss) {
			s.port.received.Add(int64(n))
			return n, from, nil
		}
	}
}

// Close implements net.PacketConn.
func (s *socket) Close() error {
	s.port.mu.Lock() // setRate may be replacing the link
	defer s.port.mu.Unlock()
	s.closed.Store(true)
	return s.conn.Load().Close()
}

// LocalAddr implements net.PacketConn.
func (s *socket) LocalAddr() net.Addr { return s.addr }

// SetDeadline implements net.PacketConn. It sets only the read deadline: a write never blocks.
func (s *socket) SetDeadline(t time.Time) error { return s.SetReadDeadline(t) }

// SetReadDeadline implements net.PacketConn.
func (s *socket) SetReadDeadline(t time.Time) error {
	s.port.mu.Lock()
	defer s.port.mu.Unlock()
	s.readDeadline = t
	return s.conn.Load().SetReadDeadline(t)
}

// SetWriteDeadline implements net.PacketConn.
func (s *socket) SetWriteDeadline(time.Time) error { return nil }

// SetReadBuffer does nothing. Without it quic-go would warn that it cannot set the buffer's size.
func (s *socket) SetReadBuffer(int) error { return nil }

// SetWriteBuffer does nothing: see SetReadBuffer.
func (s *socket) SetWriteBuffer(int) error { return nil }

// jitter adds a random delay to each packet. The delay is uniform between zero and the jitter of
// the receiver's link. Packets from one sender to one receiver stay in order, since QUIC would treat
// reordering as loss. So if the intervals between packets are shorter than the jitter, most packets
// have nearly the maximum delay.
type jitter struct {
	plan *scenario.Plan
	rng  *rand.Rand
	last [][]time.Time // by sender and receiver: when the last packet arrives; nil: no link has jitter
}

func newJitter(plan *scenario.Plan) *jitter {
	j := &jitter{plan: plan, rng: plan.Random("jitter", 0)}
	if slices.ContainsFunc(plan.PeerPlans, func(p scenario.PeerPlan) bool { return p.Jitter > 0 }) {
		j.last = make([][]time.Time, plan.Peers)
	}
	return j
}

// delay returns the latency of a packet with jitter; fixed is the latency without it.
func (j *jitter) delay(now time.Time, from, to int, fixed time.Duration) time.Duration {
	if j.last == nil {
		return fixed
	}
	if j.last[from] == nil {
		j.last[from] = make([]time.Time, j.plan.Peers)
	}
	arrival := now.Add(fixed)
	if most := int64(j.plan.PeerPlans[to].Jitter); most > 0 {
		arrival = arrival.Add(time.Duration(j.rng.Int64N(most)))
	}
	if last := j.last[from][to]; !arrival.After(last) {
		arrival = last.Add(time.Nanosecond) // timers of the same instant fire in any order
	}
	j.last[from][to] = arrival
	return arrival.Sub(now)
}
