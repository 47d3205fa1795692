package raft

import (
	"slices"
	"strings"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/internal/test/testkit"
)

// An orderer that starts without its home takes part again as soon as a block has named its new life.
func TestLostHomeIsReplacedSoon(t *testing.T) {
	w := newWorld(1, 4)
	w.copies = []disk{}
	for _, p := range w.peers {
		p.start()
	}
	w.run(10 * time.Second)
	lost, start := w.peers[3], w.now
	lost.crash()
	lost.disk = disk{bodies: map[block.ID]*block.Header{}, lost: true}
	lost.start()
	if lost.core.halted == "" {
		t.Error("it takes part without its state")
	}
	if !w.runUntil(time.Minute, func() bool { return lost.core.halted == "" }) {
		t.Fatalf("it does not take part again: %v", lost)
	}
	t.Logf("it takes part again after %v", w.now.Sub(start))
	if w.check.live(); w.check.failure != "" {
		t.Error(w.check.failure)
	}
}

// A panic ends an orderer's part in the set, and not the process. The orderer then begins a new life.
func TestPanicHaltsOrderer(t *testing.T) {
	w := newWorld(1, 4)
	w.copies = []disk{}
	for _, p := range w.peers {
		p.start()
	}
	w.run(10 * time.Second)
	damaged := w.peers[3] // the checker lets this one halt
	damaged.core.log = nil
	if !w.runUntil(time.Second, func() bool { return damaged.core.halted != "" }) {
		t.Fatalf("the orderer goes on after a panic: %v", damaged)
	}
	if s := damaged.core.Status(w.now); !strings.HasSuffix(s.Waiting, "the other orderers have to seal a block with its new life") {
		t.Errorf("the status is %q", s.Waiting)
	}
	if w.check.live(); w.check.failure != "" {
		t.Error(w.check.failure)
	}
}

// With too few others, only the operator can say that nothing is lost.
func TestLostStateOfOnlyOrderer(t *testing.T) {
	w := newWorld(1, 1)
	w.copies = []disk{}
	p := w.peers[0]
	p.disk.lost = true
	p.start()
	w.run(10 * time.Second)
	if s := p.core.Status(w.now); w.check.top > 0 || !strings.Contains(s.Waiting, "too few") {
		t.Errorf("%d blocks are sealed, and the status is %q", w.check.top, s.Waiting)
	}
	p.crash()
	p.disk.lost = false
	p.start()
	if w.check.live(); w.check.failure != "" {
		t.Error(w.check.failure)
	}
}

// All orderers lose their logs, and the operators say that the ledgers have all sealed blocks. The chain goes on without a fork, and
// survives more crashes.
func TestAllLogsAreLost(t *testing.T) {
	testkit.Slow(t)
	for seed := range *schedules {
		w := newWorld(seed, 2+int(seed%4))
		w.crashInWrite, w.links.loss, w.links.slow = 0.01, 0.02, 0.02
		for _, p := range w.peers {
			p.start()
		}
		for range 3 {
			w.run(w.between(3*time.Second, 10*time.Second))
			w.loseLogs()
		}
		w.run(10 * time.Second)
		w.crashInWrite, w.links.loss, w.links.slow = 0, 0, 0
		if w.check.live(); w.check.failure != "" {
			t.Errorf("seed %d: %s", seed, w.check.failure)
		}
	}
}

// loseLogs waits until one ledger has all signed blocks. Then it stops all orderers, and starts them with this ledger and without
// their logs.
func (w *world) loseLogs() {
	var ledger []*block.Header
	complete := w.runUntil(time.Minute, func() bool {
		signed := uint64(0)
		for _, p := range w.peers {
			if p.core == nil || p.syncing != nil {
				return false
			}
			signed = max(signed, p.core.lock.Height)
			if len(p.disk.ledger) > len(ledger) {
				ledger = p.disk.ledger
			}
		}
		return uint64(len(ledger)) == signed
	})
	if !complete {
		w.check.fail("no ledger has all signed blocks")
		return
	}
	for _, p := range w.peers {
		p.crash()
		p.disk = disk{bodies: map[block.ID]*block.Header{}, ledger: slices.Clone(ledger)}
	}
	for _, p := range w.peers {
		p.start()
	}
}

