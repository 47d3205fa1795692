package ordering

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/genesis"
	"grapevine/internal/ordering/bft"
	"grapevine/internal/text/logline"
)

// BFTStatus describes an orderer of BFT. It must not be modified.
type BFTStatus struct {
	// Round is the round at the next height. Round 0 is led by the producer of the last block.
	Round uint32
	// Missed has the number of blocks since each orderer last prepared a block that was sealed, or since this one joined the set. Up to
	// two are normal for a distant orderer, since a quorum does not wait for it.
	Missed map[block.PublicKey]uint64
	// LastChange is the last change of the round since the start; nil: none. Changes counts them by RoundChange.Reason.
	LastChange *RoundChange
	Changes    map[string]uint64
	// Equivocations has the last equivocation of each orderer since the start.
	Equivocations []DoubleVote
	// Timeout is the time-out of a round: ReplicaConfig.RoundTimeout, or more while blocks are slow.
	Timeout time.Duration
}

// RoundChange is the replacement of a leader.
type RoundChange struct {
	Time     time.Time
	Height   uint64
	Round    uint32
	From, To block.PublicKey // the leaders
	// Reason is why this orderer wished for the round: one of RoundChangeReasons. Why is the same as a sentence.
	Reason, Why string
}

// reasons has the name and the explanation of each bft.Reason.
var reasons = [bft.Reasons]struct{ name, why string }{
	bft.Followed:   {"followed", "other orderers asked for it"},
	bft.NoProposal: {"no_proposal", "the leader proposed no block in time"},
	bft.NoBody:     {"no_block", "the proposed block did not arrive in time, or was invalid"},
	bft.WrongTime:  {"refused", "the proposed block named another producer, or its time was more than 30 s from this machine's clock"},
	bft.NoQuorum:   {"no_quorum", "too few orderers voted in time"},
	bft.Waited:     {"tx_waited", "a transaction waited too long: the leader left it out, or the network is overloaded"},
	bft.HandedOver: {"handed_over", "the leader handed over"},
}

// RoundChangeReasons returns all values of RoundChange.Reason.
func RoundChangeReasons() (names []string) {
	for _, r := range reasons {
		names = append(names, r.name)
	}
	return names
}

// DoubleVote is an equivocation: an orderer has voted for two blocks in one round. Its key is stolen or runs twice, or its home is an old copy.
type DoubleVote struct {
	Orderer block.PublicKey
	Height  uint64
	Round   uint32
	Blocks  [2]block.ID
	Proof   []byte    // both votes with their signatures: see VerifyDoubleVote
	Noticed time.Time // zero in the result of VerifyDoubleVote
}

// VerifyDoubleVote returns the equivocation that a proof shows in a network.
func VerifyDoubleVote(network block.ID, proof []byte) (DoubleVote, error) {
	e, err := bft.VerifyEquivocation(proof, voteVerifier(network))
	if err != nil {
		return DoubleVote{}, err
	}
	return doubleVote(e, time.Time{}), nil
}

func doubleVote(e *bft.Equivocation, noticed time.Time) DoubleVote {
	return DoubleVote{e.Orderer, e.Votes[0].Height, e.Votes[0].Round, [2]block.ID{e.Votes[0].Block, e.Votes[1].Block}, e.Bytes(), noticed}
}

// equivocationLogInterval is the minimum time between two log lines about one orderer's equivocations.
const equivocationLogInterval = time.Minute

// roundHistory is what has happened since the start. Published statuses share its maps and slices, which are therefore replaced.
type roundHistory struct {
	last          *RoundChange
	changes       map[string]uint64
	equivocations []DoubleVote
	loggedAt      map[block.PublicKey]time.Time // of each orderer's equivocation
	loggedLeader  block.PublicKey
}

func (m *bftMember) noteRoundChange(now time.Time, e bft.RoundChanged) {
	reason, changes := reasons[e.Reason], map[string]uint64{}
	maps.Copy(changes, m.history.changes)
	changes[reason.name]++
	m.history.last, m.history.changes = &RoundChange{now, e.Height, e.Round, e.From, e.To, reason.name, reason.why}, changes
	m.history.loggedLeader = e.To
	m.cfg.Logger.Info(logline.LeaderReplaced, "height", e.Height, "round", e.Round, "old", genesis.PeerID(e.From), "leader", genesis.PeerID(e.To), "why", reason.why)
}

