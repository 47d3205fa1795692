package spread

import (
	"slices"
	"time"

	"grapevine/coding"
	"grapevine/dissemination/message"
	"grapevine/internal/dissemination/tuning"
	"grapevine/p2p/wire"
)

// A relay that withholds shards delays a cold block by several time-outs, however fast the network is. So in a full mesh the producer
// does not depend on a relay that it has a reason to doubt: one that has connected since its first block, or whose leaves have reached
// nobody. Such a relay is on probation. It gets only a probe now and then, a parity leaf that no peer needs. The probation ends when
// other peers have received a probe.
const (
	// maxProbes is the maximum number of probes in a block.
	maxProbes = 8
	// maxProbeInterval is the maximum number of blocks between two probes of a relay. The interval doubles with each probe.
	maxProbeInterval = 64
)

// meshRelays decides on which relays the blocks of this peer depend in a full mesh: see also reach.go.
type meshRelays struct {
	*view
	pacer            *pacer
	hasProduced      bool   // this peer has sent a block of its own to relays
	ignoreReachUntil uint64 // see rateLeavingOut
}

// probation is the state of a relay on probation.
type probation struct {
	hasWithheld bool   // suspectRelays has excluded the relay
	probeFrom   uint64 // height of the next probe
	interval    int    // number of blocks between the last probe and the next
}

// probe is a leaf that a relay on probation has been sent.
type probe struct {
	relay     *neighbour
	leaf      int
	receivers int // number of peers that have received the leaf
}

// withoutProbation returns the relays for a cold block: those that are not on probation, if they can carry it.
func (r *meshRelays) withoutProbation(relays []wire.PeerID, bodyBytes int) []wire.PeerID {
	without := func(leftOut func(*probation) bool) []wire.PeerID {
		return slices.DeleteFunc(slices.Clone(relays), func(p wire.PeerID) bool {
			n := r.byID[p]
			return n == nil || (n.relay.probation != nil && leftOut(n.relay.probation))
		})
	}
	takes := func(relays int) time.Duration { // each relay sends its share to all peers
		return time.Duration(float64(bodyBytes) * float64(len(r.peers)) / float64(relays) / r.pacer.rate * float64(time.Second))
	}
	isResponsive := func(p wire.PeerID) bool { return !r.byID[p].relay.silent }

	// Each relay that is excluded adds to the upload of the others. If excluding all relays on probation would delay the block by more
	// than a round trip, the producer excludes only those that have withheld shards.
	trusted := without(func(*probation) bool { return true })
	if slices.ContainsFunc(trusted, isResponsive) && takes(len(trusted))-takes(len(relays)) <= tuning.RoundTrip {
		return trusted
	}
	if rest := without(func(p *probation) bool { return p.hasWithheld }); slices.ContainsFunc(rest, isResponsive) {
		return rest
	}
	return relays
}

// queueProbes queues the probes that are due, as parity leaves from first on. It returns their number.
func (r *meshRelays) queueProbes(b *entry, first int) int {
	source := b.source
	for _, n := range r.peers {
		state, leaf := n.relay.probation, first+len(source.probes)
		if len(source.probes) == maxProbes || leaf >= b.body.geometry.Leaves() {
			break
		}
		if state == nil || max(state.probeFrom, n.slowUntil) > b.block.Height {
			continue
		}
		state.interval = min(max(2*state.interval, 1), maxProbeInterval)
		state.probeFrom = b.block.Height + uint64(state.interval)
		source.probes = append(source.probes, probe{relay: n, leaf: leaf})
		m := b.shardsOf(message.PartBody, coding.Span{First: leaf, Leaves: 1})
		m.Relay = true
		group := &relayGroup{probed: n.id}
		group.add(b, m)
		r.pacer.enqueue(group)
	}
	return len(source.probes)
}

// confirmProbes handles a peer's first report on a block, which lists the leaves that it lacks. Later reports follow repairs. A
// probation ends on the word of a relay that is not on probation, or of most neighbours.
func (r *meshRelays) confirmProbes(source *sourceBlock, from *neighbour, lacks []message.Run) {
	for i := range source.probes {
		p := &source.probes[i]
		isLacked := slices.ContainsFunc(lacks, func(run message.Run) bool { return run.First <= p.leaf && p.leaf-run.First < run.Count })
		if state := &source.body.leaves[p.leaf]; isLacked || from == p.relay || state.relays != 1 || source.suspects[p.relay.id] {
			continue
		}
		p.receivers++
		if from.relay.probation == nil || 2*p.receivers >= len(r.peers) {
			p.relay.relay.probation = nil
		}
	}
}

// doubtRelays puts the relays of a cold block on probation whose leaves all reporting peers lack. It needs less evidence than
// suspectRelays, since an honest relay loses nothing but a turn. But one peer that has a leaf, or has completed the block,
// speaks for the relay. So false reports do not suffice.
func (r *meshRelays) doubtRelays(now time.Time, b *entry) {
	source, progress := b.source, b.source.body
	if !r.fullMesh() || !b.isCold() || len(source.completedAfter) > 0 || now.Sub(b.firstSeen) < firstReportAfter+r.pacer.medianRTT {
		return
	}
	missing := progress.missingCounts()
	doubted := map[wire.PeerID]bool{}
	for leaf := range progress.leaves {
		state := &progress.leaves[leaf]
		if state.relays != 1 || !progress.planned.has(leaf) {
			continue
		}
		others := len(progress.reports)
		if own := progress.reports[state.relay]; own != nil && !own.missing.has(leaf) {
			others--
		}
		isOverdue := !state.ackedAt.IsZero() && now.Sub(state.ackedAt) > r.pacer.medianRTT+minSlack
		if missing[leaf] < others {
			doubted[state.relay] = false
		} else if _, judged := doubted[state.relay]; !judged && isOverdue && others > 0 {
			doubted[state.relay] = true
		}
	}
	for _, n := range r.peers {
		if doubted[n.id] && n.relay.probation == nil {
			n.relay.probation = &probation{}
		}
	}
	source.relays = r.withoutProbation(source.relays, b.block.BodyBytes) // for the additional leaves of this block
}
