package catchup

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"grapevine/dissemination/effect"
	"grapevine/dissemination/message"
	"grapevine/internal/dissemination/tuning"
	"grapevine/p2p/wire"
)

var start = time.Unix(1_000_000, 0)

func at(ms int) time.Time { return start.Add(time.Duration(ms) * time.Millisecond) }

// sentRequest is a request with its receiver.
type sentRequest struct {
	To wire.PeerID
	message.GetRange
}

// requests returns the requests that the engine sends.
func requests(e *Engine) (out []sentRequest) {
	for _, x := range e.Effects() {
		if s, ok := x.(effect.Send); ok {
			out = append(out, sentRequest{s.To[0], *s.Msg.(*message.GetRange)})
		}
	}
	return out
}

// piece passes a chunk of a block to the engine.
func piece(e *Engine, now time.Time, from wire.PeerID, requestID uint32, size int) {
	e.OnChunk(now, from, &message.Chunk{RequestID: requestID, Length: size, Size: size})
}

// ended passes the end of an answer to the engine.
func ended(e *Engine, now time.Time, from wire.PeerID, requestID uint32, tip, base uint64) {
	e.OnChunk(now, from, &message.Chunk{RequestID: requestID, Last: true, Tip: tip, Base: base})
}

func TestSmallGapIsLeftToPullAtFirst(t *testing.T) {
	e := New(1, 100, nil)
	e.PeerUp(at(0), "a", 105, 1)
	if r := requests(e); len(r) > 0 {
		t.Fatalf("a gap of 5 blocks was requested at once: %+v", r)
	}
	if got := e.Deadline(); !got.Equal(at(2000)) {
		t.Fatalf("deadline is %v after the start, want 2 s", got.Sub(start))
	}
	e.Accepted(at(1500), 103) // progress restarts the wait
	e.Tick(at(2000))
	if r := requests(e); len(r) > 0 {
		t.Fatalf("requested %+v in spite of progress", r)
	}
	e.Tick(at(3500))
	if r := requests(e); len(r) != 1 || r[0].From != 104 || r[0].Upto != 105 {
		t.Fatalf("after 2 s without progress requested %+v, want 104 to 105", r)
	}
}

// A block that push has delivered waits for missing blocks below it, and is not requested.
func TestPendingBlocksAreNotRequested(t *testing.T) {
	e := New(1, 100, nil)
	e.BlockPending(102)
	e.PeerUp(at(0), "a", 104, 1)
	e.Tick(at(2000))
	if r := requests(e); len(r) != 1 || r[0].From != 101 || r[0].Upto != 101 {
		t.Fatalf("requested %+v, want only 101", r)
	}
	e.PeerUp(at(2000), "b", 104, 1)
	if r := requests(e); len(r) != 1 || r[0].From != 103 || r[0].Upto != 104 {
		t.Fatalf("requested %+v, want 103 and 104", r)
	}
}

func TestRangesGoToSeveralPeersWithoutOverlap(t *testing.T) {
	e := New(1, 0, nil)
	for _, p := range []wire.PeerID{"a", "b", "c"} {
		e.PeerUp(at(0), p, 1000, 1)
	}
	requested := map[uint64]bool{}
	rs := requests(e)
	if len(rs) != 3 {
		t.Fatalf("%d requests, want one per peer", len(rs))
	}
	for _, r := range rs {
		for h := r.From; h <= r.Upto; h++ {
			if requested[h] {
				t.Errorf("height %d is requested twice", h)
			}
			requested[h] = true
		}
	}
	if len(requested) != 3*minRangeBlocks || !requested[1] {
		t.Errorf("%d heights are requested, want %d from 1 on", len(requested), 3*minRangeBlocks)
	}
}

func TestSlowAndWrongPeersAreReplaced(t *testing.T) {
	e := New(1, 0, nil)
	e.PeerUp(at(0), "a", 50, 1)
	first := requests(e)[0]
	e.PeerUp(at(0), "b", 50, 1)
	second := requests(e)[0]
	if first.To != "a" || second.To != "b" || second.From != minRangeBlocks+1 {
		t.Fatalf("the first requests are %+v and %+v", first, second)
	}
	e.RequestFailed(at(10), "b", second.RequestID) // an invalid block
	if r := requests(e); len(r) > 0 {
		t.Fatalf("b is requested again at once: %+v", r)
	}
	e.OnBlock(at(2000), "a", first.RequestID, 1, 100)
	e.Tick(at(3000))
	if e.Stats().Timeouts != 0 {
		t.Fatal("a timed out in spite of progress")
	}
	e.Tick(at(5000)) // 3 s without a block
	if e.Stats().Timeouts != 1 {
		t.Fatal("a did not time out after 3 s without a block")
	}
	requests(e)
	e.Tick(at(10_010)) // the penalty of b has ended
	r := requests(e)
	if len(r) != 1 || r[0].To != "b" || r[0].From != 2 {
		t.Fatalf("after the penalty requested %+v, want a range from 2 on from b, since block 1 has arrived", r)
	}
}

