package membership

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"hash"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/internal/test/testkit"
	"grapevine/p2p/wire"
)

var start = time.Unix(1_700_000_000, 0)

// sim runs many cores on an event queue, with links that have latency and can be cut.
type sim struct {
	t        testing.TB
	rng      *rand.Rand
	now      time.Time
	queue    testkit.Queue
	nodes    []*simNode
	byKey    map[block.PublicKey]int
	links    map[[2]int]int      // by pair of nodes, the lower number first: the node that has dialled
	made     int                 // number of connections since the start
	cut      func(a, b int) bool // reports whether messages and dials between two nodes fail
	loss     float64             // fraction of lost packets, which delay their messages
	trace    hash.Hash           // hash of all messages; nil: none
	sent     int
	bytes    int // of all messages
	tagBytes int // of the messages about tags
	tune     func(*Config)
	// address returns the address that others see a node at.
	address func(i int) string
}

type simNode struct {
	core    *Core
	alive   bool
	inc     uint64
	wants   map[int]int // nodes to connect to, with the number of failed dials
	life    int         // number of starts; events of earlier starts are ignored
	until   time.Time   // end of the current stall
	heard   []EventReceived
	exposed []block.PublicKey
	isOld   bool                      // the node does not know the message Tags
	told    map[block.PublicKey][]Tag // what TagsChanged has reported since the last start
}

// simKey returns the key of a node. The simulator needs one for each message, so the usual ones are computed only once.
func simKey(i int) block.PublicKey {
	if i >= 0 && i < len(usualKeys) {
		return usualKeys[i]
	}
	return hashedKey(i)
}

var usualKeys = func() (keys [256]block.PublicKey) {
	for i := range keys {
		keys[i] = hashedKey(i)
	}
	return keys
}()

func hashedKey(i int) block.PublicKey { return sha256.Sum256(fmt.Append(nil, "node", i)) }

// addrOf returns addresses in groups of eight nodes.
func addrOf(i int) string { return fmt.Sprintf("/ip4/10.%d.0.%d/udp/7400/quic-v1", i/8, i%8+1) }

func noSign([]byte) block.Signature { return block.Signature{} }

// newSim starts n nodes with the first one as bootstrap peer.
func newSim(t testing.TB, seed uint64, n int, tune func(*Config)) *sim {
	s := &sim{
		t: t, rng: rand.New(rand.NewPCG(seed, 9)), now: start, tune: tune,
		byKey: make(map[block.PublicKey]int), links: make(map[[2]int]int),
		cut: func(int, int) bool { return false }, address: addrOf,
	}
	for i := range n {
		s.nodes = append(s.nodes, &simNode{})
		s.byKey[simKey(i)] = i
	}
	for i := range n {
		s.after(time.Duration(s.rng.Int64N(int64(time.Second))), func() { s.boot(i) })
	}
	return s
}

// join starts another node.
func (s *sim) join() {
	i := len(s.nodes)
	s.nodes = append(s.nodes, &simNode{})
	s.byKey[simKey(i)] = i
	s.boot(i)
}

// boot starts a node, or restarts it with the next incarnation.
func (s *sim) boot(i int) {
	n := s.nodes[i]
	s.unlinkAll(func(a, b int) bool { return a == i || b == i }) // connections of its last run
	n.alive, n.inc, n.wants = true, n.inc+1, make(map[int]int)
	n.life++
	n.told = make(map[block.PublicKey][]Tag)
	cfg := Config{
		Self: simKey(i), Sign: noSign, SignTags: noSign, Incarnation: n.inc,
		Info:      Info{Addrs: []string{addrOf(i)}, Software: "sim"},
		Bootstrap: []Contact{{simKey(0), []string{addrOf(0)}}},
	}
	if s.tune != nil {
		s.tune(&cfg)
	}
	var seed [32]byte
	binary.BigEndian.PutUint64(seed[:], s.rng.Uint64())
	n.core = New(s.now, cfg, seed)
	s.settle(i)
	s.tickLater(i, n.life)
}

func (s *sim) tickLater(i, life int) {
	n := s.nodes[i]
	d := n.core.Deadline()
	if d.IsZero() {
		return
	}
	s.awake(i, max(0, d.Sub(s.now)), func() {
		if n.alive && n.life == life {
			n.core.Tick(s.now)
			s.settle(i)
			s.tickLater(i, life)
		}
	})
}

