package divergence

import (
	"fmt"
	"testing"
	"time"
)

// honest and wrong return the hashes of a correct replica, and of one that has diverged at height 10.
func honest(height uint64) State { return State{Hash: fmt.Append(nil, "state ", height)} }

func wrong(height uint64) State {
	if height < 10 {
		return honest(height)
	}
	return State{Hash: fmt.Append(nil, "other ", height)}
}

// network returns members by letters: a agrees with honest, d differs, and s is silent. Capitals are orderers.
func network(letters string, open bool) Network {
	n := Network{Open: open}
	for i, l := range letters {
		m := Member{Peer: fmt.Sprint(i), Orderer: l < 'a'}
		switch height := uint64(20 + i); l {
		case 'a', 'A':
			m.Claim = Claim(height, honest(height))
		case 'd', 'D':
			m.Claim = Claim(height, wrong(height))
		}
		n.Members = append(n.Members, m)
	}
	return n
}

func TestOnlyAMajorityDecides(t *testing.T) {
	for _, test := range []struct {
		others              string
		open, diverged, has bool // has: a first height
	}{
		{"", false, false, false},
		{"D", false, false, true},
		{"Da", false, false, false},
		{"Ds", false, false, true},
		{"Dd", false, true, true},
		{"Dda", false, false, true},
		{"Ddd", false, true, true},
		{"DDDsss", false, false, true},
		{"Adddds", false, true, true},
		{"Ddd", true, true, true},
		{"Adddddd", true, false, true}, // one attacker with many identities
		{"DSdddddd", true, false, true},
		{"DDAdd", true, true, true},
		{"ddd", true, false, true},
	} {
		if v := New(1).Compare(network(test.others, test.open), honest); v.Diverged != test.diverged || v.First > 0 != test.has {
			t.Errorf("%+v: the verdict is %+v", test, v)
		}
	}
}

// After a recovery, most members are down or still on the abandoned branch, and their last claims remain.
func TestAnotherBranchIsNoDivergence(t *testing.T) {
	recovered := func(height uint64) State { return State{Block: [32]byte{1}, Hash: honest(height).Hash} }
	if v := New(1).Compare(network("DDD", false), recovered); v.Diverged || len(v.Differing) > 0 {
		t.Errorf("the verdict is %+v", v)
	}
}

func TestFirstHeight(t *testing.T) {
	c, reached := New(1), uint64(12)
	own := func(height uint64) State {
		if height > reached {
			return State{}
		}
		return wrong(height)
	}
	compare := func(height uint64, lie string) Verdict {
		claim := Claim(height, honest(height))
		return c.Compare(Network{Members: []Member{{Peer: "a", Claim: claim}, {Peer: "b", Claim: claim}, {Peer: "c", Claim: claim}, {Peer: "liar", Claim: lie}}}, own)
	}
	want := func(v Verdict, first uint64, when string) {
		t.Helper()
		if v.Diverged != (first > 0) || v.First != first {
			t.Errorf("%s the verdict is %+v, want the first height %d", when, v, first)
		}
	}
	for _, lie := range []string{"", "x", "5", "5:", "0:0000000000000000", "99999999999999999999:00", "-1:00", Claim(1, State{Hash: []byte("lie")})} {
		want(compare(9, lie), 0, "before the fault, with the claim "+lie)
	}
	want(compare(11, Claim(1, State{Hash: []byte("lie")})), 11, "with a lie about height 1")
	want(compare(30, ""), 11, "while the others are ahead")
	reached = 30
	want(compare(30, ""), 11, "later")
	own = honest
	c.Forget()
	want(compare(30, ""), 0, "after a correct replay")
}

// A thousand members execute fifty blocks a second for two minutes, and are then idle.
func TestThousandMembers(t *testing.T) {
	const members, faultAt = 1000, 60 * time.Second
	cores, n := make([]*Core, members), Network{Members: make([]Member, members-1)}
	for i := range cores {
		cores[i] = New(uint64(i))
	}
	start, step := time.Unix(1e9, 0), Interval(members)/4
	heightAt := func(t time.Duration) uint64 { return 1 + uint64(min(t, 2*time.Minute)/(20*time.Millisecond)) }
	own := func(height uint64) State {
		if height >= heightAt(faultAt) {
			return wrong(height)
		}
		return honest(height)
	}
	var found time.Duration
	busy, idle := 0, 0
	for at := time.Duration(0); at < 4*time.Minute; at += step {
		for i := range n.Members {
			claim, changed := cores[i+1].Publish(start.Add(at), members, heightAt(at), honest)
			n.Members[i] = Member{Peer: fmt.Sprint(i), Claim: claim}
			if changed && at > 0 && at <= 2*time.Minute {
				busy++
			} else if changed && at > 3*time.Minute {
				idle++
			}
		}
		if v := cores[0].Compare(n, own); v.Diverged && found == 0 {
			found = at
		}
	}
	t.Logf("%d claims a second under load; found %v after the fault", busy/120, found-faultAt)
	if busy > 120*claimsPerSecond || idle > 0 || found < faultAt || found > faultAt+Interval(members) {
		t.Errorf("%d claims under load and %d while idle; the fault is found at %v", busy, idle, found)
	}
}

