package ordering

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"grapevine/internal/ordering/clearance"
)

// Times of the startup quorum.
const (
	// unreachableWait is how long the orderer waits after the first answer for members that do not
	// answer. It suffices for several failed dials.
	unreachableWait = 10 * time.Second
	// discoveryTime is how long the orderer waits after the first answer to discover more members. It
	// suffices for two rounds of the membership protocol, which has a round each second.
	discoveryTime = 2 * time.Second
	// claimTimeout is the maximum time without a new block, while the orderer catches up to a height that
	// a member has reported. After this time the report counts as no answer, so a false one does no more harm than silence.
	// There is no time-out if a signed header proves a greater height.
	// With several orderers see goal.lower.
	claimTimeout = 30 * time.Second
	// listenTime is how long an orderer without known peers waits for inbound connections. Peers that know its address dial
	// at least every half minute.
	listenTime = 30 * time.Second
	// maxClockAhead is the maximum time by which the clock may be ahead of other peers' clocks. An
	// unsynchronized clock drifts much less than this in a week. Such an error in the times of blocks
	// does not matter.
	maxClockAhead = time.Minute
)

// Member describes another peer of the network for the startup quorum.
type Member struct {
	ID       string // identifies the member across calls; empty: Name does
	Name     string
	Answer   bool   // the member is connected, and has reported its height
	Reported bool   // the member has reported its height since the start, directly or through other peers
	Height   uint64 // the reported height of the member's chain
	// Ahead is the time by which the member's clock is ahead of this machine's clock, as measured over the connection.
	Ahead time.Duration
	Named bool // the operator or the rules name the member, or this peer has dialled the member
	// Expected is set if the rules list the member. In a permissionless network, it is set if the member was a neighbour
	// in the last run.
	Expected bool
}

// StartupQuorum decides when an orderer may sign after a start. The orderer's files may be a
// consistent old copy. Then only other peers know the blocks that the orderer has signed since the
// copy was made. So the orderer waits until all reachable members, and a majority of the expected
// members, have reported the heights of their chains and the latest header with the orderer's
// signature. One member does not suffice, since its files may be new or an old copy too. In a large
// network the orderer is connected to only some of the members. Then most of its connections must have
// delivered an answer. The reports of the other members arrive through these connections.
//
// The orderer's clock must also not be ahead of most other clocks. The time of a block must be later
// than its parent's time, so that one block with a time far in the future would affect all later blocks.
//
// StartupQuorum reads no clock: the time is an argument. The zero value waits for one member.
type StartupQuorum struct {
	// Listed is set if the rules list the peers.
	Listed bool
	// Alone is set if the network has no other peers. Then the orderer does not wait.
	Alone bool
	// NoKnownPeers is set if this home has a chain, but expects no other peer. The orderer then waits for listenTime.
	// If no peer connects, Wait sets Alone.
	NoKnownPeers bool
	// Degree is the number of members that the orderer connects to in a network with at least twice as many members. In a
	// smaller network, or if Degree is zero, the orderer connects to all members.
	Degree int

	// Growing is set if other orderers extend the chain meanwhile. Then the orderer has to reach the height that the chain had when
	// enough members had answered.
	Growing bool
	// Byzantine is set if the orderers have to tolerate a malicious one. Then a header that it has signed delays the orderer only for a
	// while, unless half of the members report that height.
	Byzantine bool
	// TipTime is the time of the last block of the orderer's chain, or zero. If Growing is set, no report times out while the orderer
	// fetches blocks that are older than the first answer: the members that report less may be catching up too.
	TipTime time.Time

	reports        *reports  // nil before the first call of Wait
	goal           *goal     // nil: too few members have answered, or Growing is false
	known          uint64    // see KnownHeight
	listeningSince time.Time // when the orderer began to wait for inbound connections
	firstAnswer    time.Time // when the first member answered, or, if that was long before, when enough had
	hasEnough      bool      // enough members have answered
	lastGrowth     time.Time // when height or TipTime last changed
	lastTipTime    time.Time // TipTime then
	height         uint64    // height of the orderer's chain at the last call of Wait
	reached        bool      // the orderer may sign
}