func (s *sim) after(d time.Duration, do func()) { s.queue.Add(s.now.Add(d), do) }

// awake calls a function after a while, or when a node no longer stalls.
func (s *sim) awake(i int, d time.Duration, do func()) {
	s.after(d, func() {
		if wait := s.nodes[i].until.Sub(s.now); wait > 0 {
			s.awake(i, wait, do)
		} else {
			do()
		}
	})
}

// stall stops a node for a while, like a suspended process.
func (s *sim) stall(i int, d time.Duration) { s.nodes[i].until = s.now.Add(d) }

// run advances the time.
func (s *sim) run(d time.Duration) { s.queue.Run(&s.now, d) }

// settle carries out a core's effects.
func (s *sim) settle(i int) {
	n := s.nodes[i]
	for _, e := range n.core.Effects() {
		switch e := e.(type) {
		case Send:
			s.deliver(i, s.byKey[e.To], e.Message)
		case Connect:
			j, there := s.byKey[e.Key]
			if !there {
				s.dialNobody(i, e.Key, n.life)
				break
			}
			if _, ok := n.wants[j]; !ok {
				n.wants[j] = 0
				s.dial(i, j, n.life)
			}
		case Release:
			j, there := s.byKey[e.Key]
			if !there {
				break
			}
			delete(n.wants, j)
			if by, ok := s.links[pair(i, j)]; ok && by == i {
				s.unlink(i, j)
			}
		case Persist:
			n.inc = e.Incarnation
		case Equivocation:
			n.exposed = append(n.exposed, e.Key)
		case EventReceived:
			n.heard = append(n.heard, e)
		case TagsChanged:
			n.told[e.Key] = e.Tags
		}
	}
}

func pair(i, j int) [2]int { return [2]int{min(i, j), max(i, j)} }

func (s *sim) latency() time.Duration {
	return 20*time.Millisecond + time.Duration(s.rng.Int64N(int64(30*time.Millisecond)))
}

// encodeOne is the number of Checks and Tags of which one is encoded and decoded: they are most of the messages, and all alike.
const encodeOne = 16

// deliver encodes and decodes a message, like the driver.
func (s *sim) deliver(i, j int, m Message) {
	size := Size(m)
	s.bytes += size
	if size > wire.MaxControl-16 {
		s.t.Fatalf("message of %d bytes", size)
	}
	_, isCheck := m.(*Check)
	_, isTags := m.(*Tags)
	if isTags {
		s.tagBytes += size
		if s.nodes[j].isOld {
			s.t.Fatalf("node %d sends tags to node %d, which would penalize it", i, j)
		}
	}
	got := m
	if !isCheck && !isTags || s.sent%encodeOne == 0 || s.trace != nil {
		raw := Encode(m)
		var err error
		if got, err = Decode(raw); err != nil || len(raw) != size {
			s.t.Fatalf("decoding %T of %d bytes, where Size returned %d: %v", m, len(raw), size, err)
		}
		if s.trace != nil {
			fmt.Fprintln(s.trace, s.now.UnixNano(), i, j)
			s.trace.Write(raw)
		}
	}
	s.sent++
	life, wait := s.nodes[j].life, s.latency()
	for rto := 150 * time.Millisecond; s.rng.Float64() < s.loss; rto *= 2 { // retransmission timeout
		wait += rto
	}
	s.awake(j, wait, func() {
		_, linked := s.links[pair(i, j)]
		if linked && s.nodes[j].alive && s.nodes[j].life == life && !s.cut(i, j) {
			s.nodes[j].core.Receive(s.now, simKey(i), got)
			s.settle(j)
		}
	})
}

// dialNobody keeps dialling a peer that does not exist; each dial takes 5 s.
func (s *sim) dialNobody(i int, k block.PublicKey, life int) {
	s.after(5*time.Second, func() {
		if n := s.nodes[i]; n.alive && n.life == life && n.core.selection.wanted[k] {
			n.core.DialFailed(s.now, k)
			s.settle(i)
			s.dialNobody(i, k, life)
		}
	})
}

