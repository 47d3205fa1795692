package emulation

import (
	"container/heap"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"time"

	"grapevine/internal/p2p/link"
)

// A datagram's header has the marker, with which no packet of QUIC begins, the datagram's number on its path, and the Unix time in
// nanoseconds at which it leaves the uplink. It does not count towards the links' rates.
const (
	marker      = "\x00lnk"
	numberAt    = len(marker)
	timeAt      = numberAt + 8
	headerBytes = timeAt + 8
)

const (
	maxHeld   = 1 << 16               // packets on their way to one peer, about 100 MB
	tolerance = 10 * time.Millisecond // a packet that is delivered later than this counts as late
)

// Counts tells how well the machine keeps up with the links.
type Counts struct {
	Packets uint64 `json:"packets"` // that the link should have delivered
	Late    uint64 `json:"late"`    // those of them that the machine has delivered late, or dropped
}

// Add adds the counts of another peer.
func (c *Counts) Add(other Counts) {
	c.Packets += other.Packets
	c.Late += other.Late
}

// Warning returns a message if so many packets were late that measurements are distorted, and otherwise "".
func (c Counts) Warning() string {
	const minLate, maxPercent = 50, 5
	if c.Late < minLate || 100*c.Late <= maxPercent*c.Packets {
		return ""
	}
	return fmt.Sprintf("this machine cannot keep up with the links: it dropped %d%% of the packets or delivered them over %v late: use fewer peers or less load",
		100*c.Late/c.Packets, tolerance)
}

// shaper decides what happens to one peer's packets. It does no I/O. Its own times count from start.
type shaper struct {
	self  int
	start time.Time
	table *Table
	rng   *rand.Rand

	up, down    link.Queue
	lastArrival time.Duration // at the downlink
	remotes     map[int]*remote
	held        packets
	received    uint64 // number of packets so far
	datagram    []byte // reused by send
	counts      Counts
}

// remote is the state of the paths to and from another peer.
type remote struct {
	sent, received uint64        // numbers of the last datagrams
	lastArrival    time.Duration // at the downlink
}

func newShaper(self int, now time.Time) *shaper {
	return &shaper{self: self, start: now, rng: rand.New(rand.NewPCG(uint64(now.UnixNano()), uint64(self))), remotes: map[int]*remote{}}
}

func (s *shaper) link() link.Link { return s.table.Peers[s.self].Link }

func (s *shaper) remote(peer int) *remote {
	if s.remotes[peer] == nil {
		s.remotes[peer] = new(remote)
	}
	return s.remotes[peer]
}

// setTable applies a table. A new rate begins with an empty queue, since one packet can occupy a narrow link for seconds.
func (s *shaper) setTable(t *Table) {
	next := t.Peers[s.self].Link
	if s.table != nil && next.Up != s.link().Up {
		s.up = link.Queue{}
	}
	if s.table != nil && next.Down != s.link().Down {
		s.down = link.Queue{}
	}
	s.table = t
}

// reached returns the number of the peer at an address, and whether packets pass between it and this peer.
func (s *shaper) reached(address netip.AddrPort) (peer int, ok bool) {
	peer = s.table.peerAt(address)
	return peer, peer >= 0 && !s.table.Path(peer, s.self).IsCut
}

// send returns the datagram for a packet, which is valid until the next call, or nil if the packet is dropped.
func (s *shaper) send(now time.Time, payload []byte, to netip.AddrPort) []byte {
	peer, ok := s.reached(to)
	if !ok {
		return nil
	}
	elapsed := now.Sub(s.start)
	crossed, fits := s.up.Add(elapsed, len(payload), s.link().Up, s.link().Queue)
	if !fits {
		return nil
	}

	r := s.remote(peer)
	r.sent++
	leaves := now.Add(crossed - elapsed)

	s.datagram = append(s.datagram[:0], marker...)
	s.datagram = binary.BigEndian.AppendUint64(s.datagram, r.sent)
	s.datagram = binary.BigEndian.AppendUint64(s.datagram, uint64(leaves.UnixNano()))
	s.datagram = append(s.datagram, payload...)
	return s.datagram
}

