package malicious

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"grapevine/block"
	"grapevine/internal/hooks/intercept"
	"grapevine/internal/test/generators/explore"
	"grapevine/node"
	"grapevine/p2p/wire"
)

// member records the messages of the member's node, and sends variants of them.
type member struct {
	w *world

	mu      sync.Mutex
	mutator mutator // guarded by mu, as is all below
	send    func(wire.PeerID, wire.Lane, []byte) bool
	publish func([]byte) error
	habits  []*habit
	counts  map[string]int // of recorded and of sent messages, by type
	node    *node.Node
	height  height
	forged  map[block.ID]string // the kinds of the blocks that it has led with

	// Of a case that measures harm.
	tactics
}

// habit is a step that applies to the member's messages for a while.
type habit struct {
	step
	until time.Time
	used  int
	swept map[uint64]int // how many messages of each shape
	last  []byte         // the last of them
}

func (m *member) hooks() intercept.Hooks {
	hooks := intercept.Hooks{
		Attach: func(send func(wire.PeerID, wire.Lane, []byte) bool, publish func([]byte) error) {
			m.mu.Lock()
			defer m.mu.Unlock()
			m.send, m.publish = send, publish
		},
		Incoming: m.incoming,
		Outgoing: m.outgoing,
		Penalty:  func(wire.PeerID, string, string) bool { return true }, // its node knows nothing of the requests that it has sent
	}
	if m.w.setup.Lasting != nil { // a corpus would count as heap
		hooks.Incoming, hooks.Outgoing, hooks.Censor = m.watch, m.filter, m.isCensored
	}
	return hooks
}

// record adds a genuine message to the corpus, and returns its type.
func (m *member) record(f frame) string {
	d := f.decode()
	m.mutator.corpus.add(f, d)
	m.counts["recorded "+d.name()]++
	return d.name()
}

// variant returns the next variant of a step, and prints it.
func (m *member) variant(s step, n int, f frame, to any) frame {
	seed := s.Seed
	if !s.Same {
		seed += uint64(n)
	}
	v, changes := m.mutator.vary(f, seed)
	name := v.decode().name()
	m.counts["sent "+name]++
	m.w.logf("%s %s to %v: %s", s.Do, name, to, changes)
	return v
}

// sendVariants runs the step "send".
func (m *member) sendVariants(s step) {
	rng := newRand(s.Seed, 1<<32)
	for n := range s.Count {
		m.mu.Lock()
		m.mutator.tip = m.w.peers[0].node.Tip()
		if f, ok := m.mutator.corpus.pick(rng, s.Type); ok {
			f = m.variant(s, n, f, targetName(s.Peer))
			if s.Type == txsType && rng.IntN(2) == 0 {
				_ = m.publish(f.data) // fails for a message that the member has gossiped before
			} else {
				m.deliver(s.Peer, f)
			}
		}
		m.mu.Unlock()
		time.Sleep(s.duration() / time.Duration(s.Count))
	}
}

// sendSweeps runs the step "send sweeps".
func (m *member) sendSweeps(s step) {
	m.mu.Lock()
	defer m.mu.Unlock()
	rng := newRand(s.Seed, 1<<32)
	for range s.Count {
		if f, ok := m.mutator.corpus.pick(rng, s.Type); ok {
			m.sendSweep(f, rng.Uint64(), 0, s.Peer)
		}
	}
}

// sendSweep sends a series of variants of a message after a delay, and prints it.
func (m *member) sendSweep(f frame, seed uint64, delay time.Duration, to int) {
	variants, changes := m.mutator.sweep(f, seed)
	name := f.decode().name()
	m.counts["sent "+name] += len(variants)
	m.w.logf("sweep %s to %s after %v: %s", name, targetName(to), delay, changes)
	m.deliverAfter(delay, to, variants...)
}

// deliver sends a message to a peer, or to all if the number is zero.
func (m *member) deliver(to int, f frame) {
	for i, id := range m.w.ids {
		if i == to || to == 0 {
			m.send(id, f.lane, f.data)
		}
	}
}

// deliverAfter delivers messages later, or at least outside the hook that the host is in.
func (m *member) deliverAfter(delay time.Duration, to int, frames ...frame) {
	time.AfterFunc(delay, func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		for _, f := range frames {
			m.deliver(to, f)
		}
	})
}

