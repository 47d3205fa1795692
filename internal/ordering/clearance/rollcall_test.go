package clearance

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"
)

var started = time.Unix(1e9, 0)

func TestRollCall(t *testing.T) {
	here, gone := Peer{ID: "a", Name: "a", IsRequired: true, IsNeighbour: true, HasAnswered: true, Height: 5}, Peer{ID: "b", Name: "b", IsRequired: true}
	ahead, early := here, here
	ahead.Height, early.ClockAhead = 6, time.Hour
	chain := func(since uint64, age time.Duration) Chain {
		return Chain{Tip: 5, Height: 5, SoloSince: since, TipTime: started.Add(-age)}
	}
	old, lost := RollCall{MayBeOld: true}, RollCall{NoLock: errors.New("no lock")}
	for name, c := range map[string]struct {
		call  RollCall
		chain Chain
		peers []Peer
		want  string
	}{
		"intact":                      {RollCall{}, chain(1, 1), []Peer{ahead, gone}, "done"},
		"all answer":                  {old, chain(1, 1), []Peer{here}, "done"},
		"one is missing":              {old, chain(1, 1), []Peer{here, gone}, "missing are b"},
		"one is ahead":                {old, chain(1, 1), []Peer{ahead}, "a reports height 6"},
		"a new key":                   {RollCall{MayBeOld: true, DeclaredNew: true}, Chain{SoloSince: 1}, []Peer{gone}, "done"},
		"a new key, but a chain":      {RollCall{MayBeOld: true, DeclaredNew: true}, chain(6, 1), []Peer{gone}, "missing"},
		"the tip has advanced":        {old, Chain{Tip: 6, Height: 5}, []Peer{here}, "catches up"},
		"a header":                    {old, Chain{Tip: 5, Height: 5, SoloSince: 1, Signed: 6}, []Peer{here}, "with its signature"},
		"the operator vouches":        {RollCall{MayBeOld: true, IsAlone: true}, chain(1, 1), []Peer{gone}, "done"},
		"the lock is far ahead":       {old, Chain{Tip: 3, Height: 5, SoloSince: 1}, []Peer{here}, "<nil>"},
		"another one's old block":     {old, chain(0, 1), []Peer{here}, "<nil>"},
		"another one's new block":     {old, chain(0, -1), []Peer{here, gone}, "done"},
		"an old appointment":          {old, chain(6, 1), []Peer{here, gone}, "missing"},
		"a new appointment":           {old, chain(6, -1), []Peer{here, gone}, "done"},
		"this clock is behind":        {old, chain(6, -time.Second), []Peer{early, gone}, "missing"},
		"a time in the future":        {old, chain(6, -time.Hour), []Peer{here, gone}, "missing"},
		"a new block with its key":    {old, chain(1, -1), []Peer{here, gone}, "missing"},
		"no lock, an old appointment": {lost, chain(6, 1), []Peer{here}, "no lock"},
		"no lock, a new appointment":  {lost, chain(6, -1), []Peer{here}, "done"},
	} {
		c.call.Started = started
		got := ""
		for after := time.Duration(0); after < time.Minute && got != "done"; after += time.Second {
			_, err := c.call.Wait(started.Add(after), c.chain, c.peers, nil)
			if got = fmt.Sprint(err); c.call.Done() {
				got = "done"
			}
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}

// One required peer has the last block. Whatever the others report, and whenever links fail, the roll call ends at that block.
func TestRollCallEndsAtTheLastBlock(t *testing.T) {
	const last = 20
	for seed := range uint64(300) {
		random := rand.New(rand.NewPCG(seed, 0))
		call, now, c := RollCall{Started: started, MayBeOld: true}, started, Chain{SoloSince: 1}
		for step := 0; !call.Done(); step++ {
			if step == 10_000 {
				t.Fatalf("seed %d: the roll call does not end", seed)
			}
			now = now.Add(time.Duration(random.Int64N(int64(time.Hour))))
			if c.Tip < last && random.IntN(10) == 0 {
				c.Tip, c.Height = c.Tip+1, c.Tip+1
			}
			peers := []Peer{{ID: "a", IsRequired: true, Height: last}, {ID: "b", IsRequired: true, Height: random.Uint64N(c.Tip + 1)}, {ID: "c"}}
			for i := range peers {
				if peers[i].HasAnswered = random.IntN(5) > 0 && (i > 0 || step > int(seed)); !peers[i].HasAnswered {
					peers[i].Height = 0
				}
			}
			if _, err := call.Wait(now, c, peers, nil); err == nil && c.Tip < last {
				t.Fatalf("seed %d: it may sign at height %d", seed, c.Tip)
			}
		}
	}
}
