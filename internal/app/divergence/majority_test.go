package divergence

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

// replica returns the states of a replica whose hashes and results depend on two letters, from height 10 on.
func replica(hash, results byte) func(uint64) State {
	return func(height uint64) State {
		if height < 10 {
			return State{Hash: honest(height).Hash, Results: 1}
		}
		return State{Hash: append(honest(height).Hash, hash), Results: height * uint64(results)}
	}
}

// exchange lets replicas compare their claims, and returns the verdict of the first. Each has one letter of hashes and of
// results. Their claims are stride blocks apart.
func exchange(first *Core, hashes, results string, stride int) Verdict {
	cores := []*Core{first}
	for len(cores) < len(hashes) {
		cores = append(cores, New(1))
	}

	now := time.Unix(1e9, 0)
	all := make([]Member, len(cores))
	verdicts := make([]Verdict, len(cores))
	for round := range 3 {
		now = now.Add(time.Minute)
		for i, c := range cores {
			own := replica(hashes[i], results[i])
			claim, _ := c.Publish(now, len(all), uint64(20+stride*(10*round+i)), own)
			c.Publish(now, len(all), 100, own)
			all[i] = Member{Peer: fmt.Sprint(i), Claim: claim, Confirmation: verdicts[i].Confirmation}
		}
		for i, c := range cores {
			others := slices.Delete(slices.Clone(all), i, i+1)
			verdicts[i] = c.Compare(Network{Members: others}, replica(hashes[i], results[i]))
		}
	}
	return verdicts[0]
}

func TestOnlyAUnitedMajorityIsBetter(t *testing.T) {
	for _, test := range []struct {
		hashes, results    string
		diverged, outvoted bool
	}{
		{"aaaa", "abcd", false, false},
		{"aaaa", "abbc", false, false},
		{"aaab", "abcd", false, false},
		{"aaaa", "abbb", true, true},
		{"aaaaa", "abbbc", true, true},
		{"abbb", "aaaa", true, true},
		{"abcd", "aaaa", true, false},
	} {
		for stride := range 2 {
			v := exchange(New(1), test.hashes, test.results, stride)
			if v.Diverged != test.diverged || v.Outvoted != test.outvoted || len(v.Differing) != len(test.hashes)-1 {
				t.Errorf("%+v, with claims %d blocks apart: the verdict is %+v", test, stride, v)
			}
		}
	}
}

// Release 0.5.0 has stored such a finding at every peer.
func TestDisunitedResultsLiftAStoredFinding(t *testing.T) {
	c := New(1)
	c.Restore(Finding{First: 10, Differing: 3, Members: 4})
	if v := exchange(c, "aaaa", "abcd", 0); v.Diverged {
		t.Errorf("the verdict is %+v", v)
	}
}

func TestOneMembersConfirmationDecidesNothing(t *testing.T) {
	n := network("ddd", false)
	n.Members[0].Confirmation = "1000"
	if v := New(1).Compare(n, honest); v.Outvoted {
		t.Errorf("the verdict is %+v", v)
	}
}
