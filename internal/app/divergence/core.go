// Package divergence finds out whether this replica of an application has another state than most others.
//
// This package is for contributors.
//
// Each replica publishes one claim, "HEIGHT:BLOCK:DIGEST", about its latest state. It has stored its own hash for every height, so it compares
// each claim at the height that the claim names, as soon as it has executed that block. Replicas therefore need no common checkpoints: in
// an idle network the last claims remain, and in a busy one each member publishes at an interval that grows with the number of members.
//
// The results of a block leave no trace in later ones. So a claim continues with ":COUNT:DIGEST", about the results of its last COUNT
// blocks. A replica that lacks some of these compares only the hash. Earlier releases know only the first part: see Short.
//
// A claim is its member's word. So a replica counts as diverged only if more than half of all members contradict it. The whole includes
// this replica, and the members that are silent, down or without an application: otherwise a minority could win while others are away. In
// an open network identities are free, and more than half of the other orderers must contradict it too. The verdict stands until
// agreeing claims rule such a majority out, or until the replica's hashes are replaced at its height or below. Members that restart or
// replay do not lift it.
//
// Members that differ only in their results count only if a majority agrees among itself: see majority.go. Otherwise one
// timestamp in a result would stop every replica, although all have the same state.
//
// A member that has only copied the differing state counts like a silent one: see markCopies.
//
// A quorum of the orderers outranks this vote: see orderers.go and inquiry.go.
package divergence

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	// minInterval is the mean time between two claims of a member in a small network.
	minInterval = 2 * time.Second
	// claimsPerSecond is the mean rate of claims of all members together in a large network. Members rewrite their records as often.
	claimsPerSecond = 50
	// window is the number of blocks whose results a claim covers. It spans several claims at 100 blocks a second.
	window = 1024
)

// State is a replica's state after a block. It is zero if it is not known.
type State struct {
	Block [32]byte // the block's ID: states on different branches are not comparable
	Hash  []byte
	// Results is a digest of the block's codes and data; 0: they are not known.
	Results uint64
}

// Member is another member of the network.
type Member struct {
	Peer    string
	Claim   string // "": it has published none
	Orderer bool
	IsGone  bool // it is not known to be alive, so its claim may be old
	// Confirmation is what it has published of its own Verdict.
	Confirmation string
	// Origin is its Claim of the last state that it has restored or copied, and not computed; "": there is none.
	Origin string
}

// Network is all members but this one.
type Network struct {
	Members []Member
	Open    bool // anybody can become a member
	// Quorum is the number of orderers that certify an outcome. IsOrderer means that this member is an orderer.
	Quorum    int
	IsOrderer bool
	// IsOutdated means that these are the members and rules of an earlier height than the replica's, as after a reset of the ledger.
	IsOutdated bool
}

// Verdict is the result of the comparison with the other members' latest comparable claims.
type Verdict struct {
	// Diverged means that enough members contradict this replica: see the package comment.
	Diverged bool
	// Outvoted means that such a majority also agrees among itself, so that there is a better replica.
	Outvoted bool
	// Confirmation is to be published. It is the height up to which a majority agrees with this replica, or "" if there is no
	// such height, or no differing member that needs to know. It is "0" if Diverged is set.
	Confirmation string
	// First is the first height at which the hashes are known to differ, or 0 unless more claims differ than agree. If Diverged is set, a
	// majority has differed at this height or below, so that a minority cannot lower it.
	First uint64
	// Compared is the greatest height of a compared claim.
	Compared  uint64
	Agreeing  int
	Differing []string // in the order of Network.Members
	Members   int      // including this one
	// Finding is the reason for Diverged, and zero without it. It may stem from earlier claims.
	Finding Finding
	// Confirmed is the height at or above which a quorum of several orderers claims this replica's state, or 0.
	Confirmed uint64
	// Dispute has the blocks about which the orderers should be asked.
	Dispute Dispute
	// Objections are the open disagreements in a network with a single orderer. The map must not be modified.
	Objections Objections
}

// Finding says that Differing of Members had another state, at height First or below.
type Finding struct {
	First              uint64
	Differing, Members int
}

// Core is the state of one replica. It has one entry for each member with a claim.
type Core struct {
	rng        *rand.Rand
	published  string
	due        time.Time // of the next claim
	height     uint64    // of this replica, as Publish was told
	compared   map[string]comparison
	waiting    map[string]string // the claims above height
	finding    Finding
	objections Objections
	results    map[uint64]uint64 // State.Results by height, of at most the last two windows
}