// reports has the last answer of each named or expected member, by ID. Others are not kept, since one attacker can have any number of them.
type reports map[string]Member

// update stores the members' answers, and returns them with the last answers of members that have disconnected. So a lost connection
// does not hide a reported height.
func (r reports) update(members []Member) (all []Member) {
	for _, m := range members {
		id := cmp.Or(m.ID, m.Name)
		switch last, isKept := r[id]; {
		case !m.Answer:
		case isKept || m.Named || m.Expected:
			m.Named = m.Named || last.Named
			r[id] = m
		default:
			all = append(all, m)
		}
	}
	for _, id := range slices.Sorted(maps.Keys(r)) {
		all = append(all, r[id])
	}
	return all
}

// answers counts the members that have answered. All numbers include the orderer itself.
type answers struct {
	connected         int      // connected peers
	expected          int      // expected peers
	expectedReachable int      // expected peers that have reported their heights
	expectedAhead     int      // those of them that report a longer chain
	missing           []string // names of the peers that have not reported their heights
	higherChain       string   // describes a peer whose chain is higher than the orderer's; empty: there is none
}

// countAnswers counts the answers of the other members. The argument height is that of the orderer's chain. If the orderer is
// connected to only some of the members, reports through other peers count too.
func countAnswers(others []Member, height uint64, partialMesh bool) answers {
	a := answers{connected: 1, expected: 1, expectedReachable: 1}
	for _, m := range others {
		reachable := m.Answer || (partialMesh && m.Reported)
		if m.Answer {
			a.connected++
		}
		if !reachable {
			a.missing = append(a.missing, m.Name)
		}
		if m.Expected {
			a.expected++
		}
		if m.Expected && reachable {
			a.expectedReachable++
			if m.Height > height {
				a.expectedAhead++
			}
		}
		if m.Height > height && a.higherChain == "" {
			a.higherChain = fmt.Sprintf("peer %s reports height %d, and this chain has height %d", m.Name, m.Height, height)
		}
	}
	return a
}

// Wait returns the reason why the orderer must not sign yet, or nil if it may sign. After Wait has
// returned nil once, it always returns nil. The argument height is the height of the orderer's ledger,
// or of its lock if the lock is higher. The argument signedHeight is the greatest height of a header
// with the orderer's signature that other peers have sent.
func (q *StartupQuorum) Wait(now time.Time, height, signedHeight uint64, others []Member) error {
	if q.reached || q.Alone {
		return nil
	}
	if height != q.height || !q.TipTime.Equal(q.lastTipTime) || q.lastGrowth.IsZero() { // the ledger may grow below the lock
		q.height, q.lastTipTime, q.lastGrowth = height, q.TipTime, now
		if q.goal != nil && !q.TipTime.IsZero() && q.TipTime.Before(q.firstAnswer) {
			q.goal.since = now
		}
	}
	q.reports = cmp.Or(q.reports, &reports{})
	reported := q.reports.update(others)
	partialMesh := q.Degree > 0 && len(others) >= 2*q.Degree
	a := countAnswers(others, height, partialMesh)
	above, _ := majority(reported, func(m Member) bool { return m.Height > height })
	if q.NoKnownPeers && len(others) == 0 && above == nil {
		return q.listen(now)
	}
	if a.connected == 1 {
		q.lastGrowth = now // nobody could have sent a block
		return q.nobodyHasAnswered(a)
	}
	if q.firstAnswer.IsZero() {
		q.firstAnswer, q.lastGrowth = now, now
	}
	if err := checkClock(others); err != nil {
		return err
	}
	if q.goal != nil {
		q.goal.signed = min(q.goal.signed, signedHeight) // the header proves nothing once its orderer has been removed
		if 2*a.expectedReachable > a.expected {
			q.goal.lower(now, others, reported, q.Byzantine)
		}
		return q.reachGoal(height)
	}
	if err := q.checkEnough(a, partialMesh); err != nil {
		return err
	}
	// This home may have waited for hours, in a part of the network that does not know the latest blocks. Then the times begin anew, so that
	// the others can tell.
	if !q.hasEnough && now.Sub(q.firstAnswer) >= unreachableWait {
		q.firstAnswer, q.lastGrowth = now, now
	}
	q.hasEnough = true
	switch {
	case !q.Growing && signedHeight > height:
		return clearance.SignedAbove(signedHeight, height)
	case !q.Growing && a.higherChain != "" && (now.Sub(q.lastGrowth) < claimTimeout || 2*(a.expectedReachable-a.expectedAhead) <= a.expected):
		return fmt.Errorf("%s: it catches up first", a.higherChain)
	case now.Sub(q.firstAnswer) < discoveryTime:
		return errors.New("the first peers have just answered: it looks for others")
	case len(a.missing) > 0 && now.Sub(q.firstAnswer) < unreachableWait:
		return q.awaitsMinority(a)
	}
	if q.Growing {
		q.goal = &goal{signed: signedHeight, claimed: max(highestClaim(others), highestClaim(above)), since: now}
		q.known = max(height, signedHeight, q.goal.claimed)
		return q.reachGoal(height)
	}
	q.reached, q.known = true, height
	return nil
}

