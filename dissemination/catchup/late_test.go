package catchup

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"grapevine/dissemination/effect"
	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// serve simulates a single neighbour with 2,000 blocks that answers requests in order. Its first answer takes the
// time slow, and each other answer takes a tenth of a second. Serve returns how often each height was requested.
func serve(slow time.Duration) (requested map[uint64]int, s Stats) {
	e := New(1, 0, nil)
	now, free := start, start
	requested = map[uint64]int{}
	type answer struct {
		sentRequest
		done time.Time
	}
	var line []answer
	e.PeerUp(now, "a", 2000, 1)
	for tip := uint64(0); tip < 2000; {
		for _, r := range requests(e) {
			took := 100 * time.Millisecond
			if len(requested) == 0 {
				took = slow
			}
			if free.Before(now) {
				free = now
			}
			free = free.Add(took)
			line = append(line, answer{r, free})
			for h := r.From; h <= r.Upto; h++ {
				requested[h]++
			}
		}
		if at := e.Deadline(); len(line) == 0 || !at.IsZero() && at.Before(line[0].done) {
			now = at
			e.Tick(now)
			continue
		}
		a := line[0]
		line, now = line[1:], a.done
		for h := a.From; h <= a.Upto; h++ {
			piece(e, now, "a", a.RequestID, 1000)
			if e.OnBlock(now, "a", a.RequestID, h, 1000) && h == tip+1 {
				tip = h
				e.Accepted(now, h)
			}
		}
		ended(e, now, "a", a.RequestID, 2000, 1)
	}
	return requested, e.Stats()
}

// However late an answer is, no block is requested twice from a single neighbour.
func TestLateAnswerIsNotRequestedTwice(t *testing.T) {
	for s := 2; s < 40; s += 2 {
		requested, stats := serve(time.Duration(s) * time.Second)
		twice := 0
		for _, n := range requested {
			if n > 1 {
				twice++
			}
		}
		if twice > 0 {
			t.Errorf("with a first answer after %d s %d of 2,000 heights were requested twice: %+v", s, twice, stats)
		}
	}
}

// However late an answer begins, all of it is used if it then arrives fast enough.
func TestAnswerThatBeginsLateIsUsed(t *testing.T) {
	for _, s := range []int{5, 10, 20, 60, 120} {
		e := New(1, 0, nil)
		now, begins := start, at(1000*s)
		tick := func() {
			if d := e.Deadline(); !d.After(now) {
				e.Tick(now)
			}
		}
		e.PeerUp(now, "a", 64, 1)
		r := requests(e)[0]
		for d := e.Deadline(); !d.After(begins); d = e.Deadline() {
			now = d
			e.Tick(now)
		}
		now = begins
		kept := 0
		for h := r.From; h <= r.Upto; h++ {
			for range 3 {
				tick()
				piece(e, now, "a", r.RequestID, 60<<10)
				now = now.Add(100 * time.Millisecond)
			}
			tick()
			if e.OnBlock(now, "a", r.RequestID, h, 180<<10) {
				kept++
			}
		}
		if kept != minRangeBlocks {
			t.Errorf("of an answer that began %d s late %d of %d blocks were kept", s, kept, minRangeBlocks)
		}
	}
}

// The number of partial answers that the driver keeps is limited, even if many neighbours begin an answer and then
// stop.
func TestPartialAnswersAreBounded(t *testing.T) {
	e := New(1, 0, nil)
	now, highest := start, 0
	for i := range 100 {
		e.PeerUp(now, wire.PeerID(fmt.Sprintf("n%03d", i)), 5000, 1)
	}
	open := map[uint32]bool{}
	for now.Sub(start) < 5*time.Minute {
		for _, x := range e.Effects() {
			switch x := x.(type) {
			case effect.Send:
				requestID := x.Msg.(*message.GetRange).RequestID
				open[requestID] = true
				piece(e, now, x.To[0], requestID, 60<<10)
			case effect.Discard:
				delete(open, x.RequestID)
			}
		}
		highest = max(highest, len(open))
		now = e.Deadline()
		e.Tick(now)
	}
	if highest > 3*maxRequests {
		t.Errorf("%d partial answers were kept at the same time, want at most %d", highest, 3*maxRequests)
	}
}

// A missing block changes the rules, so that the blocks above it cannot be checked yet. Their senders are not penalized, and are asked
// again as soon as the rules are known.
func TestUnsettledBlocksAreRequestedAgain(t *testing.T) {
	e := New(1, 0, nil)
	e.PeerUp(at(0), "a", 64, 1)
	e.PeerUp(at(0), "b", 64, 1)
	first := requests(e)
	if len(first) != 2 {
		t.Fatalf("requested %+v, want two ranges", first)
	}
	slices.SortFunc(first, func(x, y sentRequest) int { return int(x.From) - int(y.From) })
	for h := uint64(33); h <= 64; h++ {
		e.OnUnsettled(first[1].To, first[1].RequestID, h)
	}
	ended(e, at(100), first[1].To, first[1].RequestID, 64, 1)
	for h := uint64(1); h <= 20; h++ { // block 20 changes the rules
		e.OnBlock(at(200), first[0].To, first[0].RequestID, h, 100)
	}
	e.OnUnsettled(first[0].To, first[0].RequestID, 21)
	ended(e, at(200), first[0].To, first[0].RequestID, 64, 1)
	again := requests(e)
	if len(again) != 1 || again[0].From != 21 || again[0].Upto != 32 || e.Stats().Failures > 0 {
		t.Fatalf("requested %+v before the rules are known, with %d failures; want blocks 21 to 32", again, e.Stats().Failures)
	}
	e.OnUnsettled(again[0].To, again[0].RequestID, 21)
	ended(e, at(250), again[0].To, again[0].RequestID, 64, 1)
	if r := requests(e); len(r) > 0 {
		t.Fatalf("requested %+v again before the rules are known", r)
	}
	for h := uint64(1); h <= 20; h++ {
		e.Accepted(at(300), h)
	}
	e.RejectAboveTip(at(300))
	if r := requests(e); len(r) != 2 || min(r[0].From, r[1].From) != 21 {
		t.Errorf("when the rules are known, requested %+v, want two ranges from block 21 on", r)
	}
}
