package clearance

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

const (
	// Neighbours send only the headers just above the orderer's tip, and do not answer if they have none. So the
	// orderer asks headerPulls times at a tip that it has fetched, and waits headerPullEvery each time.
	headerPulls     = 4
	headerPullEvery = 500 * time.Millisecond
	// maxTimeAhead is how far a block's time may lie in the future, and still show that the block is new.
	maxTimeAhead = time.Minute
	// maxNames is the number of peers that an error names.
	maxNames = 5
)

// Peer is another peer, as an orderer sees it.
type Peer struct {
	ID, Name     string
	IsRequired   bool // the rules, the operator or the stored neighbours name it
	IsUnadmitted bool // the rules at the tip do not admit it, so the orderer has to dial it
	IsRemoved    bool // a block has removed it from the network
	IsNeighbour  bool
	HasAnswered  bool // it is alive, and has reported Height
	Height       uint64
	ClockAhead   time.Duration // of a neighbour, relative to this machine
}

// Chain is what an orderer knows about the chain.
type Chain struct {
	Tip       uint64
	TipTime   time.Time
	SoloSince uint64 // see chain.State.SoloSince
	Height    uint64 // the greater of the lock's height and the tip that the orderer last read, which may be below Tip
	Signed    uint64 // the greatest height that a signed header proves
}

// RollCall decides when a single orderer that has reached its startup quorum may sign its first block.
//
// That quorum lets an intact orderer start beside dead and faulty peers, so it takes a majority, and reports time out.
// An orderer that may have forgotten signatures cannot afford either, since a single peer may have its last block. It
// waits, without a time-out, for one of two confirmations that no earlier process has signed above its chain:
//
//   - a block that is younger than this process, and that it has not ordered alone;
//   - answers from all required peers, and no report of a longer chain.
//
// The roll call is only a precaution: it relies on clocks, and on the peers that an old ledger knows.
//
// The required peers depend on the membership at the tip, so they change as the orderer catches up.
type RollCall struct {
	Started     time.Time // of this process
	StartTip    uint64    // the ledger's height then
	MayBeOld    bool      // the key may have signed with other files; Wait clears this when a confirmation holds
	DeclaredNew bool      // the operator has declared that the key has signed nothing, which holds only for the first block
	IsAlone     bool      // the operator vouches for the ledger, in place of the second confirmation
	NoLock      error     // the lock is lost, so that only the first confirmation counts

	longest    Peer     // its report outlasts its connection
	connected  []Peer   // the last list with a neighbour; its clock offsets date a recovery block that arrives later
	unadmitted []string // IDs of such peers that have answered
	pulledAt   uint64
	pullsLeft  int
	nextPull   time.Time
	hasYounger bool // the first confirmation holds
	isDone     bool
}

// Done reports whether the orderer may sign from now on.
func (r *RollCall) Done() bool { return r.isDone }

// Wait returns the reason why the orderer must not sign on top of a chain, or nil. If pull is true, the caller has to
// ask all neighbours for headers. NoQuorum is the error of the startup quorum.
func (r *RollCall) Wait(now time.Time, c Chain, peers []Peer, noQuorum error) (pull bool, reason error) {
	r.hear(peers)

	// The first confirmation. A block that this key has ordered alone does not count.
	isSolo := c.SoloSince > 0
	hasOrderedTip := isSolo && c.SoloSince <= c.Tip
	if !hasOrderedTip && r.IsYounger(now, c.Tip, c.TipTime, func() []Peer { return r.connected }) {
		r.hasYounger = true
		r.MayBeOld = false
		r.NoLock = nil
	}

	needsNoAnswers := r.hasYounger || r.IsAlone || (!isSolo && !r.MayBeOld)
	isLockAhead := c.Height > c.Tip+1 || (c.Height > c.Tip && r.MayBeOld)
	switch {
	case r.NoLock != nil || noQuorum != nil:
		return false, cmp.Or(r.NoLock, noQuorum)
	case c.Tip > c.Height:
		return false, errors.New("it catches up first")
	case needsNoAnswers:
		// The roll call ends.
	case !isSolo || isLockAhead:
		// The rules or the lock let it sign nothing new here. The roll call stays open for a later tip.
		return false, nil
	case c.Signed > c.Height:
		return false, SignedAbove(c.Signed, c.Height)
	default:
		if err := r.checkAnswers(c.Height, peers); err != nil {
			r.pullsLeft = headerPulls // the last one to answer may have a header
			return false, err
		}
		if pull, err := r.pullHeaders(now, c.Tip); err != nil {
			return pull, err
		}
	}

	r.isDone = true
	r.MayBeOld = false
	return false, nil
}

