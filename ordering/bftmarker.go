package ordering

import (
	"crypto/rand"
	"encoding/binary"
	"slices"
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/internal/ordering/bft"
	"grapevine/internal/ordering/clearance"
)

// markerRetry is the interval at which an orderer checks that its marker is still pending.
const markerRetry = time.Second

// keptMarkers is the number of markers for which an orderer waits. A submission may take longer than markerRetry.
const keptMarkers = 16

// marker is the transaction by which an orderer without a usable state returns. No earlier process can have voted above the block that
// includes it.
type marker struct {
	ids     []block.ID // of the last ones that this process has submitted
	checked uint64     // the height up to which the chain has none of them
	retryAt time.Time
	since   time.Time // when the orderer began to wait for one
}

// isLate reports whether the other orderers should have committed a marker by now, so that the operator may have to act.
func (m *marker) isLate(now time.Time) bool {
	return !m.since.IsZero() && now.Sub(m.since) >= warnAfter
}

// admit lets the core vote as soon as no earlier process can have voted at the next height, or the operator says so.
// Package clearance has the argument.
func (m *bftMember) admit(now time.Time, state *chain.State) {
	standing := m.core.Standing()
	facts := m.facts(clearance.BFT, state, m.start.Height)
	facts.HasRecord = standing == bft.Voting || standing == bft.Frozen
	facts.IsAhead = standing == bft.Ahead
	if !m.isMember() && !m.mayBeOld { // the set is the current one, and does not name the key
		facts.HadNoTurn = true
	}

	// The operator's word holds only for what the orderer did before its start, so it counts for one decision.
	if m.caughtUp {
		m.cfg.Reset = false
	}

	switch action := clearance.Decide(facts); {
	case action == clearance.Continue || action == clearance.Wait:
		// The core's standing remains.
	case action == clearance.Begin:
		m.core.Admit()
	case !m.isMember():
		// A lost state matters only when the rules name this peer.
	case action == clearance.Forget:
		m.cfg.Logger.Warn("the orderer forgets what it has signed and voted, at the operator's word", "log", m.cfg.Log)
		m.core.Admit()
	case action == clearance.SubmitMarker && m.awaitMarker(now, state):
		m.cfg.Logger.Info("the orderer takes part again: a block has included its marker", "height", state.Tip.Height)
		m.core.Admit()
	default:
		return // the marker is pending
	}
	m.marker = marker{}
}

// awaitMarker reports whether the chain includes a marker of this process. It submits a new one if none is pending: the last one may have
// been refused, or have expired.
func (m *bftMember) awaitMarker(now time.Time, state *chain.State) (isIncluded bool) {
	if m.marker.since.IsZero() {
		m.marker.since = now
	}

	isDue := !now.Before(m.marker.retryAt)
	if !isDue && m.marker.checked == state.Tip.Height {
		return false
	}
	m.marker.checked = state.Tip.Height
	isPending := slices.ContainsFunc(m.marker.ids, m.cfg.Pool.Has) // first, since the pool drops a transaction after the ledger has it
	for _, id := range m.marker.ids {
		height, _ := m.cfg.CommittedAt(id) // the ledger reports its errors itself
		if height > 0 && height <= state.Tip.Height {
			return true
		}
		isPending = isPending || height > 0
	}
	if isDue {
		m.marker.retryAt = now.Add(markerRetry)
	}
	if isDue && !isPending {
		tx := m.newMarker()
		m.marker.ids = append(m.marker.ids[max(len(m.marker.ids)+1-keptMarkers, 0):], tx.ID())
		m.cfg.Submit(tx)
	}
	return false
}

// newMarker returns a marker that no process has made before.
func (m *bftMember) newMarker() *block.Tx {
	var nonce [8]byte
	rand.Read(nonce[:]) // not from the seed, which an earlier process may have had too
	expiry := m.tip.Height + 1 + m.rules.Limits.MaxLifetime/2
	fields := block.TxFields{Kind: block.KindMarker, Nonce: binary.BigEndian.Uint64(nonce[:]), Expiry: expiry}
	return m.cfg.Key.SignTx(m.rules.Network, fields)
}
