package experiments

import (
	"math/rand/v2"
	"testing"
)

// meetAtRandom plays exchanges among members that write, and has each looked at.
func meetAtRandom(cfg config, look func(e *experiment, p, q *member)) {
	e := newExperiment(cfg, 1)
	rng := rand.New(rand.NewPCG(1, 2))
	for range 2000 {
		p, q := e.members[rng.IntN(cfg.members)], e.members[rng.IntN(cfg.members)]
		e.write(0, p, rng.IntN(cfg.keys))
		if p != q {
			look(e, p, q)
		}
	}
}

// Nobody who knows a version of an owner lacks a mapping of a lower one, so that one number for each
// owner says what somebody lacks.
func TestScuttlebuttHasNoGaps(t *testing.T) {
	for _, order := range []order{scuttleBreadth, scuttleDepth} {
		meetAtRandom(config{members: 7, keys: 5, budget: 3, order: order}, func(e *experiment, p, q *member) {
			meet(p, q)
			for _, x := range []*member{p, q} {
				for owner, o := range e.members {
					for at := owner * o.keys; at < (owner+1)*o.keys; at++ {
						if now := o.versions[at]; now <= x.newest[owner] && x.versions[at] != now {
							t.Fatalf("%s: %d knows version %d of %d, and at place %d that of %d, not %d", order, x.self, x.newest[owner], owner, at, x.versions[at], now)
						}
					}
				}
			}
		})
	}
}

// A message has what its reader lacks, and no more than it has room for.
func TestWhatIsToldIsNews(t *testing.T) {
	for order := preciseOldest; order <= scuttleDepth; order++ {
		meetAtRandom(config{members: 7, keys: 5, budget: 3, order: order}, func(_ *experiment, p, q *member) {
			before := append([]int(nil), p.versions...)
			for _, at := range q.missingAt(p) {
				if q.versions[at] <= before[at] {
					t.Fatalf("%s: version %d goes to who has %d", order, q.versions[at], before[at])
				}
			}
			q.tell(p)
			told := 0
			for at, v := range p.versions {
				if v != before[at] {
					told++
				}
			}
			if told > 3 {
				t.Fatalf("%s: %d mappings, room is for 3", order, told)
			}
		})
	}
}

// Those who meet share what they may write, and neither makes more of it nor less.
func TestShareKeepsTheSum(t *testing.T) {
	for _, tc := range []struct{ most, want, after [2]int }{
		{[2]int{10, 0}, [2]int{2, 2}, [2]int{5, 5}},   // enough for both: half of the rest
		{[2]int{10, 0}, [2]int{0, 20}, [2]int{0, 10}}, // one needs nothing
		{[2]int{10, 0}, [2]int{20, 20}, [2]int{5, 5}}, // too little: the same
		{[2]int{10, 0}, [2]int{2, 20}, [2]int{2, 8}},  // but no more than is wanted
	} {
		p, q := rate{most: tc.most[0], want: tc.want[0]}, rate{most: tc.most[1], want: tc.want[1]}
		share(&p, &q)
		if got := [2]int{p.most, q.most}; got != tc.after {
			t.Errorf("%v, of whom %v is wanted, became %v: want %v", tc.most, tc.want, got, tc.after)
		}
	}
}

// What the paper found: under more load than messages can carry, depth first with flow control keeps
// the longest staleness lowest, and nobody is back sooner once the load is over.
func TestSoakDepthWithFlowControlRecoversFirst(t *testing.T) {
	cfg := config{members: 128, keys: 64, budget: 100, order: scuttleDepth, flow: true}
	best := run(cfg, 1)
	if best.LongestBack > 20 {
		t.Errorf("it is back after %v s", best.LongestBack)
	}
	for _, other := range []config{
		{128, 64, 100, preciseNewest, true}, {128, 64, 100, scuttleBreadth, true},
		{128, 64, 100, scuttleDepth, false},
	} {
		if r := run(other, 1); r.Longest < 1.2*best.Longest || r.LongestBack < best.LongestBack {
			t.Errorf("%s: something was stale for %.0f s, and %v s until it was back; depth with flow control: %.0f s and %v s",
				r.Name, r.Longest, r.LongestBack, best.Longest, best.LongestBack)
		}
	}
}
