package node

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"grapevine/block"
	"grapevine/internal/app/divergence"
	"grapevine/internal/app/execution"
	"grapevine/internal/app/outcomes"
	"grapevine/internal/app/results"
	"grapevine/p2p"
	"grapevine/p2p/membership"
	"grapevine/p2p/wire"
)

// The keys of the tags with the hashes that a peer claims for its application. Earlier releases know only stateTag, which has a prefix of resultsTag's value.
const (
	resultsTag = p2p.ReservedTagPrefix + "results"
	stateTag   = p2p.ReservedTagPrefix + "state"
)

// confirmedTag is the key of the tag with divergence.Verdict.Confirmation.
const confirmedTag = p2p.ReservedTagPrefix + "confirmed"

// originTag is the key of the tag with divergence.Member.Origin.
const originTag = p2p.ReservedTagPrefix + "origin"

// comparisonsPerClaim is how often a node compares the members' state hashes between two publications of its own.
const comparisonsPerClaim = 4

// stateComparison publishes the hash of the application's state, and compares those of the other members with it. It stops
// the application from serving while their vote or the judge finds it wrong.
type stateComparison struct {
	*view
	app     *execution.Runner
	results *results.Store
	judge   *outcomes.Judge
	dir     string // of the results; "": none
	seed    uint64
	history results.History // owned by run

	lastVerdict atomic.Pointer[divergence.Verdict]  // nil: there has been no comparison
	conviction  atomic.Pointer[outcomes.Conviction] // the judge's, once it is applied
	suspectedAt time.Time                           // of the last warning; owned by run
	confirmedAt time.Time                           // of the last change of confirmedTag; owned by run
}

func (c *stateComparison) run(ctx context.Context) error {
	core, cuts := divergence.New(c.seed), uint64(0) // the runner may have replaced results already
	stored, failed := c.verdict(), false
	core.Restore(stored.Finding)
	core.RestoreObjections(stored.Objections)
	own := func(height uint64) divergence.State {
		record, _ := c.app.Record(height) // whoever asks for its results gets the error
		if record == nil {
			return divergence.State{}
		}
		return divergence.State{Block: record.Block, Hash: record.Hash, Results: record.Digest()}
	}
	for {
		network, height := c.replicas(), c.app.Status().Height
		members := len(network.Members) + 1
		from, isReplaced := c.app.TakeReplaced()
		if latest := c.results.Cuts(); latest != cuts || isReplaced {
			finding := c.verdict().Finding
			if core.Forget(); !isReplaced || from > finding.First { // the state that was found wrong is no better than it was
				core.Restore(finding)
			}
			cuts = latest
		}
		if claim, changed := core.Publish(time.Now(), members, height, own); changed {
			if err := c.publishClaim(claim); err != nil {
				return err
			}
			if err := c.publishHistory(); err != nil {
				return err
			}
		}
		verdict := core.Compare(network, own)
		if err := c.publishConfirmation(verdict.Confirmation, members); err != nil {
			return err
		}
		if ctx.Err() == nil { // a host that has stopped lists no members
			c.applyVerdict(verdict)
		}
		if c.dir != "" {
			err := writeVerdict(c.dir, stored, c.verdict())
			if err == nil {
				stored = c.verdict()
			} else if !failed {
				c.log.Error("cannot store whether the application has diverged", "err", err)
			}
			failed = err != nil
		}
		if !await(ctx, time.After(divergence.Interval(members)/comparisonsPerClaim)) {
			return nil
		}
	}
}

// publishClaim publishes a claim. Its origin comes first, so that no member takes a copy for a second opinion.
func (c *stateComparison) publishClaim(claim string) error {
	return errors.Join(
		c.host.SetReservedTag(originTag, c.origin()),
		c.host.SetReservedTag(resultsTag, claim),
		c.host.SetReservedTag(stateTag, divergence.Short(claim)),
	)
}

// origin returns this replica's divergence.Member.Origin. Whoever asks for results gets their errors.
func (c *stateComparison) origin() string {
	first, _ := c.history.First(c.results)
	if first == 0 {
		return ""
	}

	record, _ := c.results.Get(first - 1)
	if record == nil || !record.Adopted {
		return ""
	}
	return divergence.Claim(record.Height, divergence.State{Block: record.Block, Hash: record.Hash})
}

// publishConfirmation publishes a changed confirmation, but no more often than claims, since any member can cause one.
func (c *stateComparison) publishConfirmation(confirmation string, members int) error {
	isPublished := confirmation == c.host.Tags(c.host.ID())[confirmedTag]
	if isPublished || time.Since(c.confirmedAt) < divergence.Interval(members) {
		return nil
	}
	c.confirmedAt = time.Now()
	return c.host.SetReservedTag(confirmedTag, confirmation)
}

// replicas returns the other members with their claims: those that the rules name, and in an open network all that this node knows.
func (c *stateComparison) replicas() divergence.Network {
	state := c.ledger.State()
	rules := state.Rules()
	network := divergence.Network{
		Open:       !rules.Permissioned,
		Quorum:     rules.Threshold,
		IsOrderer:  rules.IsOrderer(c.key),
		IsOutdated: c.results.Next() > state.Tip.Height+1,
	}

	known := c.host.Members()
	isAlive := map[wire.PeerID]bool{}
	for _, m := range known {
		isAlive[m.Peer] = m.State == membership.Alive.String()
	}

	listed := map[wire.PeerID]bool{c.host.ID(): true}
	add := func(p wire.PeerID, isOrderer bool) {
		if !listed[p] {
			listed[p] = true
			tags := c.host.Tags(p)
			network.Members = append(network.Members, divergence.Member{
				Peer: string(p), Claim: cmp.Or(tags[resultsTag], tags[stateTag]), Orderer: isOrderer,
				Confirmation: tags[confirmedTag], Origin: tags[originTag],
				IsGone: !isAlive[p],
			})
		}
	}
	for _, key := range rules.Orderers {
		add(p2p.PeerIDFromKey(key), true)
	}
	if rules.Permissioned {
		for _, key := range rules.Members {
			add(p2p.PeerIDFromKey(key), false)
		}
		return network
	}
	for _, m := range known {
		if m.State != membership.Tentative.String() {
			add(m.Peer, false)
		}
	}
	return network
}