// Chunks extend the deadline of a request, so that large blocks may take longer than a time-out. If the answer
// arrives much more slowly, the request times out.
func TestPiecesExtendRequestsUnlessTooSlow(t *testing.T) {
	e := New(1, 0, nil)
	e.PeerUp(at(0), "a", 50, 1)
	r := requests(e)[0]
	for ms := 1000; ms <= 8000; ms += 1000 {
		piece(e, at(ms), "a", r.RequestID, 512<<10)
		e.Tick(at(ms))
	}
	if n := e.Stats().Timeouts; n != 0 {
		t.Errorf("a peer that sends 512 KiB a second timed out %d times", n)
	}
	e.OnBlock(at(8000), "a", r.RequestID, 1, 4<<20)
	ended(e, at(8000), "a", r.RequestID, 50, 1)
	r = requests(e)[0]
	for i := range 4 {
		e.OnBlock(at(10_000+2000*i), "a", r.RequestID, r.From+uint64(i), 300)
		e.Tick(at(10_000 + 2000*i))
	}
	if n := e.Stats().Timeouts; n != 1 {
		t.Errorf("a peer that sends a small block every two seconds timed out %d times in 8 s, want once", n)
	}
}

// While a late answer of a neighbour is expected, the neighbour's claimed height does not make this peer fetch blocks
// that push and pull deliver.
func TestFalseHeightsAreIgnored(t *testing.T) {
	e := New(1, 0, nil)
	e.PeerUp(at(0), "evil", 1<<40, 1)
	e.PeerUp(at(0), "good", 0, 1)
	if r := requests(e); len(r) != 1 || r[0].To != "evil" {
		t.Fatalf("requested %+v, want a request to evil", r)
	}
	e.Tick(at(3000))
	e.PeerTip(at(3100), "evil", 1<<41)
	e.PeerTip(at(3100), "good", 1)
	if r := requests(e); len(r) > 0 || e.Active() {
		t.Errorf("requested %+v, active %v, want no request for a gap of one block", r, e.Active())
	}
	e.Accepted(at(3200), 1)
	if got := e.Deadline(); !got.Equal(at(3000).Add(tuning.LateAnswerTTL)) {
		t.Fatalf("deadline is %v after the start, want 10 min 3 s, when the late answer is no longer expected", got.Sub(start))
	}
}

// A neighbour all of whose claimed blocks are beyond the window cannot be asked. Its claim does not keep catch-up
// active.
func TestPeersWithoutUsefulBlocksAreIgnored(t *testing.T) {
	e := New(1, 100, nil)
	e.PeerUp(at(0), "honest", 100, 1)
	e.PeerUp(at(0), "liar", 1<<40, 1<<40)
	for i := range 50 {
		e.PeerTip(at(300*i), "honest", 101+uint64(i)) // honest has just announced this block
		if r := requests(e); len(r) > 0 || e.Active() {
			t.Fatalf("for the newly announced block %d requested %+v, active %v, want no request", 101+i, r, e.Active())
		}
		e.Accepted(at(300*i), 101+uint64(i))
	}
}

// If each chunk takes eight seconds, the answer arrives after the time-out. It is still used, and the time-out
// adapts.
func TestLateAnswersAreUsed(t *testing.T) {
	e := New(1, 0, nil)
	e.PeerUp(at(0), "a", 2, 1)
	e.Tick(at(2000))
	r := requests(e)[0]
	e.Tick(at(5000)) // time out
	if st := e.Stats(); st.Timeouts != 1 || len(e.Effects()) > 0 {
		t.Fatalf("after 3 s without a chunk the stats are %+v, want one time-out and nothing discarded", st)
	}
	for i := range 8 {
		now := at(10_000 + 8000*i)
		e.Tick(now)
		piece(e, now, "a", r.RequestID, 60<<10)
		if i%4 == 3 && !e.OnBlock(now, "a", r.RequestID, uint64(1+i/4), 240<<10) {
			t.Errorf("block %d of the late answer is not kept", 1+i/4)
		}
	}
	if st := e.Stats(); st.Timeouts != 1 || st.Blocks != 2 || st.Requests != 1 {
		t.Errorf("the stats are %+v, want two blocks from one request after one time-out", st)
	}
}

