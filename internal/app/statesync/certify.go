package statesync

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/internal/app/certificate"
	"grapevine/internal/app/divergence"
	"grapevine/internal/app/exchange"
	"grapevine/internal/app/snapshots"
)

const (
	// The pause between two rounds of requests for signatures doubles from firstPause to longestPause.
	firstPause   = 100 * time.Millisecond
	longestPause = 30 * time.Second
	// askedForSignatures is the number of plain members that a round asks. Certificates spread through them, so the first rounds dial
	// no orderer: in a large network, all members would do that at once.
	askedForSignatures = 3
)

// certify collects signatures, and deletes obsolete snapshots, until ctx is done.
func (k *Keeper) certify(ctx context.Context) {
	pause := firstPause
	for {
		wait := pollInterval
		if k.cfg.Runner.Diverged() == nil && !k.collect(ctx, pause > pollInterval) {
			wait = min(pause, max(k.cfg.Interval/16, firstPause))
			pause = min(2*pause, longestPause)
		} else {
			pause = firstPause
		}
		if k.cfg.Runner.Unavailable() == nil {
			k.removeObsolete()
			k.MakeRoom(ctx)
		}

		select {
		case <-time.After(wait):
		case <-k.taken:
			pause = firstPause
		case <-ctx.Done():
			return
		}
	}
}

// hasCurrentCertificate reports whether a snapshot's stored signatures convince a peer with some rules.
func (k *Keeper) hasCurrentCertificate(s *snapshots.Snapshot, rules *chain.Rules) bool {
	current := 0
	for key := range s.Signed().Signatures {
		if rules.IsOrderer(key) {
			current++
		}
	}
	return current >= rules.Threshold && k.wasCertified(s)
}

// collection has the valid signatures so far of a snapshot that lacks a certificate.
type collection struct {
	snapshot   *snapshots.Snapshot
	signatures certificate.Signatures
}

// collect asks once for the signatures that the snapshots lack. It reports whether all have a certificate of the current orderers.
func (k *Keeper) collect(ctx context.Context, mayDial bool) (isDone bool) {
	state := k.cfg.Ledger.State()
	rules := state.Rules()
	var open []collection
	for _, s := range k.usable() {
		if !k.hasCurrentCertificate(s, rules) && s.Height() <= state.Tip.Height {
			open = append(open, collection{s, certificate.Signatures{}})
		}
	}

	add := func(offers []exchange.Offer) {
		open = slices.DeleteFunc(open, func(c collection) bool { return k.addSignatures(c, offers, state) })
	}
	if len(open) > 0 {
		own, _ := k.Holder().Offers() // none, if it has just diverged
		add(own)
	}
	if len(open) == 0 {
		return true
	}
	if k.certifiesAlone() {
		return k.certifyAlone(ctx, open[0], state)
	}

	reasons := map[block.PublicKey]answer{}
	for a := range k.survey(ctx, k.whomToAsk(askedForSignatures, mayDial)) {
		reasons[a.member] = a
		add(a.offers)
		if len(open) == 0 {
			return true
		}
	}

	candidate := open[0]
	switch {
	case ctx.Err() != nil:
	case isOutranked(candidate.snapshot, rules, reasons):
		k.tracker.disputed(candidate.snapshot, errOtherBytes(candidate.snapshot, rules))
	default:
		k.tracker.lacks(candidate.snapshot, missingFrom(candidate, rules, reasons), k.uncertified())
	}
	return false
}

// certifyAlone certifies the only orderer's candidate, unless a member objects. It reports whether it has.
func (k *Keeper) certifyAlone(ctx context.Context, c collection, state *chain.State) bool {
	s := c.snapshot
	if s.Hash != k.cfg.Vouched {
		err := k.dissentFromOwn(ctx, s.Manifest.State)
		if ctx.Err() != nil {
			return false
		}
		if err != nil {
			k.tracker.disputed(s, fmt.Errorf("%w: %s", err, disputeRemedy))
			return false
		}
	}
	return k.addSignatures(c, []exchange.Offer{{Manifest: s.Hash, Signatures: s.Signed().Signatures}}, state)
}

// isOutranked reports whether the orderers have certified another snapshot at the height of this peer's. Only their own answers
// count, since the height in an offer is a claim.
func isOutranked(s *snapshots.Snapshot, rules *chain.Rules, answers map[block.PublicKey]answer) bool {
	holders := map[block.ID]int{}
	for _, orderer := range rules.Orderers {
		offers := answers[orderer].offers
		i := slices.IndexFunc(offers, func(o exchange.Offer) bool { return o.Height == s.Height() && o.Manifest != s.Hash })
		if i < 0 || len(offers[i].Signatures) == 0 {
			continue
		}

		holders[offers[i].Manifest]++
		if holders[offers[i].Manifest] >= rules.Threshold {
			return true
		}
	}
	return false
}

// errOtherBytes is the problem of a peer whose snapshot is outranked.
func errOtherBytes(s *snapshots.Snapshot, rules *chain.Rules) error {
	if !divergence.CanConvict(rules.Threshold) {
		return fmt.Errorf("the only orderer has certified other bytes at height %d: keep this replica's state, check that both run "+
			"the same program with deterministic snapshots, and compare their data", s.Height())
	}
	return fmt.Errorf("a quorum of the orderers has certified other bytes at height %d, so this replica may be damaged: "+
		"run their version of the program, and if it does, reset the application by moving its state aside", s.Height())
}

// addSignatures adds the signatures in some offers to a collection. It reports whether it has stored a certificate.
func (k *Keeper) addSignatures(c collection, offers []exchange.Offer, state *chain.State) bool {
	s, rules := c.snapshot, state.Rules()
	for _, offer := range offers {
		if offer.Manifest == s.Hash {
			certificate.OfSnapshot(s.Hash).Collect(rules, c.signatures, offer.Signatures)
		}
	}
	if len(c.signatures) < rules.Threshold || k.cfg.Store.Find(s.Hash) != s {
		return false
	}

	if err := s.SetSigned(snapshots.Signed{At: state.Tip.Height + 1, Signatures: c.signatures}); err != nil {
		k.tracker.failed(fmt.Errorf("storing the certificate of the snapshot at height %d: %w", s.Height(), err))
		return false
	}
	k.cfg.Logger.Info("snapshot certified", "height", s.Height(), "manifest", s.Hash)
	return true
}

// missingFrom returns the orderers whose signatures a collection lacks, with the reasons that their answers give.
func missingFrom(c collection, rules *chain.Rules, answers map[block.PublicKey]answer) (missing []Missing) {
	for _, orderer := range rules.Orderers {
		if _, hasSigned := c.signatures[orderer]; hasSigned {
			continue
		}

		reason := ""
		if a, wasAsked := answers[orderer]; wasAsked {
			reason = a.whyNotSigned(c.snapshot)
		}
		missing = append(missing, Missing{orderer, cmp.Or(reason, "it is not connected")})
	}
	return missing
}

func (a answer) whyNotSigned(s *snapshots.Snapshot) string {
	if a.err != nil {
		return a.err.Error()
	}
	for _, offer := range a.offers {
		switch {
		case offer.Manifest == s.Hash:
			return "it has the snapshot, and does not sign it"
		case offer.Height == s.Height():
			return "its snapshot has other bytes"
		}
	}
	return "it has no snapshot at that height"
}