func targetName(peer int) string {
	if peer == 0 {
		return "all"
	}
	return fmt.Sprint(peer)
}

func (m *member) adopt(s step) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.node = m.w.peers[0].node
	m.mutator.tip = m.node.Tip()
	m.habits = slices.DeleteFunc(m.habits, func(h *habit) bool { return h.isOver() })
	m.habits = append(m.habits, &habit{step: s, until: time.Now().Add(s.duration()), swept: map[uint64]int{}})
}

func (m *member) dropHabits() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.habits = nil
}

func (h *habit) isOver() bool { return h.used >= h.Count || time.Now().After(h.until) }

// matches reports whether a message has the habit's type. A type that ends with a dot stands for all that begin with it.
func (h *habit) matches(name string) bool {
	return h.Type == name || strings.HasSuffix(h.Type, ".") && strings.HasPrefix(name, h.Type)
}

// applies reports whether a habit applies to a message, and counts that.
func (h *habit) applies(name string) bool {
	if !h.matches(name) || h.isOver() {
		return false
	}
	h.used++
	return true
}

func (m *member) incoming(from wire.PeerID, lane wire.Lane, msg []byte) {
	m.mu.Lock()
	defer m.mu.Unlock()
	f := frame{lane, msg}
	name := m.record(f)
	if m.observe(slices.Index(m.w.ids, from), f, name) != nil {
		m.applyVotes()
	}
	for _, h := range m.habits {
		if h.Do == echo && h.applies(name) {
			m.deliverAfter(h.lag(), h.Peer, m.variant(h.step, h.used, f, targetName(h.Peer)))
		}
	}
	m.sweep(f, name)
}

// sweep applies the habits "sweep" to a message that the member receives or sends.
func (m *member) sweep(f frame, name string) {
	for _, h := range m.habits {
		if h.Do != sweep || !h.matches(name) || bytes.Equal(h.last, f.data) {
			continue
		}
		shape := f.decode().shape()
		if h.swept[shape] > h.Count/4 || !h.applies(name) { // frequent messages leave room for rare ones
			continue
		}
		h.last = f.data
		h.swept[shape]++
		lag := oneOf(newRand(h.Seed, uint64(h.used)), 0, 10*time.Millisecond, 30*time.Millisecond, 100*time.Millisecond)
		m.sendSweep(f, h.Seed+uint64(h.used), lag, h.Peer)
	}
}

// lag returns how long the member holds back the habit's current message.
func (h *habit) lag() time.Duration {
	return oneOf(newRand(h.Seed, uint64(h.used)), 0, 0, time.Millisecond, 20*time.Millisecond, 300*time.Millisecond, 4*time.Second)
}

func (m *member) outgoing(to wire.PeerID, lane wire.Lane, msg []byte) [][]byte {
	m.mu.Lock()
	defer m.mu.Unlock()
	f, peer := frame{lane, msg}, slices.Index(m.w.ids, to)
	name := m.record(f)
	m.sweep(f, name)
	if x := m.observe(0, f, name); x != nil && m.applyLead(x) {
		return nil
	}
	for _, h := range slices.Backward(m.habits) {
		if slices.Contains([]string{echo, sweep, vote, lead}, h.Do) || h.Peer != 0 && h.Peer != peer && h.Do != redirect || !h.applies(name) {
			continue
		}
		switch h.Do {
		case replace:
			return [][]byte{m.variant(h.step, h.used, f, peer).data}
		case precede:
			return [][]byte{m.variant(h.step, h.used, f, peer).data, msg}
		case follow:
			m.deliverAfter(h.lag(), peer, m.variant(h.step, h.used, f, peer))
			return [][]byte{msg}
		case redirect:
			m.w.logf("redirect %s from %d to %s", name, peer, targetName(h.Peer))
			m.deliverAfter(0, h.Peer, f)
		case delay:
			m.w.logf("delay %s to %d by %v", name, peer, h.lag())
			m.deliverAfter(h.lag(), peer, f)
		case withhold:
			m.w.logf("withhold %s from %d", name, peer)
		}
		return nil
	}
	return [][]byte{msg}
}

// report passes the counts to the parent process.
func (m *member) report() {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(m.counts)) {
		explore.Count(name, m.counts[name])
	}
}
