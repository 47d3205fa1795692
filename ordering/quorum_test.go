package ordering

import (
	"errors"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestStartupQuorum(t *testing.T) {
	here := func(name string, height uint64) Member { return Member{Name: name, Answer: true, Height: height} }
	named := func(name string, height uint64) Member {
		return Member{Name: name, Answer: true, Height: height, Named: true}
	}
	gone := func(name string, height uint64) Member { return Member{Name: name, Height: height} }
	knew := func(name string, answers bool) Member {
		return Member{Name: name, Answer: answers, Height: 5, Expected: true}
	}
	slow := func(name string) Member { return Member{Name: name, Answer: true, Height: 5, Ahead: -2 * time.Hour} }
	list := func(connected, heard, silent int) (all []Member) { // of the genesis
		for i := range connected + heard + silent {
			all = append(all, Member{Name: "p", Answer: i < connected, Reported: i < connected+heard, Height: 5, Expected: true})
		}
		return all
	}
	type look struct {
		after      time.Duration // since the start
		tip, known uint64
		others     []Member
		why        string // the error's; empty: it may sign
	}
	for name, c := range map[string]struct {
		roll  StartupQuorum
		looks []look
	}{
		"alone": {StartupQuorum{Alone: true}, []look{{0, 5, 0, nil, ""}}},
		"never known anybody": {StartupQuorum{NoKnownPeers: true}, []look{
			{0, 5, 0, nil, "listens"}, {29 * time.Second, 5, 0, nil, "signs alone"}, {30 * time.Second, 5, 0, nil, ""}}},
		"somebody comes while it listens": {StartupQuorum{NoKnownPeers: true}, []look{
			{0, 5, 0, nil, "listens"}, {20 * time.Second, 5, 0, []Member{here("a", 9)}, "height 9"}, {40 * time.Second, 5, 0, []Member{here("a", 9)}, "height 9"}}},
		"nobody": {StartupQuorum{}, []look{{time.Hour, 5, 0, nil, "--alone"}}},
		"known and silent": {StartupQuorum{}, []look{
			{time.Hour, 5, 0, []Member{gone("a", 5)}, "--alone"}}},
		"all answer": {StartupQuorum{}, []look{
			{0, 5, 0, []Member{here("a", 5), here("b", 4)}, "just answered"},
			{2 * time.Second, 5, 0, []Member{here("a", 5), here("b", 4)}, ""}}},
		"one does not": {StartupQuorum{}, []look{
			{time.Second, 5, 0, []Member{here("a", 5), gone("b", 4)}, "just answered"},
			{9 * time.Second, 5, 0, []Member{here("a", 5), gone("b", 4)}, "waits for b"},
			{11 * time.Second, 5, 0, []Member{here("a", 5), gone("b", 4)}, ""}}},
		"an old copy": {StartupQuorum{}, []look{
			{0, 5, 0, []Member{here("a", 9)}, "height 9"},
			{20 * time.Second, 5, 0, []Member{here("a", 9)}, "height 9"},
			{40 * time.Second, 7, 0, []Member{here("a", 9)}, "height 9"}, // it grows
			{60 * time.Second, 9, 0, []Member{here("a", 9)}, ""}}},
		"an old copy, says the record of one that is away": {StartupQuorum{}, []look{
			{0, 5, 0, []Member{here("a", 5), gone("b", 9)}, "b reports height 9"}}},
		"a lie": {StartupQuorum{}, []look{
			{0, 5, 0, []Member{here("a", 5), here("liar", 1<<40)}, "liar"},
			{29 * time.Second, 5, 0, []Member{here("a", 5), here("liar", 1<<40)}, "liar"},
			{30 * time.Second, 5, 0, []Member{here("a", 5), here("liar", 1<<40)}, ""}}},
		"most report more, and no block arrives": {StartupQuorum{}, []look{
			{0, 4, 0, []Member{knew("a", true), knew("b", true), here("c", 4)}, "height 5"},
			{time.Hour, 4, 0, []Member{knew("a", true), knew("b", true), here("c", 4)}, "height 5"},
			{2 * time.Hour, 4, 0, []Member{knew("a", false), knew("b", false), here("c", 4)}, "1 of the 3"}}},
		"many strangers lie": {StartupQuorum{}, []look{
			{0, 5, 0, []Member{named("a", 9), named("b", 9), knew("c", true)}, "height 9"},
			{30 * time.Second, 5, 0, []Member{named("a", 9), named("b", 9), knew("c", true)}, ""}}},
		"an outage refutes no report": {StartupQuorum{}, []look{
			{0, 5, 0, []Member{here("a", 9), here("b", 5)}, "height 9"},
			{time.Minute, 5, 0, nil, "no other peer"},
			{time.Minute + time.Second, 5, 0, []Member{here("a", 9), here("b", 5)}, "height 9"}}},
		"with several orderers, reports outlast their connections": {StartupQuorum{Growing: true}, []look{
			{0, 5, 0, []Member{named("a", 9), named("b", 9), named("c", 5)}, "just answered"},
			{time.Minute, 5, 0, []Member{named("c", 5)}, "height 9"},
			{time.Hour, 5, 0, []Member{named("c", 5)}, "height 9"},
			{2 * time.Hour, 9, 0, []Member{named("c", 9)}, ""}}},
		"the header of an orderer that has been removed": {StartupQuorum{Growing: true}, []look{
			{0, 5, 900, []Member{here("a", 5), here("liar", 900)}, "just answered"},
			{2 * time.Second, 5, 900, []Member{here("a", 5), here("liar", 900)}, "height 900"},
			{time.Minute, 5, 0, []Member{here("a", 5), here("liar", 900)}, ""}}},
		"a lie of the only named member": {StartupQuorum{}, []look{
			{0, 5, 0, []Member{here("a", 5), named("liar", 9)}, "liar"},
			{30 * time.Second, 5, 0, []Member{here("a", 5), named("liar", 9)}, ""}}},
		"a header of its own": {StartupQuorum{}, []look{
			{time.Hour, 5, 6, []Member{here("a", 5)}, "with its signature"},
			{2 * time.Hour, 5, 6, []Member{here("a", 5)}, "with its signature"},
			{3 * time.Hour, 6, 6, []Member{here("a", 6)}, ""}}},
		"the home knew others": {StartupQuorum{}, []look{
			{0, 5, 0, []Member{here("new", 0), knew("a", false), knew("b", false)}, "1 of the 3 peers that this home knew last"},
			{time.Hour, 5, 0, []Member{here("new", 5), knew("a", false), knew("b", false)}, "missing are a, b; start them, or if they run, let them connect to this peer; if they will never run again, retire them"},
			{2 * time.Hour, 5, 0, []Member{here("new", 5), knew("a", true), knew("b", false)}, "just answered"},
			{2*time.Hour + 9*time.Second, 5, 0, []Member{here("new", 5), knew("a", true), knew("b", false)}, "waits for b to answer, for at most 10s; if they will never run again, retire them"},
			{2*time.Hour + 10*time.Second, 5, 0, []Member{here("new", 5), knew("a", true), knew("b", false)}, ""}}},
		"all that the home knew are gone": {StartupQuorum{}, []look{
			{0, 5, 0, []Member{knew("a", false)}, "start a; if they will never run again, retire them"}}},
		"one of several orderers cannot retire the others": {StartupQuorum{Growing: true}, []look{
			{0, 5, 0, []Member{knew("a", false)}, "start a; the last resort"},
			{0, 5, 0, []Member{knew("a", true), knew("b", false), knew("c", false)}, "let them connect to this peer; the last resort"}}},
		"it was cut off with one that does not know the latest blocks": {StartupQuorum{}, []look{
			{0, 5, 0, []Member{knew("a", true), knew("b", false), knew("c", false)}, "2 of the 4"},
			{time.Hour, 5, 0, []Member{knew("a", true), knew("b", true), knew("c", false)}, "just answered"},
			{time.Hour + time.Second, 5, 0, []Member{knew("a", true), knew("b", true), {Name: "c", Answer: true, Expected: true, Height: 6}}, "c reports height 6"},
			{time.Hour + 20*time.Second, 6, 0, []Member{knew("a", true), knew("b", true), {Name: "c", Answer: true, Expected: true, Height: 6}}, ""}}},
		"a list": {StartupQuorum{Listed: true}, []look{
			{0, 5, 0, []Member{knew("a", true), knew("b", false), knew("c", false)}, "2 of the 4 peers that the rules list have answered, itself included, want the majority; missing are b, c; start them, or if they run, let them connect to this peer; the last resort forks the chain"},
			{3 * time.Hour, 5, 0, []Member{knew("a", true), knew("b", true), knew("c", false)}, "just answered"},
			{4 * time.Hour, 5, 0, []Member{knew("a", true), knew("b", true), knew("c", false)}, ""}}},
		"a list of more than it is connected to": {StartupQuorum{Listed: true, Degree: 8}, []look{
			{0, 5, 0, list(1, 50, 0), "2 peers have answered, itself included, want most of the 8"},
			{time.Hour, 5, 0, list(8, 16, 25), "25 of the 50 peers that the rules list"},
			{2 * time.Hour, 5, 0, list(8, 17, 24), "just answered"},
			{3 * time.Hour, 5, 0, list(8, 17, 24), ""}}},
		"nobody waits for those that others hear": {StartupQuorum{Listed: true, Degree: 8}, []look{
			{0, 5, 0, list(8, 41, 0), "just answered"},
			{2 * time.Second, 5, 0, list(8, 41, 0), ""}}},
		"a list of no more than it is connected to": {StartupQuorum{Listed: true, Degree: 8}, []look{
			{0, 5, 0, list(7, 8, 0), "8 of the 16 peers"},
			{time.Hour, 5, 0, list(8, 7, 0), "just answered"},
			{2 * time.Hour, 5, 0, list(8, 7, 0), ""}}},
		"a clock far ahead": {StartupQuorum{}, []look{
			{0, 5, 0, []Member{slow("a"), slow("b"), here("c", 5)}, "ahead of those of 2 of 3 peers, by 2h"},
			{time.Hour, 5, 0, []Member{slow("a"), slow("b"), here("c", 5)}, "ahead"},
			{2 * time.Hour, 5, 0, []Member{here("a", 5), slow("b"), here("c", 5)}, "just answered"},
			{3 * time.Hour, 5, 0, []Member{here("a", 5), slow("b"), here("c", 5)}, ""}}},
		"clocks of strangers": {StartupQuorum{}, []look{
			{0, 5, 0, []Member{slow("a"), slow("b"), {Name: "c", Answer: true, Height: 5, Named: true}}, "just answered"},
			{2 * time.Second, 5, 0, []Member{slow("a"), slow("b"), {Name: "c", Answer: true, Height: 5, Named: true}}, ""}}},
		"once is enough": {StartupQuorum{}, []look{
			{0, 5, 0, []Member{here("a", 5)}, "just"},
			{2 * time.Second, 5, 0, []Member{here("a", 5)}, ""},
			{3 * time.Second, 5, 9, []Member{gone("a", 99)}, ""}}},
	} {
		r := c.roll
		for i, l := range c.looks {
			err := r.Wait(time.Unix(1e9, 0).Add(l.after), l.tip, l.known, l.others)
			switch {
			case l.why == "" && err != nil, l.why != "" && (err == nil || !strings.Contains(err.Error(), l.why)):
				t.Errorf("%s, look %d: %v, want %q", name, i, err, l.why)
			}
			if r.Reached() != (err == nil) {
				t.Errorf("%s, look %d: over %v, error %v", name, i, r.Reached(), err)
			}
		}
	}
}

// An orderer that waits for other peers signs nothing, whatever its lock's status, and does not
// reset its lock. It logs each reason once.
func TestSoloWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t)
		var why atomic.Pointer[error]
		say := func(err error) { why.Store(&err) }
		say(errors.New("nobody has answered"))
		b.cfg.Wait = func(time.Time, uint64) error { return *why.Load() }
		b.cfg.Reset = true
		one := b.net.on(b.net.start(), 1)
		if err := b.testLedger.append(one); err != nil {
			t.Fatal(err)
		}
		stop := b.run(t)
		if s, err := NewSolo(b.solo.cfg); err != nil || s.Ready() == nil {
			t.Fatalf("an orderer is ready before it has run, or NewSolo fails: %v", err)
		}
		b.offer(t, 5)
		wait(time.Minute)
		if got := b.solo.Ready(); len(b.all()) > 0 || mustOpenLock(t, b.path).Height() != 0 || got == nil || !strings.Contains(got.Error(), "nobody has answered") {
			t.Fatalf("blocks are %q, the lock is at %d, ready: %v", b.blocks(), mustOpenLock(t, b.path).Height(), got)
		}
		say(errors.New("another reason"))
		wait(time.Minute)
		say(nil)
		wait(time.Second)
		wantStop(t, stop())
		if b.blocks() != "2:1" || b.solo.Ready() != nil {
			t.Errorf("blocks are %q, ready: %v", b.blocks(), b.solo.Ready())
		}
		if log := b.log.String(); strings.Count(log, "level=WARN msg=\"orderer signs nothing yet\" why=\"nobody has answered\"") != 1 ||
			strings.Count(log, "level=WARN msg=\"orderer signs nothing yet\" why=\"another reason\"") != 1 || strings.Count(log, "\n") != 5 || !strings.Contains(log, "enough peers have answered") {
			t.Errorf("the log says %q", log)
		}
	})
}