// canRetire reports whether only the stored neighbours name the missing peers. One of several orderers may miss the other orderers instead.
func (q *StartupQuorum) canRetire() bool { return !q.Listed && !q.Growing }

// awaitsMinority returns why an orderer waits briefly although the majority has answered. A retired member shows nowhere else before a restore.
func (q *StartupQuorum) awaitsMinority(a answers) error {
	reason := fmt.Sprintf("it waits for %s to answer, for at most %v", clearance.NameList(a.missing), unreachableWait)
	if !q.canRetire() {
		return errors.New(reason)
	}
	return clearance.Unanswered{Reason: reason, CanRetire: true}
}

// nobodyHasAnswered returns why an orderer without neighbours waits.
func (q *StartupQuorum) nobodyHasAnswered(a answers) error {
	const cause = "no other peer has answered yet"
	switch {
	case a.expected > 1:
		return clearance.Unanswered{Reason: cause + "; start " + clearance.NameList(a.missing), Height: q.height, CanRetire: q.canRetire()}
	case q.Byzantine:
		return clearance.Unanswered{Reason: cause + "; start the other orderers", Height: q.height}
	}
	return errors.New(cause + ", and only others know whether this home is an old copy; " +
		"start another peer: one of the two has to name the other in --bootstrap; only a network of one peer starts with --alone")
}

// checkEnough returns an error if too few members have answered.
func (q *StartupQuorum) checkEnough(a answers, partialMesh bool) error {
	switch {
	case 2*a.expectedReachable <= a.expected:
		source := "this home knew last"
		if q.Listed {
			source = "the rules list"
		}
		reason := fmt.Sprintf("%d of the %d peers that %s have answered, itself included, want the majority; missing are %s; start them, or if they run, let them connect to this peer",
			a.expectedReachable, a.expected, source, clearance.NameList(a.missing))
		return clearance.Unanswered{Reason: reason, Height: q.height, CanRetire: q.canRetire()}
	case partialMesh && 2*a.connected <= q.Degree:
		return fmt.Errorf("%d peers have answered, itself included, want most of the %d that it keeps connections to", a.connected, q.Degree)
	}
	return nil
}

// listen is Wait for an orderer that expects no other peer, as long as none connects.
func (q *StartupQuorum) listen(now time.Time) error {
	if q.listeningSince.IsZero() {
		q.listeningSince = now
	}
	if now.Sub(q.listeningSince) < listenTime {
		return fmt.Errorf("this home expects no other peer: it listens for one for %v, and then signs alone", listenTime)
	}
	q.reached, q.Alone = true, true
	return nil
}

