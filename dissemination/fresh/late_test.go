package fresh

import (
	"fmt"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// cold returns the announcement of a block none of whose transactions is in the pool, by a peer that has the whole
// block.
func cold(n byte) announcement {
	a := ann(n, uint64(n), 0, 1, 2, 3)
	a.Complete = true
	return a
}

// nextFetch ticks until a request is sent, and returns the request and the time until then.
func nextFetch(t *testing.T, e *Engine, from time.Time) (sentMessage[*message.Fetch], time.Duration) {
	t.Helper()
	for now := from; now.Sub(from) < time.Minute; now = e.Deadline() {
		if now != from {
			e.Tick(now)
		}
		if f := messages[*message.Fetch](e.Effects()); len(f) > 0 {
			return f[0], now.Sub(from)
		}
	}
	t.Fatal("no request was sent within a minute")
	return sentMessage[*message.Fetch]{}, 0
}

// lateAnswer returns an engine that is receiving a late answer, and has one more source.
func lateAnswer(t *testing.T) (*Engine, *message.Fetch) {
	e := New(Config{Fanout: 10}, 1, start, block.Tip{})
	for _, p := range []wire.PeerID{"a", "b", "c"} {
		e.PeerUp(start, p, 0)
	}
	hear(e, at(0), "a", cold(1))
	f, _ := nextFetch(t, e, at(0))
	e.Tick(at(500))
	hear(e, at(550), "b", cold(1))
	g, _ := nextFetch(t, e, at(550))
	bring(e, at(2000), "a", f.Msg.RequestID, f.Msg.Block, 0)
	refuse(e, at(2100), "b", g.Msg.RequestID, f.Msg.Block)
	hear(e, at(2150), "c", cold(1))
	e.Effects()
	return e, f.Msg
}

func TestSenderOfALateAnswerDisconnects(t *testing.T) {
	e, _ := lateAnswer(t)
	e.PeerDown(at(2200), "a")
	if f, took := nextFetch(t, e, at(2200)); took > 0 || f.To[0] != "c" {
		t.Errorf("%q is asked after %v, want c at once", f.To, took)
	}
}

func TestLateAnswerEndsWithARefusal(t *testing.T) {
	e, f := lateAnswer(t)
	refuse(e, at(2200), "a", f.RequestID, f.Block)
	if f, took := nextFetch(t, e, at(2200)); took > 0 {
		t.Errorf("%q is asked after %v, want another source at once", f.To, took)
	}
}

// A peer gets no second request for a block while its late answer is expected. Other sources, which announce the
// block later, are asked.
func TestNoSecondRequestWhileAnAnswerIsExpected(t *testing.T) {
	e := New(Config{Fanout: 10}, 1, start, block.Tip{})
	e.PeerUp(start, "a", 0)
	e.PeerUp(start, "b", 0)
	hear(e, start, "a", cold(1))
	nextFetch(t, e, start)
	now := start
	for now.Sub(start) < 5*time.Minute {
		now = e.Deadline()
		e.Tick(now)
		if f := messages[*message.Fetch](e.Effects()); len(f) > 0 {
			t.Fatalf("after %v the engine sent %+v to a, want no second request", now.Sub(start), f)
		}
	}
	hear(e, now, "b", cold(1))
	if f, took := nextFetch(t, e, now); f.To[0] != "b" || took > 0 {
		t.Errorf("%q is asked after %v: want b at once", f.To, took)
	}
	e.PeerDown(now, "a")
	e.PeerUp(now, "a", 0)
	hear(e, now, "a", cold(1))
	if f, _ := nextFetch(t, e, now); f.To[0] != "a" {
		t.Errorf("after a reconnects %q is asked, want a", f.To)
	}
}

// requests runs the engine for a while, and returns the requests that it sends, with their times. The function again
// returns further announcements, which the hostile peer sends. Requests to the peer refusing are refused at once.
func requests(e *Engine, from, upto int, refusing wire.PeerID, again func(ms int) (announcement, bool)) (asked []sentMessage[*message.Fetch], when []int) {
	for ms := from; ms < upto; ms += 10 {
		if a, ok := again(ms); ok {
			e.OnAnnounce(at(ms), "hostile", &a.Announce, nil)
		}
		if d := e.Deadline(); !d.IsZero() && !d.After(at(ms)) {
			e.Tick(at(ms))
		}
		for _, f := range messages[*message.Fetch](e.Effects()) {
			asked, when = append(asked, f), append(when, ms)
			if f.To[0] == refusing {
				refuse(e, at(ms), refusing, f.Msg.RequestID, f.Msg.Block)
			}
		}
	}
	return asked, when
}

// Repeated announcements of a block do not postpone the next round of requests.
func TestAnnouncementsDoNotPostponeTheNextRound(t *testing.T) {
	e := New(Config{Fanout: 10, Mode: PushOnly}, 1, start, block.Tip{})
	e.PeerUp(start, "honest", 0)
	e.PeerUp(start, "hostile", 0)
	hear(e, at(0), "honest", cold(1))
	f, _ := nextFetch(t, e, at(0))
	refuse(e, at(1), "honest", f.Msg.RequestID, f.Msg.Block) // because its queue was full
	asked, when := requests(e, 10, 2000, "hostile", func(ms int) (announcement, bool) { return cold(1), ms%400 == 0 })
	for i, f := range asked {
		if f.To[0] == "honest" {
			if when[i] > 1000 { // the next round begins one time-out after the last request
				t.Errorf("the peer that has the block is asked again after %d ms, want 900", when[i])
			}
			return
		}
	}
	t.Error("the peer that has the block is not asked again")
}

// Prefilled transactions do not extend the request to a silent peer.
func TestPrefillGivesASilentPeerNoTime(t *testing.T) {
	e := New(Config{Fanout: 10}, 1, start, block.Tip{})
	for _, p := range []wire.PeerID{"silent", "honest", "hostile"} {
		e.PeerUp(start, p, 0)
	}
	a := cold(1)
	a.Block.Txs = 200
	e.OnAnnounce(at(0), "silent", &a.Announce, nil)
	e.OnAnnounce(at(1), "honest", &a.Announce, nil)
	asked, when := requests(e, 10, 5000, "", func(ms int) (announcement, bool) {
		again := a
		again.PrefillIndexes, again.PrefillSizes = []uint32{uint32(ms / 400)}, []int{txBytes}
		return again, ms%400 == 0
	})
	if len(asked) < 2 || asked[1].To[0] != "honest" || when[1] > 510 {
		t.Errorf("asked are %+v at %v ms: want the silent peer, and the honest one 500 ms later", asked, when)
	}
}

// One answer after ten minutes hardly changes the time-out.
func TestOneVeryLateAnswer(t *testing.T) {
	e := engine("a")
	e.fetcher.sampleAnswer(10 * time.Minute)
	for range 15 {
		e.fetcher.sampleAnswer(10 * time.Millisecond)
	}
	if e.fetcher.timeout > DefaultFetchTimeout {
		t.Errorf("after 15 answers within 10 ms the time-out is %v", e.fetcher.timeout)
	}
}

// Tips and announcements that do not answer a pull do not postpone the pull for a gap.
func TestUnrequestedAnswersDoNotPostponeAPull(t *testing.T) {
	for name, say := range map[string]func(e *Engine, now time.Time){
		"tips": func(e *Engine, now time.Time) { e.OnTip(now, "hostile", &message.Tip{Height: 1}) },
		"announcements": func(e *Engine, now time.Time) {
			a := cold(3)
			a.Pulled = true
			hear(e, now, "hostile", a)
		},
	} {
		e := New(Config{Fanout: 10, PullEvery: time.Hour}, 1, start, block.Tip{})
		e.PeerUp(start, "honest", 0)
		e.PeerUp(start, "hostile", 0)
		e.Effects()
		hear(e, at(0), "honest", cold(3)) // blocks 1 and 2 are missing
		pulled := false
		for ms := 0; ms < 5000 && !pulled; ms += 10 {
			if ms%50 == 0 {
				say(e, at(ms))
			}
			if !e.Deadline().After(at(ms)) {
				e.Tick(at(ms))
			}
			for _, p := range messages[*message.Pull](e.Effects()) {
				pulled = pulled || p.To[0] == "honest"
			}
		}
		if !pulled {
			t.Errorf("%s: no pull was sent to the honest peer", name)
		}
	}
}

// Sources that have failed to deliver a block are replaced by later ones.
func TestFailedSourcesMakeRoomForOthers(t *testing.T) {
	e := New(Config{Fanout: 10, Mode: PushOnly}, 1, start, block.Tip{})
	for i := range maxSources + 1 {
		e.PeerUp(start, wire.PeerID(fmt.Sprintf("liar %02d", i)), 0)
	}
	e.PeerUp(start, "honest", 0)
	for i := range maxSources + 1 {
		hear(e, at(0), wire.PeerID(fmt.Sprintf("liar %02d", i)), cold(1))
	}
	asked := map[wire.PeerID]bool{}
	for ms := 0; ms < 10_000; ms += 50 {
		if ms == 1000 {
			hear(e, at(ms), "honest", cold(1))
		}
		e.Tick(at(ms))
		for _, f := range messages[*message.Fetch](e.Effects()) {
			asked[f.To[0]] = true
			if f.To[0] != "honest" {
				refuse(e, at(ms), f.To[0], f.Msg.RequestID, f.Msg.Block)
			}
		}
	}
	if !asked["honest"] {
		t.Errorf("%d sources were asked, but not the honest one", len(asked))
	}
}

// If an answer arrives very slowly, another source is asked, too.
func TestVerySlowAnswersAreReplaced(t *testing.T) {
	e := New(Config{Fanout: 10, Mode: PushOnly}, 1, start, block.Tip{})
	e.PeerUp(start, "slow", 0)
	e.PeerUp(start, "honest", 0)
	indexes := make([]uint32, 100)
	for i := range indexes {
		indexes[i] = uint32(i)
	}
	n := ann(1, 1, indexes...)
	n.Complete, n.Block.Txs, n.Block.BodyBytes = true, len(indexes), len(indexes)*txBytes
	hear(e, at(0), "slow", n)
	hear(e, at(1), "honest", n)
	f := messages[*message.Fetch](e.Effects())[0]
	for i := range 50 {
		now := at(400 * (i + 1))
		bring(e, now, "slow", f.Msg.RequestID, f.Msg.Block, uint32(i))
		e.Tick(now)
		for _, g := range messages[*message.Fetch](e.Effects()) {
			if g.To[0] == "honest" {
				if i > 6 {
					t.Errorf("another source is asked after %d ms, want at most 2800", 400*(i+1))
				}
				return
			}
		}
	}
	t.Error("no other source is asked")
}
