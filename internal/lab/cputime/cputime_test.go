package cputime

import (
	"runtime"
	"testing"
	"time"
)

func TestFromStat(t *testing.T) {
	for stat, want := range map[string]time.Duration{
		"7 (a peer) S 1 2 3 4 5 6 7 8 9 10 150 50 0 0 20": 2 * time.Second,
		"7 (odd) name) R 1 2 3 4 5 6 7 8 9 10 1 0 0 0 20": 10 * time.Millisecond,
		"7 (short) S 1": 0,
	} {
		if got := fromStat(stat); got != want {
			t.Errorf("%q is %v, want %v", stat, got, want)
		}
	}
}

func TestOtherPrograms(t *testing.T) {
	before := Usage{all: allFromStat("cpu  100 0 100 5000 700 0 0 0 0 0\ncpu0 1 2 3\n")}
	if before.all != 2*time.Second {
		t.Errorf("all processes used %v, want 2 s", before.all)
	}
	cores := time.Duration(runtime.NumCPU())
	used := Usage{At: 10 * time.Second, Nodes: 5 * time.Second * cores, Self: time.Second * cores, all: before.all + 8*time.Second*cores}.Since(before)
	if got := used.Others(); got < 0.199 || got > 0.201 {
		t.Errorf("other programs used %v of the processors, want 0.2", got)
	}
}