// verdict returns the result of the last comparison.
func (c *stateComparison) verdict() divergence.Verdict {
	if v := c.lastVerdict.Load(); v != nil {
		return *v
	}
	return divergence.Verdict{}
}

// objectors returns the members of divergence.Verdict.Objections.
func (c *stateComparison) objectors() (members []block.PublicKey) {
	for _, peer := range slices.Sorted(maps.Keys(c.verdict().Objections)) {
		if key, err := p2p.KeyFromPeerID(wire.PeerID(peer)); err == nil {
			members = append(members, key)
		}
	}
	return members
}

// divergedAt returns the first height at which the application is known to be wrong, or 0.
func (c *stateComparison) divergedAt() uint64 {
	byVote := c.verdict().Finding.First
	conviction := c.conviction.Load()
	if conviction == nil {
		return byVote
	}
	byCertificate := conviction.Outcome.State.Height
	return min(byCertificate, cmp.Or(byVote, byCertificate))
}

// applyVerdict applies the result of a comparison, and the judge's conviction, which outranks it.
func (c *stateComparison) applyVerdict(v divergence.Verdict) {
	conviction := c.judge.Conviction()
	switch {
	case conviction != nil:
		c.app.SetDiverged(c.explainConviction(conviction))
	case v.Diverged:
		c.app.SetDiverged(c.explain(v))
	case c.divergedAt() > 0:
		c.app.SetDiverged(nil)
	}

	voteBefore := c.verdict()
	c.lastVerdict.Store(&v)
	convictionBefore := c.conviction.Swap(conviction)

	c.logVote(voteBefore, v)
	c.logConviction(convictionBefore, conviction)
}

func (c *stateComparison) logConviction(before, now *outcomes.Conviction) {
	switch {
	case now == before:
	case now == nil:
		c.log.Info("no certificate contradicts the application any more", "height", before.Outcome.State.Height)
	default:
		state := now.Outcome.State
		c.log.Error("the application has diverged from the orderers",
			"height", state.Height, "certified_hash", fmt.Sprintf("%x", state.Hash), "signers", len(now.Signatures))
	}
}

func (c *stateComparison) logVote(before, v divergence.Verdict) {
	switch {
	case v.Diverged:
		if !before.Diverged {
			c.log.Error("the application has diverged from most other peers", "first_known_height", v.First, "differing", v.Finding.Differing, "agreeing", v.Agreeing, "members", v.Finding.Members)
		}
	case !v.Diverged && before.Diverged:
		c.log.Info("most other peers no longer contradict the application's state", "differing", len(v.Differing), "agreeing", v.Agreeing)
	case !v.Diverged && v.First > 0 && before.First == 0 && time.Since(c.suspectedAt) > suspicionInterval:
		c.suspectedAt = time.Now()
		c.log.Warn("other peers report another state of the application", "first_known_height", v.First, "differing", len(v.Differing), "agreeing", v.Agreeing, "members", v.Members, "one_of_them", v.Differing[0])
	}
}

// explainConviction returns the error of a replica that a certificate contradicts.
func (c *stateComparison) explainConviction(conviction *outcomes.Conviction) error {
	state := conviction.Outcome.State
	ownHash, err := c.app.HashAfter(state.Height, state.Block)
	if isReplaced := err == nil && ownHash == nil; isReplaced {
		return fmt.Errorf("the application has diverged at block %d, and no quorum of the orderers has confirmed its present state yet: "+
			"if this lasts while they run, correct the program, and %s", state.Height, c.app.RebuildAdvice())
	}

	difference := "another state"
	if bytes.Equal(ownHash, state.Hash) {
		difference = "other results"
	}
	return fmt.Errorf("the application has diverged: %d orderers have certified %s for block %d: correct the program, and %s; %s",
		len(conviction.Signatures), difference, state.Height, c.app.RebuildAdvice(), c.remedyForWrongMajority())
}

// explain returns the error of a diverged replica. It advises to give the state up only while a better one is known.
func (c *stateComparison) explain(v divergence.Verdict) error {
	remedy := "no majority is known to agree on another one, so keep its state, and check that the application is deterministic"
	if v.Outvoted {
		remedy = "correct the program, and " + c.app.RebuildAdvice()
	}
	return fmt.Errorf("the application has diverged: %d of %d members have another state or other results, at height %d and later: %s; %s",
		v.Finding.Differing, v.Finding.Members, v.First, remedy, c.remedyForWrongMajority())
}

// remedyForWrongMajority says how to end a verdict that nobody will refute. A replay does not end it, since it gives the same hashes.
func (c *stateComparison) remedyForWrongMajority() string {
	const cause = "if the others were wrong and no longer run the application, "
	if c.dir == "" {
		return cause + "restart this peer"
	}
	return cause + "stop this peer and run peer reset verdict"
}

// suspicionInterval is the minimum time between two warnings that a single member can cause.
const suspicionInterval = time.Minute