// KnownHeight returns the height that the chain had when enough members had answered. It is valid after Wait has returned nil because of
// such answers; otherwise it is 0.
func (q *StartupQuorum) KnownHeight() uint64 { return q.known }

// goal is the height that the chain had at a time.
type goal struct {
	signed  uint64 // the greatest height that a signed header proves, unless its orderer is faulty
	claimed uint64 // the greatest height that a member has reported, which may be false
	since   time.Time
}

// lower lowers the goal after claimTimeout. A claim then counts only as far as most members confirm it: the orderer may need much longer to
// catch up, and must not take an old set of orderers for a new one. A header counts only as far as a member confirms it, or half of them
// if the orderers tolerate a malicious one. One of several orderers can sign a header at any height.
func (g *goal) lower(now time.Time, others, reported []Member, isByzantine bool) {
	if now.Sub(g.since) < claimTimeout {
		return
	}
	all, current := respondentHeights(reported), respondentHeights(others)
	g.claimed, g.signed = min(g.claimed, all[(len(all)-1)/2]), min(g.signed, highestClaim(others))
	if isByzantine {
		g.signed = min(g.signed, current[len(current)/2])
	}
}

// respondentHeights returns the heights of the respondents, in ascending order.
func respondentHeights(members []Member) (heights []uint64) {
	for _, m := range respondents(members) {
		heights = append(heights, m.Height)
	}
	slices.Sort(heights)
	return heights
}

// respondents returns the members that have answered. If any of them is named, it returns only named ones, since the others may be
// identities of one attacker.
func respondents(members []Member) []Member {
	onlyNamed := slices.ContainsFunc(members, func(m Member) bool { return m.Answer && m.Named })
	return slices.DeleteFunc(slices.Clone(members), func(m Member) bool { return !m.Answer || (onlyNamed && !m.Named) })
}

// highestClaim returns the greatest height that one of the members has reported.
func highestClaim(members []Member) (height uint64) {
	for _, m := range members {
		height = max(height, m.Height)
	}
	return height
}

// reachGoal ends the wait, or returns an error if the orderer's chain is below the goal.
func (q *StartupQuorum) reachGoal(height uint64) error {
	if highest := max(q.goal.signed, q.goal.claimed); height < highest {
		return fmt.Errorf("the chain had height %d when the other peers answered, this one has %d: it catches up first", highest, height)
	}
	q.reached = true
	return nil
}

// majority returns the respondents that object to the orderer's start, if they are the majority, and the number of all. A single respondent can only
// confirm what most members show, or it could stop the chain.
func majority(members []Member, objects func(Member) bool) (objectors []Member, of int) {
	answered := respondents(members)
	if len(answered) == 1 && objects(answered[0]) {
		answered = slices.DeleteFunc(slices.Clone(members), func(m Member) bool { return !m.Answer })
	}
	objectors = slices.DeleteFunc(slices.Clone(answered), func(m Member) bool { return !objects(m) })
	if 2*len(objectors) <= len(answered) {
		objectors = nil
	}
	return objectors, len(answered)
}

// checkClock returns an error if this machine's clock is ahead of the clocks of most connected members: see majority.
func checkClock(others []Member) error {
	behind, of := majority(others, func(m Member) bool { return m.Ahead < -maxClockAhead })
	if behind == nil {
		return nil
	}
	nearest := slices.MaxFunc(behind, func(a, b Member) int { return cmp.Compare(a.Ahead, b.Ahead) })
	return fmt.Errorf("this machine's clock is ahead of those of %d of %d peers, by %v and more: set it (NTP); if the other clocks are wrong, name peers with correct clocks in bootstrap",
		len(behind), of, (-nearest.Ahead).Truncate(time.Minute))
}

// Reached reports whether the orderer may sign.
func (q *StartupQuorum) Reached() bool { return q.reached || q.Alone }
