package ordering

import (
	"crypto/rand"
	"encoding/binary"
	"errors"
	"io/fs"
	"os"
	"slices"
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/durable"
	"grapevine/internal/bft"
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
}

// admit lets the core vote as soon as no earlier process can have voted at the next height, or the operator says so.
func (m *bftMember) admit(now time.Time, state *chain.State) {
	standing, isReset := m.core.Standing(), m.cfg.Reset && m.caughtUp
	if isReset { // the operator's word holds only for what the orderer did before its start
		m.cfg.Reset = false
	}
	switch {
	case standing == bft.Voting || standing == bft.Frozen || !m.caughtUp || standing == bft.Ahead && !m.isMember():
	case standing == bft.Outside && (!m.isMember() || m.cfg.DropWitness != nil || m.hasDoneNothing(state, m.start.Height)):
		m.core.Admit()
	case isReset:
		m.cfg.Logger.Warn("the orderer forgets what it has signed and voted, at the operator's word", "log", m.cfg.Log)
		m.core.Admit()
	case m.awaitMarker(now, state):
		m.cfg.Logger.Info("the orderer takes part again: a block has included its marker", "height", state.Tip.Height)
		m.core.Admit()
	default:
		return
	}
	m.marker = marker{}
}

// awaitMarker reports whether the chain includes a marker of this process. It submits a new one if none is pending: the last one may have
// been refused, or have expired.
func (m *bftMember) awaitMarker(now time.Time, state *chain.State) (isIncluded bool) {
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
		var nonce [8]byte
		rand.Read(nonce[:]) // not from the seed, which an earlier process may have had too
		expiry := state.Tip.Height + 1 + m.rules.Limits.MaxLifetime/2
		tx := m.cfg.Key.SignTx(m.rules.Network, block.TxFields{Kind: block.KindMarker, Nonce: binary.BigEndian.Uint64(nonce[:]), Expiry: expiry})
		m.marker.ids = append(m.marker.ids[max(len(m.marker.ids)+1-keptMarkers, 0):], tx.ID())
		m.cfg.Submit(tx)
	}
	return false
}

// usedSuffix ends the name of an empty file beside the log. It shows that the log has existed, so that ReplicaConfig.New is outdated. The
// chain shows that too, but only from its first block on.
const usedSuffix = ".used"

// hasHadLog reports whether markUsed may have marked a log.
func hasHadLog(path string) bool {
	_, err := os.Stat(path + usedSuffix)
	return path != "" && !errors.Is(err, fs.ErrNotExist)
}

// markUsed ends ReplicaConfig.New for later processes. The log must exist, and no vote may have left.
func (r *Replica) markUsed() error {
	if state := r.cfg.State(); !r.cfg.New || r.cfg.Log == "" || !state.Rules().BFT || state.Tip.Height > 0 {
		return nil
	}
	return durable.Replace(r.cfg.Log+usedSuffix, nil, 0o644)
}
