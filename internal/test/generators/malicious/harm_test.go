package malicious

import (
	"fmt"
	"runtime/debug"
	"slices"
	"testing"
	"time"

	"grapevine/internal/test/generators/explore"
)

// The bounds of the harm, against the same run in which the member follows the protocol.
const (
	roundTimeout = time.Second
	// maxSlowdown is the factor by which the p99 latency may grow if the member does not lead. It also applies to each peer's upload.
	maxSlowdown = 1.5
	// maxLeaderDelay is the time that a faulty leader may add to the slowest commit of the undisturbed run: see docs/security.md.
	maxLeaderDelay = 7 * roundTimeout / 2
	// maxFloodDelay is what a flood of valid transactions may add besides. It has a right to its share of each block, and so fills them.
	maxFloodDelay = time.Second
	// saturatedLeaderDelay records a known limit of docs/security.md, and keeps it from getting worse.
	saturatedLeaderDelay = time.Second
	maxMoreHeap          = 64 << 20
	// maxAmplification is the number of additional bytes that an honest peer may upload for each byte that the member uploads.
	// uploadSlack allows for unanswered requests.
	maxAmplification = 4
	uploadSlack      = 1 << 20
)

// confirmations is how many pairs of runs must show a harm, since whole nodes do not repeat exactly.
const confirmations = 3

func TestLargeLastingHarm(t *testing.T) {
	t.Parallel()
	explore.Generator[setup, strategy]{Seeds: []uint64{85}, Make: makeLastingCase, Run: runLastingCase, MaxCPU: 10 * time.Minute, MaxMemory: 4 << 30}.Explore(t)
}

func runLastingCase(t *testing.T, c explore.Case[setup, strategy]) {
	debug.SetGCPercent(200)
	debug.SetMemoryLimit(3 << 30)
	undisturbed := &reference{t: t, setup: c.Setup, strategies: c.Steps, floodDelay: maxFloodDelay}
	if f, found := undisturbed.compare(c.Steps); len(found) > 0 {
		explore.Fail(found[0], "%q in %d of %d runs\nundisturbed, at worst: %v\ndisturbed, the last:   %v", found, confirmations, confirmations, undisturbed.worst, f)
	}
}

// reference has the undisturbed runs of a network.
type reference struct {
	t          *testing.T
	setup      setup
	strategies []strategy    // only the operators' count
	floodDelay time.Duration // what a flood may add to the latency
	runs       int
	worst      figures
}

// atLeast makes sure that there are so many runs.
func (r *reference) atLeast(runs int) {
	for ; r.runs < runs; r.runs++ {
		// A near member that cooperates is a shortcut between all others. The comparison is with the network as it would be without that.
		s, c := r.setup, *r.setup.Lasting
		c.Near, s.Lasting = false, &c
		f, w := measure(r.t, s, r.strategies, nil, 0), &r.worst
		if fmt.Println("undisturbed:", f); f.pending > 0 {
			explore.Fail("a transaction is lost although the member follows the protocol", "%v", f)
		}
		w.p50, w.p99, w.slowest, w.samples = max(w.p50, f.p50), max(w.p99, f.p99), max(w.slowest, f.slowest), f.samples
		w.deposed, w.upload, w.memberUpload = max(w.deposed, f.deposed), max(w.upload, f.upload), max(w.memberUpload, f.memberUpload)
		w.heap, w.peak = max(w.heap, f.heap), max(w.peak, f.peak)
	}
}

// compare returns the last disturbed run, and the harms that each of several runs shows against the worst undisturbed one.
func (r *reference) compare(strategies []strategy) (last figures, found []string) {
	var runs []figures
	for len(runs) == 0 || len(found) > 0 && len(runs) < confirmations {
		r.atLeast(len(runs) + 1)
		last = measure(r.t, r.setup, strategies, &r.worst, r.maxLatency(strategies)+time.Second)
		fmt.Println("disturbed:  ", last)
		runs, found = append(runs, last), r.harms(strategies, last)
		for _, f := range runs {
			again := r.harms(strategies, f)
			found = slices.DeleteFunc(found, func(harm string) bool { return !slices.Contains(again, harm) })
		}
	}
	return last, found
}

// maxLatency returns the bound for the p99, or for every transaction if the member leads.
func (r *reference) maxLatency(strategies []strategy) time.Duration {
	bound := time.Duration(maxSlowdown * float64(r.worst.p99))
	if r.setup.Lasting.Leads {
		bound = r.worst.slowest + maxLeaderDelay + r.setup.Lasting.relayTime(strategies) + time.Duration(r.blockedSuccessors(strategies))*roundTimeout
	}
	if slices.ContainsFunc(strategies, strategy.floods) {
		bound += r.floodDelay
	}
	if r.setup.saturatesLeader(strategies) {
		bound += saturatedLeaderDelay
	}
	return bound
}

// blockedSuccessors returns 1 if the last block of a faulty leader can fill its successor's uplink for most of a round: see docs/security.md.
func (r *reference) blockedSuccessors(strategies []strategy) int {
	if r.setup.Lasting.relayTime(strategies) > roundTimeout/2 {
		return 1
	}
	return 0
}

// harms returns the bounds that a disturbed run exceeds.
func (r *reference) harms(strategies []strategy, f figures) (found []string) {
	check := func(isExceeded bool, harm string) {
		if isExceeded {
			found = append(found, harm)
		}
	}
	amplification := int64(maxAmplification)
	if slices.ContainsFunc(strategies, func(s strategy) bool { return s.Do == push }) { // valid transactions have to reach all peers
		amplification += int64(len(r.setup.Keep))
	}
	if isLost := f.pending > 0 && !f.isCutShort; r.setup.Lasting.Leads {
		check(isLost || f.slowest > r.maxLatency(strategies), "a faulty leader delays a transaction for too long")
	} else {
		check(isLost || f.p99 > r.maxLatency(strategies), "honest transactions are slow or lost")
	}
	check(f.deposed > r.worst.deposed+r.blockedSuccessors(strategies), "a correct leader is deposed")
	check(f.moreHeap > maxMoreHeap, "an honest peer holds too much memory")
	check(f.upload > int64(maxSlowdown*float64(r.worst.upload))+amplification*f.memberUpload+uploadSlack, "an honest peer uploads too much")
	return found
}