// receive holds the packet of a datagram until it arrives at the downlink.
func (s *shaper) receive(now time.Time, datagram []byte, from netip.AddrPort) {
	peer := s.table.peerAt(from)
	hasHeader := len(datagram) >= headerBytes && string(datagram[:numberAt]) == marker
	if peer < 0 || !hasHeader || len(s.held) >= maxHeld {
		return
	}
	number := binary.BigEndian.Uint64(datagram[numberAt:])
	leaves := time.Unix(0, int64(binary.BigEndian.Uint64(datagram[timeAt:])))

	r := s.remote(peer)
	if r.received > 0 && number > r.received { // otherwise one of the two peers has restarted
		dropped := number - r.received - 1
		s.counts.Add(Counts{Packets: dropped, Late: dropped})
	}
	r.received = number

	// The wall clock spans only the way from the sender, so that setting it affects few packets.
	arrival := now.Sub(s.start) + leaves.Sub(now) + s.table.Path(peer, s.self).Delay
	if jitter := s.table.Peers[s.self].Jitter; jitter > 0 {
		arrival += time.Duration(s.rng.Int64N(int64(jitter)))
		arrival = max(arrival, r.lastArrival) // as in the simulators, jitter does not reorder a path's packets
	}
	r.lastArrival = arrival

	s.received++
	heap.Push(&s.held, &packet{due: arrival, order: s.received, from: from, payload: slices.Clone(datagram[headerBytes:])})
}

// deliver returns the next packet that has crossed the downlink, or nil. A cut also drops the packets that were sent before it.
func (s *shaper) deliver(now time.Time) *packet {
	elapsed := now.Sub(s.start)
	for len(s.held) > 0 && s.held[0].due <= elapsed {
		p := heap.Pop(&s.held).(*packet)
		peer, ok := s.reached(p.from)
		if !ok {
			continue
		}
		if !p.isQueued {
			s.enqueue(p)
			continue
		}
		if s.rng.Float64() < s.table.Path(peer, s.self).Loss {
			continue
		}

		s.counts.Packets++
		if elapsed-p.due > tolerance {
			s.counts.Late++
		}
		return p
	}
	return nil
}

// enqueue holds a packet until it has crossed the downlink, unless the queue is full.
func (s *shaper) enqueue(p *packet) {
	s.lastArrival = max(s.lastArrival, p.due) // a packet that was read late must not find the queue longer for that
	p.due, p.isQueued = s.down.Add(s.lastArrival, len(p.payload), s.link().Down, s.link().Queue)
	if p.isQueued {
		heap.Push(&s.held, p)
	}
}

// nextDue returns when deliver has to be called, or false if no packet is held.
func (s *shaper) nextDue() (time.Time, bool) {
	if len(s.held) == 0 {
		return time.Time{}, false
	}
	return s.start.Add(s.held[0].due), true
}

// packet is a packet on its way to this peer.
type packet struct {
	due      time.Duration // when it arrives at the downlink; if isQueued, when it has crossed it
	order    uint64        // among packets that are due at once
	isQueued bool
	from     netip.AddrPort
	payload  []byte
}

// packets implements heap.Interface.
type packets []*packet

func (h packets) Len() int      { return len(h) }
func (h packets) Swap(i, j int) { h[i], h[j] = h[j], h[i] }
func (h *packets) Push(p any)   { *h = append(*h, p.(*packet)) }

func (h packets) Less(i, j int) bool {
	if h[i].due == h[j].due {
		return h[i].order < h[j].order
	}
	return h[i].due < h[j].due
}

func (h *packets) Pop() any {
	last := len(*h) - 1
	p := (*h)[last]
	*h = slices.Delete(*h, last, last+1)
	return p
}
