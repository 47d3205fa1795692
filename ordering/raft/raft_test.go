package raft

import (
	"flag"
	"maps"
	"testing"
	"time"
)

// schedules is the number of random schedules of each kind: -schedules 20000 takes some minutes.
var schedules = flag.Uint64("schedules", 25, "random schedules of each kind")

func TestBlocksAreSealed(t *testing.T) {
	for _, n := range []int{1, 2, 3, 4, 5, 7, 64} {
		w := newWorld(1, n)
		for _, p := range w.peers {
			p.start()
		}
		w.run(time.Second)
		w.check.live()
		if w.check.failure != "" {
			t.Errorf("%d orderers: %s", n, w.check.failure)
		}
	}
}

// playAll plays schedules with consecutive seeds. The number of orderers follows from the seed.
func playAll(t *testing.T, s schedule, orderers ...int) {
	t.Helper()
	t.Parallel()
	blocks, halts, count := uint64(0), 0, *schedules
	if s.restores { // an orderer may wait for a minute
		count /= 4
	}
	for s.seed = range count {
		s.orderers = orderers[s.seed%uint64(len(orderers))]
		w := s.play()
		if w.check.failure != "" {
			t.Errorf("%+v: %s", s, w.check.failure)
		}
		blocks += w.check.top
		for _, p := range w.peers {
			if p.core != nil && p.core.halted != "" {
				halts++
			}
		}
	}
	t.Logf("%d schedules with %d sealed blocks, %d orderers halted", count, blocks, halts)
}

func TestSeedDeterminesRun(t *testing.T) {
	s := schedule{seed: 3, orderers: 4, closing: 0.1}
	a, b := s.play(), s.play()
	if a.counter != b.counter || !maps.Equal(a.check.final, b.check.final) {
		t.Errorf("two runs have %d and %d events, %d and %d blocks", a.counter, b.counter, a.check.top, b.check.top)
	}
}

// Crashes, partitions and lost messages neither fork nor stop the chain.
func TestRandomSchedules(t *testing.T) { playAll(t, schedule{}, 4, 3, 5, 4, 7, 4, 2, 1, 6) }

// Nor do they if processes mostly end while they write.
func TestCrashesInWrites(t *testing.T) { playAll(t, schedule{crashes: 0.05}, 4, 3, 5) }

// New sets of orderers begin and end without a fork or a stop.
func TestSetsChange(t *testing.T) { playAll(t, schedule{closing: 0.1}, 7, 4, 5) }

// An orderer whose home is lost, or replaced by an old copy, gets a new life.
func TestNewLives(t *testing.T) { playAll(t, schedule{restores: true}, 4, 5, 6, 7) }

func TestNewLivesInChangingSets(t *testing.T) {
	playAll(t, schedule{restores: true, closing: 0.1}, 4, 5, 6, 7)
}

// A thief cannot fork the chain of four or more orderers. It can stop the chain, but the others go on once it has gone.
func TestThiefDoesNotFork(t *testing.T) { playAll(t, schedule{thief: true}, 4, 5, 6, 7) }

func TestThiefDoesNotForkChangingSets(t *testing.T) {
	playAll(t, schedule{thief: true, closing: 0.1}, 4, 5, 6, 7)
}

// Wrong messages do not make the library panic.
func TestLiarHaltsNobody(t *testing.T) { playAll(t, schedule{thief: true, lies: 0.4}, 4, 5) }

func TestDefaultThreshold(t *testing.T) {
	for i, want := range []int{1, 2, 2, 3, 4, 4, 5, 5, 6, 6} {
		n := i + 1
		if got := DefaultThreshold(n); got != want {
			t.Errorf("%d orderers: threshold %d, want %d", n, got, want)
		}
	}
	for n := 1; n <= 64; n++ {
		s := Set{Threshold: DefaultThreshold(n)}
		for i := range n {
			s.Orderers = append(s.Orderers, [32]byte{byte(i)})
		}
		if err := s.Check(); err != nil {
			t.Errorf("%d orderers: %v", n, err)
		}
	}
}

// The others elect another leader if one proposes an invalid block.
func TestInvalidBlocksEndLeadership(t *testing.T) {
	w := newWorld(1, 4)
	for _, p := range w.peers {
		p.start()
	}
	w.run(5 * time.Second)
	w.check.thief = w.leader().index
	w.run(5 * time.Second)
	if leader := w.leader(); leader == nil || leader.index == w.check.thief {
		t.Errorf("the leader is still %v", leader)
	}
	height := w.check.top
	w.run(time.Second)
	if w.check.top == height || w.check.failure != "" {
		t.Errorf("the chain stands still at height %d: %s", height, w.check.failure)
	}
	if s := w.peers[w.check.thief].core.Status(w.now); s.Waiting != "" {
		t.Errorf("the old leader waits: %s", s.Waiting)
	}
}
