package node

import (
	"context"
	"fmt"
	"time"

	"grapevine/internal/divergence"
	"grapevine/p2p"
	"grapevine/p2p/membership"
	"grapevine/p2p/wire"
)

// stateTag is the key of the tag with a peer's claim about its application's state.
const stateTag = p2p.ReservedTagPrefix + "state"

// comparisonsPerClaim is how often a node compares claims in the mean time between two of its own.
const comparisonsPerClaim = 4

// compareStates publishes the hash of the application's state, and compares those of the other members with its own.
func (n *Node) compareStates(ctx context.Context) error {
	core, cuts := divergence.New(n.cfg.Seed), n.results.Cuts()
	own := func(height uint64) divergence.State {
		record, _ := n.app.Record(height) // whoever asks for its results gets the error
		if record == nil {
			return divergence.State{}
		}
		return divergence.State{Block: record.Block, Hash: record.Hash}
	}
	for {
		network, height := n.replicas(), n.app.Status().Height
		members := len(network.Members) + 1
		if claim, changed := core.Publish(time.Now(), members, height, own(height)); changed {
			if err := n.host.SetReservedTag(stateTag, claim); err != nil {
				return err
			}
		}
		if now := n.results.Cuts(); now != cuts {
			cuts = now
			core.Forget()
		}
		verdict := core.Compare(network, own)
		if ctx.Err() == nil { // a host that has stopped lists no members
			n.applyVerdict(verdict)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(divergence.Interval(members) / comparisonsPerClaim):
		}
	}
}

// replicas returns the other members with their claims: those that the rules name, and in an open network all that this node knows.
func (n *Node) replicas() divergence.Network {
	rules := n.rules()
	network := divergence.Network{Open: !rules.Permissioned}
	listed := map[wire.PeerID]bool{n.ID(): true}
	add := func(p wire.PeerID, isOrderer bool) {
		if !listed[p] {
			listed[p] = true
			network.Members = append(network.Members, divergence.Member{Peer: string(p), Claim: n.host.Tags(p)[stateTag], Orderer: isOrderer})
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
	for _, m := range n.host.Members() {
		if m.State != membership.Tentative.String() {
			add(m.Peer, false)
		}
	}
	return network
}

// verdict returns the result of the last comparison.
func (n *Node) verdict() divergence.Verdict {
	if v := n.lastVerdict.Load(); v != nil {
		return *v
	}
	return divergence.Verdict{}
}

// applyVerdict stores the result of a comparison, and logs a change.
func (n *Node) applyVerdict(v divergence.Verdict) {
	before := n.verdict()
	n.lastVerdict.Store(&v)
	switch {
	case v.Diverged && (!before.Diverged || v.First != before.First || len(v.Differing) != len(before.Differing)):
		n.app.SetDiverged(fmt.Errorf("the application has diverged: %d of %d members have another state, at height %d and later: correct the application, and reset its state",
			len(v.Differing), v.Members, v.First))
		if !before.Diverged {
			n.cfg.Logger.Error("the application has diverged from most other peers", "first_known_height", v.First, "differing", len(v.Differing), "agreeing", v.Agreeing, "members", v.Members)
		}
	case !v.Diverged && before.Diverged:
		n.app.SetDiverged(nil)
		n.cfg.Logger.Info("most other peers no longer contradict the application's state", "differing", len(v.Differing), "agreeing", v.Agreeing)
	case !v.Diverged && v.First > 0 && before.First == 0 && time.Since(n.suspectedAt) > suspicionInterval:
		n.suspectedAt = time.Now()
		n.cfg.Logger.Warn("other peers report another state of the application", "first_known_height", v.First, "differing", len(v.Differing), "agreeing", v.Agreeing, "members", v.Members, "one_of_them", v.Differing[0])
	}
}

// suspicionInterval is the minimum time between two warnings that a single member can cause.
const suspicionInterval = time.Minute