// hear notes the longest chain that a peer reports, and the answers that will not be repeated.
func (r *RollCall) hear(peers []Peer) {
	if i := slices.IndexFunc(peers, func(p Peer) bool { return p.HasAnswered && p.ID == r.longest.ID }); i >= 0 {
		r.longest = peers[i] // it may have left an abandoned branch
	}
	for _, p := range peers {
		if p.IsNeighbour {
			r.connected = peers
		}
		if p.Height > r.longest.Height {
			r.longest = p
		}
		if p.IsUnadmitted && p.HasAnswered && !slices.Contains(r.unadmitted, p.ID) {
			r.unadmitted = append(r.unadmitted, p.ID)
		}
	}
}

// IsYounger reports whether a block was made after this process began, by this machine's clock and by the median of the
// neighbours' clocks. It may run beside Wait.
func (r *RollCall) IsYounger(now time.Time, height uint64, made time.Time, peers func() []Peer) bool {
	age, uptime := now.Sub(made), now.Sub(r.Started) // durations, since the clock may have been set meanwhile
	if height <= r.StartTip || age >= uptime {
		return false
	}
	ahead := []time.Duration{0}
	for _, p := range peers() {
		if p.IsNeighbour {
			ahead = append(ahead, p.ClockAhead)
		}
	}
	slices.Sort(ahead)
	age += max(0, ahead[len(ahead)/2])
	return len(ahead) > 1 && age > -maxTimeAhead && age < uptime
}

// checkAnswers returns an error unless the second confirmation holds, or is not needed.
func (r *RollCall) checkAnswers(height uint64, peers []Peer) error {
	beginsChain := r.DeclaredNew && height == 0
	if !r.MayBeOld || beginsChain {
		return nil
	}

	if p := r.longest; p.Height > height {
		reason := fmt.Sprintf("its home may be an old copy: peer %s reports height %d, and this chain has height %d; "+
			"it catches up first, and needs a peer that has these blocks", p.Name, p.Height, height)
		return Unanswered{Reason: reason, Height: height}
	}

	var missing []string
	for _, p := range peers {
		switch {
		case !p.IsRequired || p.HasAnswered:
		case !p.IsUnadmitted:
			missing = append(missing, p.Name)
		case slices.Contains(r.unadmitted, p.ID):
		case p.IsRemoved:
			missing = append(missing, p.Name+" (removed: take it out of bootstrap, unless it was admitted again)")
		default:
			missing = append(missing, p.Name+" (not admitted: --bootstrap has to name it)")
		}
	}
	if len(missing) == 0 {
		return nil
	}
	reason := fmt.Sprintf("its home may be an old copy, so all peers have to answer; missing are %s: start them", NameList(missing))
	return Unanswered{Reason: reason, Height: height}
}

// WaitForReset replaces Wait for one of several orderers whose operator resets its state. It returns an error until the
// second confirmation holds.
func (r *RollCall) WaitForReset(height uint64, peers []Peer, noQuorum error) error {
	r.hear(peers)
	return cmp.Or(noQuorum, r.checkAnswers(height, peers))
}

// pullHeaders returns an error while the orderer asks for the header of a block that it may have announced, and that
// nobody has received.
func (r *RollCall) pullHeaders(now time.Time, tip uint64) (pull bool, reason error) {
	if tip > max(r.pulledAt, r.StartTip) {
		r.pulledAt = tip
		r.pullsLeft = headerPulls
	}

	pull = !now.Before(r.nextPull)
	if pull {
		if r.pullsLeft == 0 {
			return false, nil
		}
		r.pullsLeft--
		r.nextPull = now.Add(headerPullEvery)
	}
	return pull, errors.New("it has just caught up, and asks the other peers for later headers")
}

// SignedAbove returns why a single orderer waits if peers have its header above its chain. A second block there would
// halt them.
func SignedAbove(signed, height uint64) error {
	return fmt.Errorf("other peers know a block at height %d with its signature, and this chain has height %d: it catches up first; "+
		"if no peer has the whole block, do not use --alone: stop this orderer, and replace it with peer chain recover", signed, height)
}

// NameList returns a text with the first few names and the number of the others.
func NameList(all []string) string {
	if len(all) > maxNames {
		return fmt.Sprintf("%s and %d more", strings.Join(all[:maxNames], ", "), len(all)-maxNames)
	}
	if len(all) == 0 {
		return "unknown"
	}
	return strings.Join(all, ", ")
}