func TestSetCheck(t *testing.T) {
	a, b, c := block.PublicKey{1}, block.PublicKey{2}, block.PublicKey{3}
	for _, test := range []struct {
		set  Set
		want string // part of the error; "": the set is valid
	}{
		{Set{Orderers: []block.PublicKey{a, b, c}, Threshold: 2}, ""},
		{Set{}, "0 orderers"},
		{Set{Orderers: make([]block.PublicKey, 65), Threshold: 64}, "65 orderers"},
		{Set{Orderers: []block.PublicKey{a, b}, Threshold: 1}, "must have a signer in common"},
		{Set{Orderers: []block.PublicKey{a, b}, Threshold: 3}, "must have a signer in common"},
		{Set{Orderers: []block.PublicKey{a, b, a}, Threshold: 2}, "twice"},
		{Set{Orderers: []block.PublicKey{a, b}, Threshold: 2, Lives: []uint64{1}}, "1 lives of 2 orderers"},
	} {
		err := test.set.Check()
		if (err == nil) != (test.want == "") || err != nil && !strings.Contains(err.Error(), test.want) {
			t.Errorf("%+v: %v, want %q", test.set, err, test.want)
		}
	}
}

// Others remind an orderer of its signatures, if the ledger does not.
func TestOldStateIsRecognized(t *testing.T) {
	w := newWorld(1, 4)
	w.copies = []disk{}
	for _, p := range w.peers {
		p.start()
	}
	w.run(5 * time.Second)
	restored := w.peers[3]
	old := restored.disk.state
	w.run(5 * time.Second)
	restored.crash()
	restored.disk.state = old // and the ledger stays
	restored.start()
	if !w.runUntil(time.Second, func() bool { return restored.core.halted != "" }) {
		t.Errorf("it takes part with an old state: %v", restored)
	}
	if w.check.live(); w.check.failure != "" {
		t.Error(w.check.failure)
	}
}

// An orderer with an old state is cut off from all others when it starts. It asks them when it reaches them.
func TestOldStateIsRecognizedAfterACut(t *testing.T) {
	w := newWorld(1, 4)
	w.copies = []disk{}
	for _, p := range w.peers {
		p.start()
	}
	w.run(5 * time.Second)
	restored := w.peers[3]
	old := restored.disk.state
	w.run(5 * time.Second)
	restored.crash()
	restored.disk.state = old // and the ledger stays
	w.links.side[3] = 1
	restored.start()
	w.run(time.Minute)
	if restored.core.halted != "" || restored.core.MemoryChecked() {
		t.Fatalf("it has asked nobody: %v", restored)
	}
	w.links.side[3] = 0
	if !w.runUntil(5*time.Second, func() bool { return restored.core.halted != "" }) {
		t.Errorf("it takes part with an old state: %v", restored)
	}
	if w.check.live(); w.check.failure != "" {
		t.Error(w.check.failure)
	}
}

// An orderer begins with a new state at the operator's word. The last block of the chain has just ended a set, and orderers had lives before.
// It takes part in the next set, and also when a later block names the life for which an earlier process had asked.
func TestNewStateAfterAClosingBlock(t *testing.T) {
	const earlier, asked = 3, 7
	self, other := block.PublicKey{1}, block.PublicKey{2}
	network := block.ID{1}
	closing := func(parent block.Tip) *block.Header {
		return &block.Header{Version: block.HeaderVersion3, Height: parent.Height + 1, Parent: parent.ID, TimeNano: parent.TimeNano + 1, Producer: other, Closing: true}
	}
	start := block.Tip{Height: 4, ID: block.ID{4}, TimeNano: 1}
	end := closing(start)
	cfg := Config{
		Network: network, Self: self, Sign: func(block.ID) block.Signature { return block.Signature{} },
		Verify:      func(block.PublicKey, block.ID, block.Signature) bool { return true },
		SealedBlock: func(uint64) block.ID { return block.ID{} },
	}
	c := New(simStart, cfg, Set{Start: end.Tip()}, Disk{State: State{Life: asked}, Ledger: start})
	c.Appended(simStart, end, nil)
	for _, life := range []uint64{earlier, asked} {
		c.Begin(simStart, Set{Orderers: []block.PublicKey{self, other}, Threshold: 2, Lives: []uint64{life, 0}, Start: end.Tip()})
		if s := c.Status(simStart); s.Halted != "" || s.Life != life {
			t.Fatalf("in a set that names life %d, the status is %+v", life, s)
		}
		end = closing(end.Tip())
	}
	if c.Begin(simStart, Set{Orderers: []block.PublicKey{self, other}, Threshold: 2, Lives: []uint64{99, 0}, Start: end.Tip()}); c.Status(simStart).Halted == "" {
		t.Error("it takes part though a block has named the life of another process")
	}
}