// comparison is the last comparison with one member.
type comparison struct {
	claim  string
	height uint64
	// differsFrom is the height of the first of its consecutive claims that differ; 0: the last one agrees.
	differsFrom uint64
	variant     variant
	agreedAt    uint64 // the height of its last claim that agreed; 0: none
	isCopy      bool   // see markCopies
}

// variant says how a claim differs from this replica. It has at most one field set. Members with equal variants agree.
type variant struct {
	state string // the first part of a claim with another hash
	// results is the difference between the sums of the digests, to which equal blocks add nothing.
	results uint64
}

// New returns a core.
func New(seed uint64) *Core {
	return &Core{rng: rand.New(rand.NewPCG(seed, 0)), results: map[uint64]uint64{}}
}

// Claim returns the text in which a peer advertises its state at a height, without the digest of the results. It is "" for an unknown state.
func Claim(height uint64, s State) string {
	isUnknown := len(s.Hash) == 0 && s.Block == [32]byte{}
	if height == 0 || isUnknown {
		return ""
	}
	digest := sha256.Sum256(s.Hash)
	return strconv.FormatUint(height, 10) + ":" + hex.EncodeToString(s.Block[:8]) + ":" + hex.EncodeToString(digest[:8])
}

// noHash ends the first part of the claim of an application without a hash.
var noHash = Claim(1, State{Block: [32]byte{1}})[len("1:0123456789abcdef"):]

// Short returns the claim for earlier releases, which is "" without a hash.
func Short(claim string) string {
	if state, _ := split(claim); !strings.HasSuffix(state, noHash) {
		return state
	}
	return ""
}

// split returns the parts of a claim that are about the state and about the results.
func split(claim string) (state, results string) {
	if parts := strings.SplitN(claim, ":", 4); len(parts) == 4 {
		return strings.Join(parts[:3], ":"), parts[3]
	}
	return claim, ""
}

// resultsClaim returns the second part of a claim, for at most count blocks up to a height. It reads each block's state only once,
// whatever the members claim.
func (c *Core) resultsClaim(height, count uint64, own func(uint64) State) (claim string, covered uint64) {
	var sum uint64
	for ; covered < min(count, window) && height > 0 && height <= c.height && height+2*window > c.height; covered, height = covered+1, height-1 {
		if c.results[height] == 0 {
			c.results[height] = own(height).Results
		}
		if c.results[height] == 0 {
			break
		}
		sum += c.results[height]
	}
	return fmt.Sprintf("%d:%016x", covered, sum), covered
}

// Interval returns the mean time between two claims of a member.
func Interval(members int) time.Duration {
	return max(minInterval, time.Duration(members)*time.Second/claimsPerSecond)
}

// Publish is told this replica's height, and returns its claim. The result changed is true if the claim is to be published now.
func (c *Core) Publish(now time.Time, members int, height uint64, own func(uint64) State) (claim string, changed bool) {
	if c.height = height; now.Before(c.due) {
		return c.published, false
	}
	maps.DeleteFunc(c.results, func(h, _ uint64) bool { return h > height || h+2*window <= height })
	if claim = Claim(height, own(height)); claim != "" {
		results, _ := c.resultsClaim(height, window, own)
		claim += ":" + results
	}
	changed, c.published = claim != c.published, claim
	if claim != "" { // also if it is the same: after an idle time, not all members publish at once
		interval := Interval(members)
		c.due = now.Add(interval/2 + time.Duration(c.rng.Int64N(int64(interval))))
	}
	return claim, changed
}

// Restore makes the finding of an earlier run stand.
func (c *Core) Restore(f Finding) { c.finding = f }

// Forget discards all comparisons, the objections and the finding. It is called when stored hashes have been replaced.
func (c *Core) Forget() {
	c.compared = nil
	c.objections = nil
	c.finding = Finding{}
	c.results = map[uint64]uint64{}
}