func (s *sim) dial(i, j, life int) {
	s.after(s.latency(), func() {
		n := s.nodes[i]
		tries, wanted := n.wants[j]
		_, linked := s.links[pair(i, j)]
		if !n.alive || n.life != life || !wanted || linked {
			return
		}
		if s.nodes[j].alive && !s.cut(i, j) {
			s.links[pair(i, j)] = i
			s.made++
			n.wants[j] = 0
			s.up(i, j)
			s.up(j, i)
			return
		}
		n.wants[j] = tries + 1
		s.after(min(time.Second<<min(tries, 5), 30*time.Second), func() { s.dial(i, j, life) })
		n.core.DialFailed(s.now, simKey(j))
		s.settle(i)
	})
}

func (s *sim) up(i, j int) {
	// The other side's core may have closed the connection when it was notified.
	if _, linked := s.links[pair(i, j)]; linked && s.nodes[i].alive {
		n := s.nodes[i]
		n.core.PeerUp(s.now, simKey(j), s.address(j))
		if !n.isOld && !s.nodes[j].isOld {
			n.core.EnableTags(s.now, simKey(j))
		}
		s.settle(i)
	}
}

// unlink closes a connection. A node that still wants it dials again.
func (s *sim) unlink(i, j int) {
	if _, ok := s.links[pair(i, j)]; !ok {
		return
	}
	delete(s.links, pair(i, j))
	for _, side := range [][2]int{{i, j}, {j, i}} {
		n := s.nodes[side[0]]
		if !n.alive {
			continue
		}
		n.core.PeerDown(s.now, simKey(side[1]))
		s.settle(side[0])
		if _, wanted := n.wants[side[1]]; wanted {
			s.after(time.Second, func() { s.dial(side[0], side[1], n.life) })
		}
	}
}

func (s *sim) unlinkAll(match func(a, b int) bool) {
	var gone [][2]int
	for p := range s.links {
		if match(p[0], p[1]) {
			gone = append(gone, p)
		}
	}
	slices.SortFunc(gone, func(a, b [2]int) int { return cmp.Or(a[0]-b[0], a[1]-b[1]) })
	for _, p := range gone {
		s.unlink(p[0], p[1])
	}
}

// kill crashes a node. Its connections time out.
func (s *sim) kill(i int) {
	n := s.nodes[i]
	n.alive = false
	life := n.life
	s.after(30*time.Second, func() {
		if n.life == life && !n.alive {
			s.unlinkAll(func(a, b int) bool { return a == i || b == i })
		}
	})
}

// restart kills and boots a node. Its old connections are closed.
func (s *sim) restart(i int) {
	s.nodes[i].alive = false
	s.boot(i)
}

// leave stops a node in an orderly way.
func (s *sim) leave(i int) {
	n := s.nodes[i]
	n.core.Leave(s.now)
	s.settle(i)
	s.after(100*time.Millisecond, func() {
		n.alive = false
		s.unlinkAll(func(a, b int) bool { return a == i || b == i })
	})
}

// partition cuts the network in two. Connections across time out.
func (s *sim) partition(side func(int) bool) {
	s.cut = func(a, b int) bool { return side(a) != side(b) }
	s.after(30*time.Second, func() { s.unlinkAll(s.cut) })
}

func (s *sim) heal() { s.cut = func(int, int) bool { return false } }

// states returns the states of all others at node i, by number.
func (s *sim) states(i int) map[int]State {
	out := make(map[int]State)
	for _, m := range s.nodes[i].core.Members() {
		out[s.byKey[m.Owner]] = m.State
	}
	return out
}

// agree returns nil if all live nodes take all live nodes for alive, and otherwise a difference.
func (s *sim) agree() error {
	for i, n := range s.nodes {
		if !n.alive {
			continue
		}
		states := s.states(i)
		for j, o := range s.nodes {
			st, known := states[j]
			if o.alive && (!known || st != Alive) {
				return fmt.Errorf("at %v node %d has %d as %v (known: %v)", s.now.Sub(start), i, j, st, known)
			}
			if !o.alive && known && st == Alive {
				return fmt.Errorf("at %v node %d has %d, which is down, as alive", s.now.Sub(start), i, j)
			}
		}
	}
	return nil
}

// within returns how long it takes until agree returns nil, or fails the test.
func (s *sim) within(limit time.Duration) time.Duration {
	s.t.Helper()
	began := s.now
	for s.agree() != nil {
		if s.now.Sub(began) >= limit {
			s.t.Fatalf("no agreement within %v: %v", limit, s.agree())
		}
		s.run(500 * time.Millisecond)
	}
	return s.now.Sub(began)
}
