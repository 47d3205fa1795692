package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"grapevine/durable"
	"grapevine/internal/app/divergence"
	"grapevine/p2p"
	"grapevine/p2p/membership"
	"grapevine/p2p/wire"
)

// The keys of the tags with a peer's claim about its application. Earlier releases know only stateTag, which has its first part.
const (
	resultsTag = p2p.ReservedTagPrefix + "results"
	stateTag   = p2p.ReservedTagPrefix + "state"
)

// comparisonsPerClaim is how often a node compares claims in the mean time between two of its own.
const comparisonsPerClaim = 4

// compareStates publishes the hash of the application's state, and compares those of the other members with its own.
func (n *Node) compareStates(ctx context.Context) error {
	core, cuts := divergence.New(n.cfg.Seed), uint64(0) // the runner may have replaced results already
	stored, failed := n.verdict().Finding, false
	core.Restore(stored)
	own := func(height uint64) divergence.State {
		record, _ := n.app.Record(height) // whoever asks for its results gets the error
		if record == nil {
			return divergence.State{}
		}
		return divergence.State{Block: record.Block, Hash: record.Hash, Results: record.Digest()}
	}
	for {
		network, height := n.replicas(), n.app.Status().Height
		members := len(network.Members) + 1
		from, isReplaced := n.app.TakeReplaced()
		if c := n.results.Cuts(); c != cuts || isReplaced {
			finding := n.verdict().Finding
			if core.Forget(); !isReplaced || from > finding.First { // the state that was found wrong is no better than it was
				core.Restore(finding)
			}
			cuts = c
		}
		if claim, changed := core.Publish(time.Now(), members, height, own); changed {
			if err := errors.Join(n.host.SetReservedTag(resultsTag, claim), n.host.SetReservedTag(stateTag, divergence.Short(claim))); err != nil {
				return err
			}
		}
		verdict := core.Compare(network, own)
		if ctx.Err() == nil { // a host that has stopped lists no members
			n.applyVerdict(verdict)
		}
		if finding := n.verdict().Finding; finding != stored && n.cfg.Dir != "" {
			err := writeFinding(n.path(resultsDir), finding)
			if err == nil {
				stored = finding
			} else if !failed {
				n.cfg.Logger.Error("cannot store whether the application has diverged", "err", err)
			}
			failed = err != nil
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
			tags := n.host.Tags(p)
			network.Members = append(network.Members, divergence.Member{Peer: string(p), Claim: cmp.Or(tags[resultsTag], tags[stateTag]), Orderer: isOrderer})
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
	case v.Diverged && v.Finding != before.Finding:
		n.app.SetDiverged(fmt.Errorf("the application has diverged: %d of %d members have another state or other results, at height %d and later: correct the application, and reset its state; %s",
			v.Finding.Differing, v.Finding.Members, v.First, n.remedyForWrongMajority()))
		if !before.Diverged {
			n.cfg.Logger.Error("the application has diverged from most other peers", "first_known_height", v.First, "differing", v.Finding.Differing, "agreeing", v.Agreeing, "members", v.Finding.Members)
		}
	case !v.Diverged && before.Diverged:
		n.app.SetDiverged(nil)
		n.cfg.Logger.Info("most other peers no longer contradict the application's state", "differing", len(v.Differing), "agreeing", v.Agreeing)
	case !v.Diverged && v.First > 0 && before.First == 0 && time.Since(n.suspectedAt) > suspicionInterval:
		n.suspectedAt = time.Now()
		n.cfg.Logger.Warn("other peers report another state of the application", "first_known_height", v.First, "differing", len(v.Differing), "agreeing", v.Agreeing, "members", v.Members, "one_of_them", v.Differing[0])
	}
}

// remedyForWrongMajority says how to end a verdict that nobody will refute. A replay does not end it, since it gives the same hashes.
func (n *Node) remedyForWrongMajority() string {
	const cause = "if the others were wrong and no longer run the application, "
	if n.cfg.Dir == "" {
		return cause + "restart this peer"
	}
	return cause + "stop this peer and delete " + filepath.Join(n.path(resultsDir), findingFile)
}

// suspicionInterval is the minimum time between two warnings that a single member can cause.
const suspicionInterval = time.Minute

// The results directory has findingFile while the application counts as diverged.
const (
	findingFile   = "diverged"
	findingFormat = "%d %d %d\n"
)

// restoreVerdict makes a node that had diverged serve nothing from its start on. The others' claims come later, or never.
func (n *Node) restoreVerdict() error {
	if n.cfg.Dir == "" {
		return nil
	}
	f, err := readFinding(n.path(resultsDir))
	if f != (divergence.Finding{}) {
		n.applyVerdict(divergence.Verdict{Diverged: true, First: f.First, Finding: f})
	}
	return err
}

// readFinding returns the stored finding, or zero if there is none.
func readFinding(dir string) (f divergence.Finding, _ error) {
	path := filepath.Join(dir, findingFile)
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return f, nil
	}
	if err != nil {
		return f, err
	}
	if _, err := fmt.Sscanf(string(text), findingFormat, &f.First, &f.Differing, &f.Members); err != nil || f.First == 0 {
		return divergence.Finding{}, fmt.Errorf("%s is damaged: it records that the application has diverged: reset the application, and delete the file", path)
	}
	return f, nil
}

// writeFinding stores a finding, or removes the stored one if f is zero.
func writeFinding(dir string, f divergence.Finding) error {
	path := filepath.Join(dir, findingFile)
	if f != (divergence.Finding{}) {
		return durable.Replace(path, fmt.Appendf(nil, findingFormat, f.First, f.Differing, f.Members), 0o644)
	}
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return durable.SyncDir(dir)
}