// Compare compares the claims with this replica's hashes. The function own returns the state at a height.
func (c *Core) Compare(n Network, own func(height uint64) State) Verdict {
	v := Verdict{Members: len(n.Members) + 1}
	compared, waiting := make(map[string]comparison, len(c.compared)), map[string]string{}
	var firsts []uint64
	for _, m := range n.Members {
		claim, later := c.choose(c.waiting[m.Peer], m.Claim)
		if later != "" {
			waiting[m.Peer] = later
		}
		last, ok := c.compare(c.compared[m.Peer], claim, own)
		if !ok {
			continue
		}
		compared[m.Peer], v.Compared = last, max(v.Compared, last.height)
		if last.differsFrom == 0 {
			v.Agreeing++
			continue
		}
		v.Differing, firsts = append(v.Differing, m.Peer), append(firsts, last.differsFrom)
	}
	c.compared, c.waiting = compared, waiting
	if !c.stands(n) {
		c.finding = Finding{}
	}

	v.Confirmation = c.confirmation(n)
	c.markCopies(n, own)
	v.Outvoted = c.isOutvoted(n)
	v.Diverged = v.Outvoted || c.hasOtherHashes(n)

	slices.Sort(firsts)
	switch majority := v.Members/2 + 1; {
	case len(firsts) >= majority:
		v.First = firsts[majority-1]
	case len(firsts) > v.Agreeing:
		v.First = firsts[len(firsts)/2]
	}
	if v.Diverged && len(firsts) >= c.finding.Differing {
		c.finding = Finding{min(v.First, cmp.Or(c.finding.First, v.First)), len(firsts), v.Members}
	}

	v.Confirmed = c.confirmedByQuorum(n)
	v.Dispute = c.dispute(n)
	if isOverruled := c.finding.First > 0 && v.Confirmed >= c.finding.First; isOverruled {
		c.finding = Finding{}
		v.Diverged, v.Outvoted = false, false
	}

	if c.finding != (Finding{}) {
		v.Diverged, v.First, v.Finding = true, c.finding.First, c.finding
		v.Confirmation = withdrawn
	}

	c.objections = c.standingObjections(n)
	if v.Outvoted { // the majority has decided
		c.objections = nil
	}
	v.Objections = c.objections
	return v
}

// choose returns the claim of a member to compare now, and the one to keep until this replica has reached its height. A replica that
// stays some seconds behind would otherwise compare nothing: each claim would be replaced too early.
func (c *Core) choose(waiting, latest string) (now, later string) {
	height, _ := heightOf(latest)
	switch awaited, ok := heightOf(waiting); {
	case height <= c.height:
		return latest, ""
	case !ok || awaited >= height:
		return latest, latest
	case awaited <= c.height:
		return waiting, latest
	}
	return latest, waiting
}

// heightOf returns the height that a claim names, or 0 and false.
func heightOf(claim string) (uint64, bool) {
	digits, _, _ := strings.Cut(claim, ":")
	height, err := strconv.ParseUint(digits, 10, 64)
	if err != nil {
		return 0, false
	}
	return height, true
}

// stands reports whether the members of the finding may still be a majority. Only claims at its height or above refute that.
func (c *Core) stands(n Network) bool {
	if n.IsOutdated {
		return true
	}

	members := len(n.Members) + 1
	if n.Open { // after a start, this replica does not know them all yet
		members = max(members, c.finding.Members)
	}
	others, orderers, agreeingOrderers := members-1, 0, 0
	for _, m := range n.Members {
		last, ok := c.compared[m.Peer]
		agrees := ok && last.differsFrom == 0 && last.height >= c.finding.First
		if agrees {
			others--
		}
		if m.Orderer {
			if orderers++; agrees {
				agreeingOrderers++
			}
		}
	}
	others -= c.countDisunited(n)
	return 2*min(c.finding.Differing, others) > members && (!n.Open || 2*agreeingOrderers < orderers)
}

// compare returns the comparison with a member after a claim. The last one stands while this replica has no hash at the claim's height.
func (c *Core) compare(last comparison, claim string, own func(uint64) State) (_ comparison, ok bool) {
	height, ok := heightOf(claim)
	if !ok {
		return comparison{}, false
	}
	if claim == last.claim {
		return last, true
	}
	state, results := split(claim)
	wanted := Claim(height, own(height))
	switch {
	case wanted == "":
		return last, last.claim != ""
	case len(wanted) != len(state): // another format, of later software
		return comparison{}, false
	case !strings.HasPrefix(state, wanted[:strings.LastIndex(wanted, ":")+1]): // another branch, as after a recovery
		return comparison{}, false
	}
	count, _ := heightOf(results)
	wantedResults, covered := c.resultsClaim(height, count, own)
	hasHashes, hasResults := Short(state) != "" && Short(wanted) != "", count > 0 && covered == count && len(results) == len(wantedResults)

	next := comparison{claim: claim, height: height, agreedAt: last.agreedAt}
	switch {
	case !hasHashes && !hasResults:
		return comparison{}, false
	case hasHashes && wanted != state:
		next.variant.state = state
	case hasResults && wantedResults != results:
		next.variant.results = sumOf(results) - sumOf(wantedResults)
	default:
		next.agreedAt = height
		return next, true
	}
	next.differsFrom = min(cmp.Or(last.differsFrom, height), height)
	return next, true
}

// sumOf returns the sum in the second part of a claim, or 0 if it is malformed.
func sumOf(results string) uint64 {
	_, digits, _ := strings.Cut(results, ":")
	sum, _ := strconv.ParseUint(digits, 16, 64)
	return sum
}