func (m *bftMember) noteEquivocation(now time.Time, e *bft.Equivocation) {
	h, v := &m.history, doubleVote(e, now)
	others := slices.DeleteFunc(slices.Clone(h.equivocations), func(x DoubleVote) bool { return x.Orderer == v.Orderer })
	h.equivocations = append(others, v)
	if now.Sub(h.loggedAt[v.Orderer]) < equivocationLogInterval {
		return
	}
	h.loggedAt[v.Orderer] = now
	m.cfg.Logger.Warn("an orderer has voted for two blocks in one round", "orderer", genesis.PeerID(v.Orderer), "height", v.Height, "round", v.Round, "proof", fmt.Sprintf("%x", v.Proof))
}

// Why an orderer of BFT takes no part.
const (
	awaitsMarker  = "it does not know what it has voted, and takes part again when the other orderers have ordered its marker transaction"
	markerIsLate  = awaitsMarker + "; start the other orderers; if too few of them have their votes, start all peers, and this one once with --reset-lock; if a peer is lost too, the administrators replace this one with peer chain recover"
	isFrozen      = "the administrators have frozen it: they have to finish peer chain recover"
	hasWrongClock = "it prepares no block, since the times of the other orderers' blocks are more than 30 s from this machine's clock: set the clock; it then takes part from the next block on"
	logIsOfBFT    = "orderer.wal is of BFT, and the chain that the other peers have uses Raft: start a peer that has the later blocks; if they are of a branch that the administrators have left out, move the file away with peer restore --in-place"
)

func (m *bftMember) report(now time.Time, state *chain.State, old *ReplicaStatus) *ReplicaStatus {
	next := &ReplicaStatus{patience: 5*m.cfg.RoundTimeout + m.rules.MinBlockInterval}
	if !m.takesPart(m.rules) {
		return next
	}
	s, h := m.core.Status(), &m.history
	next.Leader, next.Leads, next.Sealed = s.Leader, m.core.Leads(), m.tip.Height
	next.mayLeadAgain = m.drafted > m.tip.Height
	if m.isMember() {
		next.BFT = &BFTStatus{s.Round, map[block.PublicKey]uint64{}, h.last, h.changes, h.equivocations, m.core.Timeout()}
	}
	for i, voted := range s.Voted {
		next.BFT.Missed[m.rules.Orderers[i]] = m.tip.Height - min(voted, m.tip.Height)
	}
	switch standing := m.core.Standing(); {
	case !m.caughtUp && standing == bft.Outside:
		next.Absent = notCaughtUp
	case !m.caughtUp && (standing == bft.Ahead || !m.rules.BFT):
		next.Absent = ledgerBehind
	case !m.rules.BFT:
		next.Absent = logIsOfBFT
	case standing == bft.Frozen:
		next.Absent, next.returnsSoon = isFrozen, true
	case standing != bft.Voting && m.marker.isLate(now):
		next.Absent, next.returnsSoon = markerIsLate, true
	case standing != bft.Voting:
		next.Absent = awaitsMarker
	case s.HasWrongClock:
		next.Absent = hasWrongClock
	default:
		if s.Waits {
			next.Waiting = m.waitingText(&s)
		}
		m.noteProgress(now, old, next)
	}
	if s.Round == 0 && next.Leader != h.loggedLeader && next.Absent == "" && m.caughtUp {
		h.loggedLeader = next.Leader
		m.cfg.Logger.Info(logline.LeaderKnown, "height", state.Tip.Height, "leader", genesis.PeerID(next.Leader), "orderers", len(m.rules.Orderers))
	}
	return next
}

// waitingText says what the orderer waits for, and which orderers have not voted at the next height.
func (m *bftMember) waitingText(s *bft.Status) string {
	if b := m.decidedBlock(); b != nil && b.Params != m.rules.Number { // orderers of release 0.4.0 could decide such a block
		return fmt.Sprintf("they have signed block %s, which follows former rules, so that no peer can append it; the administrators have to replace its producer with peer chain recover --remove-orderer %s", b.ID().Short(), genesis.PeerID(b.Producer))
	}
	text := fmt.Sprintf("in round %d %s", s.Round, reasons[s.Stall].why)
	var silent []string
	for i, voted := range s.Voted {
		if voted <= m.tip.Height {
			silent = append(silent, genesis.PeerID(m.rules.Orderers[i]))
		}
	}
	if s.Stall == bft.NoProposal || len(silent) == 0 {
		return text + "; the leader is " + genesis.PeerID(s.Leader)
	}
	return text + "; no vote has come from " + strings.Join(silent, " and ")
}
