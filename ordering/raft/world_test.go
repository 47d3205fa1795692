package raft

import (
	"encoding/binary"
	"math/rand/v2"
	"slices"
	"time"

	"grapevine/block"
	"grapevine/internal/test/testkit"
)

// world is a simulation of orderers in virtual time. The orderers are real cores; drivers, disks and links are simulated. A
// seed determines everything that happens.
type world struct {
	rng     *rand.Rand
	now     time.Time
	events  testkit.Queue
	counter uint64 // of events, and of blocks

	network block.ID
	sets    map[block.ID]*Set // by the ID of a block: the set of the next block
	closing float64           // share of blocks that end their set
	invalid map[block.ID]bool // blocks that honest orderers refuse
	renewed map[block.ID]int  // by the ID of a closing block: the orderer that it gives a new life
	peers   []*peer
	off     rule
	amnesia bool // each crash loses the vote and the entries of unsealed blocks, so that Raft is unsafe

	slowDisk     float64 // share of writes that take up to 300 ms
	lies         float64 // share of the thief's messages with wrong numbers
	crashInWrite float64 // share of writes during which the process, or all processes, end
	maxUnsealed  uint64

	links links
	check *checker

	// copies are old copies of the last orderer's home, which is restored from them, or lost. Nil: it is not.
	copies     []disk
	onlyLosses bool // the home is never restored from a copy

	// twin is a second process with the key of an orderer, and a disk of its own. Each other orderer talks to the one or to
	// the other: toTwin has its choice.
	twin   *peer
	toTwin []bool
}

// reach returns the process that gets the messages of a sender to an orderer.
func (w *world) reach(from *peer, index int) *peer {
	if w.twin != nil && w.twin.index == index && w.toTwin[from.index] {
		return w.twin
	}
	return w.peers[index]
}

// links are the properties of all links.
type links struct {
	side      []int // by orderer: orderers on different sides cannot talk
	loss      float64
	duplicate float64
	delay     time.Duration // the minimum; the maximum is three times as long
	slow      float64       // share of messages that take up to a second more
	raftOnly  bool          // signatures are lost
}

var simStart = time.Unix(1_800_000_000, 0)

func newWorld(seed uint64, n int) *world {
	w := &world{rng: rand.New(rand.NewPCG(seed, 1)), now: simStart, network: block.ID{1}, links: links{delay: 5 * time.Millisecond, side: make([]int, n)}}
	set := &Set{Threshold: DefaultThreshold(n), Start: block.Tip{ID: w.network}}
	w.invalid = map[block.ID]bool{}
	w.sets, w.renewed = map[block.ID]*Set{w.network: set}, map[block.ID]int{}
	w.check = newChecker(w)
	for i := range n {
		p := &peer{w: w, index: i, key: block.PublicKey{byte(i + 1)}}
		p.disk = disk{bodies: map[block.ID]*block.Header{}}
		w.peers = append(w.peers, p)
		set.Orderers = append(set.Orderers, p.key)
	}
	return w
}

// withLife returns the same set after a closing block, with a new life for an orderer.
func (s *Set) withLife(closing block.Tip, i int, life uint64) *Set {
	next := &Set{Orderers: s.Orderers, Threshold: s.Threshold, Start: closing, Lives: make([]uint64, len(s.Orderers))}
	copy(next.Lives, s.Lives)
	next.Lives[i] = life
	return next
}

// nextSet returns a random set of orderers, which begins after a closing block. Those who were not in the set before have told
// their lives.
func (w *world) nextSet(closing block.Tip, old *Set) *Set {
	n := min(len(w.peers), 3+w.rng.IntN(3))
	if w.check.thief >= 0 || w.copies != nil {
		n = max(n, 4) // a thief or an old copy can fork three
	}
	s := &Set{Threshold: DefaultThreshold(n), Start: closing}
	for _, i := range w.rng.Perm(len(w.peers))[:n] {
		p := w.peers[i]
		s.Orderers, s.Lives = append(s.Orderers, p.key), append(s.Lives, p.disk.state.Life)
		if before := old.index(p.key); before >= 0 {
			s.Lives[len(s.Lives)-1] = old.life(before)
		}
	}
	return s
}

func (w *world) after(d time.Duration, do func()) {
	w.counter++
	w.events.Add(w.now.Add(d), do)
}

// run plays what happens in the next d.
func (w *world) run(d time.Duration) { w.events.Run(&w.now, d) }

// step plays the next event.
func (w *world) step() { w.events.Step(&w.now) }

// runUntil runs until a condition holds, for d at most, and reports whether it holds.
func (w *world) runUntil(d time.Duration, holds func() bool) bool {
	for end := w.now.Add(d); w.now.Before(end); {
		if holds() {
			return true
		}
		w.run(20 * time.Millisecond)
	}
	return holds()
}

func (w *world) chance(p float64) bool { return p > 0 && w.rng.Float64() < p }

// between returns a random duration.
func (w *world) between(from, to time.Duration) time.Duration {
	return from + time.Duration(w.rng.Int64N(int64(to-from)+1))
}

// connected reports whether two processes are on the same side. Those of a thief are on every side.
func (w *world) connected(a, b *peer) bool {
	thief := w.check.thief
	return a.index == thief || b.index == thief || w.links.side[a.index] == w.links.side[b.index]
}

// deliver passes something from one orderer's process to the processes of another one, or loses it.
func (w *world) deliver(from, to *peer, do func(*peer)) {
	copies := 1
	if w.chance(w.links.duplicate) {
		copies = 2
	}
	for range copies {
		if !w.connected(from, to) || w.chance(w.links.loss) {
			continue
		}
		delay := w.between(w.links.delay, 3*w.links.delay)
		if w.chance(w.links.slow) {
			delay += w.between(0, time.Second)
		}
		w.after(delay, func() {
			if to.core != nil && w.connected(from, to) {
				do(to)
			}
		})
	}
}

// lie returns a message with some numbers replaced, or other wrong bytes. If it would be malformed, lie returns the true
// message.
func (w *world) lie(truth []byte) []byte {
	raw := slices.Clone(truth)
	for range 1 + w.rng.IntN(3) {
		if raw[33] == 0 || w.chance(0.1) {
			raw[33+w.rng.IntN(len(raw)-33)] = byte(w.rng.Uint32())
			continue
		}
		number := raw[34+8*w.rng.IntN(5):]
		v := binary.BigEndian.Uint64(number)
		binary.BigEndian.PutUint64(number, []uint64{0, 1, v - 1, v + 1, v + 5, v / 2, v + 1<<18, 1 << 63, 1<<64 - 1}[w.rng.IntN(9)])
	}
	if _, err := Decode(raw); err != nil {
		return truth
	}
	return raw
}

// powerFailure ends a process, or all of them, and starts them again soon.
func (w *world) powerFailure(p *peer) {
	hit := []*peer{p}
	if w.chance(0.2) {
		hit = w.peers
	}
	for _, p := range hit {
		if p.core != nil {
			p.crash()
			starts := p.starts
			w.after(w.between(0, 300*time.Millisecond), func() {
				if p.core == nil && p.starts == starts {
					p.start()
				}
			})
		}
	}
}