// The file of a lost lock is written when the lock is reset.
func TestLostLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t)
		if err := os.Remove(b.path); err != nil {
			t.Fatal(err)
		}
		b.cfg.Lock, b.cfg.Reset = LostLock(b.path, b.net.ID()), true
		one := b.net.on(b.net.start(), 1)
		if err := b.testLedger.append(one); err != nil {
			t.Fatal(err)
		}
		stop := b.run(t)
		wait(time.Second)
		wantStop(t, stop())
		if l := mustOpenLock(t, b.path); l.Height() != 1 || l.ID() != one.ID() {
			t.Errorf("the lock is at %d, %s, want 1, %s", l.Height(), l.ID(), one.ID())
		}
	})
}

// Other orderers extend the chain while this orderer starts. It has caught up when it has the height that the chain had when the others
// answered, although it never has all of their blocks. A false claim delays it for a while only.
func TestStartupQuorumOfAGrowingChain(t *testing.T) {
	for _, liar := range []bool{false, true} {
		q := StartupQuorum{Growing: true}
		start := time.Unix(1e9, 0)
		var reached time.Duration
		for second := range 200 {
			now, height := start.Add(time.Duration(second)*time.Second), uint64(1000+10*second)
			others := []Member{{Name: "a", Answer: true, Reported: true, Height: height}, {Name: "b", Answer: true, Reported: true, Height: height - 1}}
			if liar {
				others[0].Height = 1 << 40
			}
			own := min(height-2, uint64(300*second)) // it catches up, and then is two blocks behind
			if err := q.Wait(now, own, height, others); err == nil {
				reached = now.Sub(start)
				break
			} else if second > 3 && !strings.Contains(err.Error(), "catches up") {
				t.Fatal(err)
			}
		}
		if most := 10 * time.Second; !liar && (reached == 0 || reached > most) {
			t.Errorf("the quorum is reached after %v, want at most %v", reached, most)
		}
		if liar && (reached < claimTimeout || reached > 2*claimTimeout) {
			t.Errorf("with a false claim the quorum is reached after %v", reached)
		}
	}
}