// A neighbour gets no second request while its late answer is expected. Other neighbours are asked for the same
// blocks, and whichever answer arrives first is used.
func TestNoSecondRequestWhileAnAnswerIsExpected(t *testing.T) {
	e := New(1, 0, nil)
	e.PeerUp(at(0), "a", minRangeBlocks, 1)
	e.PeerUp(at(0), "b", minRangeBlocks, 1)
	first := requests(e)[0]
	for e.Stats().Timeouts == 0 {
		e.Tick(e.Deadline())
	}
	second := requests(e)
	if len(second) != 1 || second[0].To == first.To || second[0].From != first.From {
		t.Fatalf("after the time-out of %+v requested %+v, want the same range from the other neighbour", first, second)
	}
	for s := range 300 {
		e.Tick(at(4000 + 1000*s))
	}
	if r := requests(e); len(r) > 0 {
		t.Errorf("requested %+v while both answers are expected, want nothing", r)
	}
	for h := uint64(1); h <= minRangeBlocks; h++ {
		piece(e, at(304_000), first.To, first.RequestID, 100)
		if !e.OnBlock(at(304_000), first.To, first.RequestID, h, 100) {
			t.Errorf("block %d of the first answer is not kept", h)
		}
	}
	ended(e, at(304_000), first.To, first.RequestID, 10*minRangeBlocks, 1)
	if r := requests(e); len(r) != 1 || r[0].To != first.To || r[0].From != minRangeBlocks+1 {
		t.Errorf("after the first neighbour's answer requested %+v, want the next blocks from it", r)
	}
	e.PeerDown(at(305_000), second[0].To)
	e.PeerUp(at(305_000), second[0].To, 10*minRangeBlocks, 1)
	if r := requests(e); len(r) != 1 || r[0].To != second[0].To {
		t.Errorf("after the reconnect requested %+v, want a request to %q", r, second[0].To)
	}
}

func TestPeerWithFewerBlocksIsNotPenalized(t *testing.T) {
	e := New(1, 10, nil)
	e.PeerUp(at(0), "a", 50, 1)
	r := requests(e)[0]
	ended(e, at(1), "a", r.RequestID, 9, 1)
	if e.Stats().Failures != 0 || e.Active() {
		t.Errorf("stats %+v, active %v, want no failure and no catch-up if the neighbour's chain ends at height 9", e.Stats(), e.Active())
	}
	e.PeerTip(at(2), "a", 50)
	r = requests(e)[0]
	ended(e, at(3), "a", r.RequestID, 50, 1)
	if e.Stats().Failures != 1 {
		t.Error("an empty answer of a peer that claims to have the blocks is not a failure")
	}
}

func TestRangeBelowBaseIsNotRequested(t *testing.T) {
	e := New(1, 0, nil)
	e.PeerUp(at(0), "a", 100, 60)
	if r := requests(e); len(r) != 1 || r[0].From != 60 {
		t.Errorf("requested %+v, want a range from 60 on, the first block that a has", r)
	}
}

func TestPendingBytesAreBounded(t *testing.T) {
	e := New(1, 0, nil)
	e.PeerUp(at(0), "a", 10_000, 1)
	r := requests(e)[0]
	waiting := 0
	for h := uint64(2); ; { // the block at height 1 never arrives
		e.PeerDown(at(0), "a")
		e.PeerUp(at(0), "a", 10_000, 2)
		rs := requests(e)
		if len(rs) == 0 {
			break
		}
		r = rs[0]
		h = r.From
		e.OnBlock(at(1), "a", r.RequestID, h, MaxBytes)
		ended(e, at(1), "a", r.RequestID, 10_000, 2)
		requests(e)
		if waiting += MaxBytes; waiting > 2*maxPendingBytes {
			t.Fatalf("%d bytes wait for height 1, and more are requested", waiting)
		}
	}
	if waiting < maxPendingBytes/2 {
		t.Errorf("only %d bytes were requested with a limit of %d", waiting, maxPendingBytes)
	}
}