// Another member restarts or replays, which says nothing in favour of a diverged replica. Later it really agrees.
func TestVerdictStandsUntilItIsRefuted(t *testing.T) {
	for _, open := range []bool{false, true} {
		c, n := New(1), network("DDD", open)
		for _, claim := range []string{n.Members[0].Claim, "", Claim(5, wrong(5)), Claim(30, honest(30))} {
			n.Members[0].Claim = claim
			if v := c.Compare(n, honest); v.Diverged != (claim != Claim(30, honest(30))) {
				t.Errorf("open: %v; after the claim %q the verdict is %+v", open, claim, v)
			}
		}
	}
}

// The chain grows by ten blocks a second, and a replica stays 4 s behind. So it is ready, but each claim is replaced before the replica
// has executed its block.
func TestReplicaThatStaysBehind(t *testing.T) {
	const lag, faultAt = 40, 10
	c, others, n := New(1), []*Core{New(2), New(3), New(4)}, network("sss", false)
	for tip := uint64(lag); tip < lag+faultAt+100; tip += 5 {
		now := time.Unix(1e9, 0).Add(time.Duration(tip) * 100 * time.Millisecond)
		for i, other := range others {
			n.Members[i].Claim, _ = other.Publish(now, 4, tip, honest)
		}
		own := func(height uint64) State {
			if height > tip-lag {
				return State{}
			}
			return wrong(height)
		}
		if c.Publish(now, 4, tip-lag, own); c.Compare(n, own).Diverged {
			return
		}
	}
	t.Error("the replica does not know that it has diverged, 10 s after it has executed that block")
}

// Each case has a claim of another member at height 2,000, whose results are equal to this replica's except at one height.
func TestResultsAreCompared(t *testing.T) {
	const tip = 2000
	states := func(hash string, otherAt, unknownAt uint64) func(uint64) State {
		return func(height uint64) State {
			s := State{Block: [32]byte{1}, Hash: []byte(hash), Results: 2*height + 1}
			switch height {
			case otherAt:
				s.Results += 2
			case unknownAt:
				s.Results = 0
			}
			return s
		}
	}
	for name, test := range map[string]struct {
		ours, theirs        func(uint64) State
		isShort             bool
		agreeing, differing int
	}{
		"equal":                     {states("h", 0, 0), states("h", 0, 0), false, 1, 0},
		"an earlier block":          {states("h", 0, 0), states("h", tip-window+1, 0), false, 0, 1},
		"no hash":                   {states("", 0, 0), states("", tip, 0), false, 0, 1},
		"another hash":              {states("h", 0, 0), states("x", 0, 0), false, 0, 1},
		"they have a copy":          {states("h", 0, 0), states("h", tip-9, tip-5), false, 1, 0},
		"we have a copy":            {states("h", 0, tip-5), states("h", 0, 0), false, 1, 0},
		"an earlier release":        {states("h", 0, 0), states("h", tip, 0), true, 1, 0},
		"its other hash":            {states("h", 0, 0), states("x", 0, 0), true, 0, 1},
		"an earlier one, no hashes": {states("", 0, 0), states("", tip, 0), true, 0, 0},
	} {
		claim, _ := New(2).Publish(time.Now(), 2, tip, test.theirs)
		if test.isShort {
			claim = Short(claim)
		}
		c := New(1)
		c.Publish(time.Now(), 2, tip, test.ours)
		if v := c.Compare(Network{Members: []Member{{Claim: claim}}}, test.ours); v.Agreeing != test.agreeing || len(v.Differing) != test.differing {
			t.Errorf("%s: the verdict on %q is %+v", name, claim, v)
		}
	}
}

// Earlier releases compare this text with their own.
func TestShortClaimIsUnchanged(t *testing.T) {
	claim, _ := New(1).Publish(time.Now(), 2, 7, func(uint64) State { return State{Block: [32]byte{0xab}, Hash: []byte("abc"), Results: 1} })
	if want := "7:ab00000000000000:ba7816bf8f01cfea"; Short(claim) != want || claim != want+":7:0000000000000007" {
		t.Errorf("the claim is %q, and its short form %q", claim, Short(claim))
	}
}
