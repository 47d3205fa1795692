package reach

import (
	"fmt"
	"math/bits"
	"slices"

	"grapevine/block"
)

// The states of a pair of peers, as the API spells them.
const (
	Connected  = "connected"  // one of them reaches the other, which suffices for both directions
	Apart      = "apart"      // whichever has answered does not reach the other
	TooOld     = "too_old"    // neither has answered, and the software of one cannot
	Unanswered = "unanswered" // neither has answered
)

// Answers are the answers of peers to one inquiry.
type Answers map[block.PublicKey]Answer

// Between returns the state of two peers, and for a pair that is apart what each has found. One claim of a connection
// counts, so that a faulty peer cannot deny it.
func (all Answers) Between(first, second block.PublicKey) (state, reason string) {
	forth, hasForth := all[first].About(second)
	back, hasBack := all[second].About(first)
	switch {
	case forth.HasWay() || back.HasWay():
		return Connected, ""
	case hasForth || hasBack:
		return Apart, fmt.Sprintf("the first %s; the second %s", all[first].failure(second), all[second].failure(first))
	case all[first].IsOld || all[second].IsOld:
		return TooOld, ""
	}
	return Unanswered, ""
}

// failure says why the peer that has answered has no way to another one.
func (a Answer) failure(to block.PublicKey) string {
	f, found := a.About(to)
	switch {
	case a.IsOld:
		return "has software that cannot tell"
	case !found:
		return "has not answered"
	case len(f.Attempts) == 0:
		return "knows no address"
	}
	telling := max(0, slices.IndexFunc(f.Attempts, func(a Attempt) bool { return a.Outcome.Reported() > Failed }))
	return fmt.Sprintf("tried %s: %v", f.Attempts[telling].Addr, f.Attempts[telling].Outcome.Reported())
}

// HasQuorum reports whether there is a quorum among at most MaxPeers peers in which no two are apart.
func HasQuorum[P comparable](peers []P, quorum int, apart [][2]P) bool {
	lacks := make([]uint64, len(peers)) // for each peer, a bit for each one that it does not reach
	for _, pair := range apart {
		i, j := slices.Index(peers, pair[0]), slices.Index(peers, pair[1])
		if i >= 0 && j >= 0 && i != j {
			lacks[i] |= 1 << j
			lacks[j] |= 1 << i
		}
	}
	return hasQuorumIn(1<<len(peers)-1, quorum, lacks)
}

// hasQuorumIn searches a set of peers. Either the peer that lacks the most others is left out, or all these others are.
func hasQuorumIn(set uint64, quorum int, lacks []uint64) bool {
	if bits.OnesCount64(set) < quorum {
		return false
	}

	worst, most := 0, 0
	for i := range lacks {
		count := bits.OnesCount64(lacks[i] & set)
		if set&(1<<i) != 0 && count > most {
			worst, most = i, count
		}
	}
	if most == 0 || hasQuorumIn(set&^(1<<worst), quorum, lacks) {
		return true
	}
	// Of two peers that lack only each other, it does not matter which is left out.
	return most > 1 && hasQuorumIn(set&^lacks[worst], quorum, lacks)
}