// With random answers, failures, losses and disconnects, every height is fetched, none is requested from two peers at
// once, and the same seed gives the same trace.
func TestCatchesUpWithRandomServers(t *testing.T) {
	run := func(seed uint64) string {
		rng := rand.New(rand.NewPCG(seed, 2))
		e := New(seed, 0, nil)
		const top = 3000
		for i := range 6 {
			e.PeerUp(start, wire.PeerID(fmt.Sprint("p", i)), top, 1)
		}
		now, tip, have, trace := start, uint64(0), map[uint64]bool{}, ""
		var open []sentRequest
		for step := 0; tip < top; step++ {
			if step > 100_000 {
				t.Fatalf("seed %d: stuck at height %d with %d requests open", seed, tip, len(open))
			}
			for _, r := range requests(e) {
				trace += fmt.Sprintln(r)
				for _, o := range open {
					if r.From <= o.Upto && o.From <= r.Upto && o.To != r.To && have[r.From] {
						t.Fatalf("seed %d: %+v overlaps %+v", seed, r, o)
					}
				}
				open = append(open, r)
			}
			now = now.Add(time.Duration(rng.IntN(100)) * time.Millisecond)
			if len(open) > 0 {
				i := rng.IntN(len(open))
				r := open[i]
				open = append(open[:i], open[i+1:]...)
				switch rng.IntN(10) {
				case 0:
					e.RequestFailed(now, r.To, r.RequestID)
				case 1: // the answer is lost, and the request times out
				default:
					stop := r.From + uint64(rng.IntN(minRangeBlocks))
					for h := r.From; h <= min(stop, r.Upto); h++ {
						if e.OnBlock(now, r.To, r.RequestID, h, 1000) {
							have[h] = true
						}
					}
					ended(e, now, r.To, r.RequestID, top, 1)
				}
			}
			for have[tip+1] {
				tip++
			}
			e.Accepted(now, tip)
			if at := e.Deadline(); len(open) == 0 && !at.IsZero() && at.After(now) {
				now = at
			}
			if at := e.Deadline(); !at.IsZero() && !at.After(now) {
				e.Tick(now)
			}
		}
		return trace
	}
	for seed := range uint64(20) {
		first := run(seed)
		if again := run(seed); first != again {
			t.Errorf("seed %d gave two traces", seed)
		}
	}
}

// Preferred neighbours are asked before others that claim to have the blocks.
func TestPreferredPeersAreAskedFirst(t *testing.T) {
	e := New(1, 0, func(p wire.PeerID) bool { return p[2] == '0' })
	for i := range 100 {
		e.PeerUp(at(0), wire.PeerID(fmt.Sprintf("%03d", i)), Gap, 1) // too small a gap for catch-up to begin at once
	}
	for _, n := range e.peers {
		n.tip = 1000
	}
	e.step(at(1))
	requested := requests(e)
	if len(requested) != maxRequests {
		t.Fatalf("%d neighbours are requested, want maxRequests", len(requested))
	}
	preferred := 0
	for _, r := range requested {
		if r.To[2] == '0' {
			preferred++
		}
	}
	if preferred != maxRequests {
		t.Errorf("%d of %d requests go to preferred neighbours, want all", preferred, maxRequests)
	}
}

// If the neighbours have deleted the next block, FirstAvailable reports it. The claims of unpreferred neighbours
// alone are not enough.
func TestNeighboursThatBeginHigher(t *testing.T) {
	liars := map[wire.PeerID]bool{"x": true, "y": true, "z": true}
	e := New(1, 10, func(p wire.PeerID) bool { return !liars[p] })
	want := func(first uint64) {
		t.Helper()
		if got := e.FirstAvailable(); got != first {
			t.Errorf("the first available height is %d, want %d", got, first)
		}
	}
	for p := range liars { // these neighbours are not preferred
		e.PeerUp(start, p, 1<<40, 1<<39)
	}
	want(0)
	e.PeerUp(start, "a", 9000, 5000)
	want(5000)
	e.PeerUp(start, "b", 9000, 4000)
	want(4000)
	e.PeerUp(start, "c", 10, 1)
	want(4000)
	e.PeerUp(start, "d", 10, 1) // half of the preferred neighbours are not ahead
	want(0)
	e.PeerDown(start, "d")
	e.PeerUp(start, "e", 9000, 11)
	want(0)
	if got := requests(e); len(got) != 1 || got[0].To != "e" || got[0].From != 11 {
		t.Errorf("requested %v, want a range from height 11 from e", got)
	}
	e.PeerDown(start, "e")
	want(4000)
}

// Neighbours answer a limited number of requests a second, so that a request for small blocks is for more of them.
func TestRangesOfSmallBlocksAreLonger(t *testing.T) {
	for _, test := range []struct {
		bytes int
		want  uint64 // number of blocks in the next request
	}{{300, maxRangeBlocks}, {10 << 10, 102}, {60 << 10, minRangeBlocks}, {1 << 20, 2}, {4 << 20, 1}} {
		e := New(1, 0, nil)
		e.PeerUp(at(0), "a", 10_000, 1)
		r := requests(e)[0]
		for height := r.From; height <= r.Upto; height++ {
			e.OnBlock(at(10), "a", r.RequestID, height, test.bytes)
		}
		e.Accepted(at(10), r.Upto)
		ended(e, at(10), "a", r.RequestID, 10_000, 1)
		if next := requests(e)[0]; next.From != r.Upto+1 || next.Upto-r.Upto != test.want {
			t.Errorf("after blocks of %d bytes requested %d to %d, want %d blocks", test.bytes, next.From, next.Upto, test.want)
		}
	}
}