// One of several orderers has signed a header at a great height. It delays the start of another one only while it reports that height.
func TestStartupQuorumAfterAFalseHeader(t *testing.T) {
	q, start := StartupQuorum{Growing: true}, time.Unix(1e9, 0)
	others := []Member{{Name: "honest", Answer: true, Reported: true, Height: 10}, {Name: "faulty", Answer: true, Reported: true, Height: 1 << 40}}
	for second := range 100 {
		if q.Wait(start.Add(time.Duration(second)*time.Second), 10, 1<<40, others) == nil {
			t.Fatalf("the quorum is reached after %d s, although a header and a member show a longer chain", second)
		}
	}
	if err := q.Wait(start.Add(100*time.Second), 10, 1<<40, others[:1]); err != nil {
		t.Errorf("without the faulty orderer: %v", err)
	}
}

// An orderer needs minutes to catch up, and cannot verify the latest headers, since the rules have changed. It does not count as caught up
// below the height that most members report: it would take a set in which it has voted for a new one.
func TestStartupQuorumDuringALongCatchUp(t *testing.T) {
	q, start := StartupQuorum{Growing: true}, time.Unix(1e9, 0)
	others := []Member{{Name: "a", Answer: true, Height: 1000}, {Name: "b", Answer: true, Height: 1000}, {Name: "faulty", Answer: true}}
	for second := range 101 {
		if err := q.Wait(start.Add(time.Duration(second)*time.Second), uint64(10*second), 0, others); (err == nil) != (second == 100) {
			t.Fatalf("at height %d: %v", 10*second, err)
		}
	}
}

// A faulty orderer of BFT signs a header at a great height, and keeps reporting that height. The others begin nevertheless.
func TestStartupQuorumOutvotesAFalseHeader(t *testing.T) {
	q, start := StartupQuorum{Growing: true, Byzantine: true}, time.Unix(1e9, 0)
	others := []Member{{Name: "a", Answer: true}, {Name: "b", Answer: true}, {Name: "faulty", Answer: true, Height: 1 << 40}}
	for now := start; q.Wait(now, 0, 1<<40, others) != nil; now = now.Add(time.Second) {
		if now.Sub(start) > 2*claimTimeout {
			t.Fatal("the orderer still waits")
		}
	}
}

// The orderer can dial only one member, whose clock is wrong or agrees with those of all others.
func TestOneMembersClockDoesNotStopTheOrderer(t *testing.T) {
	for _, c := range []struct {
		named, others time.Duration
		wantError     bool
	}{{-time.Hour, 0, false}, {0, -time.Hour, false}, {-time.Hour, -time.Hour, true}} {
		other := Member{Answer: true, Ahead: c.others}
		if err := checkClock([]Member{{Answer: true, Named: true, Ahead: c.named}, other, other}); (err != nil) != c.wantError {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

// Half of the members are behind too. Old blocks arrive for minutes, below the height of an outdated lock.
func TestNoReportTimesOutWhileOldBlocksArrive(t *testing.T) {
	start, others := time.Unix(1e9, 0), []Member{{Name: "a", Answer: true, Height: 900}, {Name: "b", Answer: true}}
	for _, q := range []StartupQuorum{{}, {Growing: true}} {
		for after := time.Duration(0); after < 3*time.Minute; after += 10 * time.Second {
			if q.TipTime = start.Add(after - time.Hour); q.Wait(start.Add(after), 500, 0, others) == nil {
				t.Fatalf("growing: %v; it may sign after %v", q.Growing, after)
			}
		}
		if err := q.Wait(start.Add(4*time.Minute), 500, 0, others); err != nil {
			t.Errorf("growing: %v; after a minute without a block: %v", q.Growing, err)
		}
	}
}
