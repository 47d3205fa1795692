package statesync

import (
	"bytes"
	"maps"
	"slices"

	"grapevine/block"
	"grapevine/internal/app/certificate"
	"grapevine/internal/app/exchange"
	"grapevine/internal/app/snapshots"
	"grapevine/internal/app/transfer"
)

// keptCertified is the number of certified snapshots that a peer keeps. The second gives a download a whole period to finish.
const keptCertified = 2

// blockAt returns the ID of the ledger's block at a height, if the ledger knows it.
func (k *Keeper) blockAt(height uint64) (id block.ID, isKnown bool) {
	if tip := k.cfg.Ledger.Tip(); height >= tip.Height {
		return tip.ID, height == tip.Height
	}
	next, err := k.cfg.Ledger.Header(height + 1)
	return next.Parent, err == nil
}

// isAbandoned reports whether the ledger has another block in place of a state's.
func (k *Keeper) isAbandoned(state certificate.State) bool {
	id, isKnown := k.blockAt(state.Height)
	return isKnown && id != state.Block
}

// continuesFrom reports whether the ledger has all blocks after a state.
func (k *Keeper) continuesFrom(state certificate.State) bool {
	id, isKnown := k.blockAt(state.Height)
	return isKnown && id == state.Block && k.cfg.Ledger.Base() <= state.Height+1
}

// isContradicted reports whether this peer has another hash for a state's block, as after the repair of the replica that had that state.
func (k *Keeper) isContradicted(state certificate.State) bool {
	hash, _ := k.cfg.Runner.HashAfter(state.Height, state.Block) // cheap, but without a checksum
	if hash == nil || bytes.Equal(hash, state.Hash) {
		return false
	}
	record, _ := k.cfg.Runner.Record(state.Height)
	return record != nil && !bytes.Equal(record.Hash, state.Hash)
}

func (k *Keeper) wasCertified(s *snapshots.Snapshot) bool {
	return s.WasCertified(k.cfg.Ledger.State())
}

// usable returns the complete snapshots from which the ledger continues, and that agree with this peer's results, the newest first.
func (k *Keeper) usable() []*snapshots.Snapshot {
	return slices.DeleteFunc(k.cfg.Store.All(), func(s *snapshots.Snapshot) bool {
		return !s.IsComplete() || !k.continuesFrom(s.Manifest.State) || k.isContradicted(s.Manifest.State)
	})
}

// signatures returns those of the current orderers that this peer has for a snapshot. It adds its own if it has seen a certificate,
// so that a snapshot outlives the orderers that have made it.
func (k *Keeper) signatures(s *snapshots.Snapshot) certificate.Signatures {
	signatures := certificate.Signatures{}
	if k.certifiesAlone() && (!k.wasCertified(s) || k.isDisputed()) { // the members have not been asked yet, or one objects
		return signatures
	}

	maps.Copy(signatures, s.Signed().Signatures)
	if _, hasSigned := signatures[k.cfg.Key.Public()]; !hasSigned && k.wasCertified(s) {
		maps.Copy(signatures, k.signAlone(s.Hash).Signatures)
	}

	rules := k.rules()
	maps.DeleteFunc(signatures, func(key block.PublicKey, _ block.Signature) bool { return !rules.IsOrderer(key) })
	return signatures
}

// Holder returns the handler of other peers' requests for snapshots.
func (k *Keeper) Holder() exchange.Holder { return holder{k.cfg.Store, k} }

type holder struct {
	*snapshots.Store
	keeper *Keeper
}

// Offers implements exchange.Holder.
func (h holder) Offers() (offers []exchange.Offer, _ error) {
	if h.keeper.cfg.Runner.Diverged() != nil {
		return nil, exchange.Diverged
	}

	usable := h.keeper.usable()
	for _, s := range usable[:min(len(usable), exchange.MaxOffers)] {
		offers = append(offers, exchange.Offer{Height: s.Height(), Manifest: s.Hash, Signatures: h.keeper.signatures(s)})
	}
	return offers, nil
}

// dependable returns the snapshots that replace the blocks below them, the newest first.
func (k *Keeper) dependable() []*snapshots.Snapshot {
	failed := k.failed.Load()
	return slices.DeleteFunc(k.usable(), func(s *snapshots.Snapshot) bool {
		mayBeUnreadable := failed != nil && !failed.reliesOn(s)
		return !k.wasCertified(s) || mayBeUnreadable
	})
}

// IsEmpty implements execution.Snapshots.
func (k *Keeper) IsEmpty() bool { return len(k.cfg.Store.All()) == 0 }

// NewestCertified implements execution.Snapshots.
func (k *Keeper) NewestCertified() uint64 {
	if all := k.dependable(); len(all) > 0 {
		return all[0].Height()
	}
	return 0
}

// governsPruning reports whether the peer prunes only below its snapshots.
func (k *Keeper) governsPruning() bool {
	support := transfer.SupportOf(k.cfg.App)
	hasHadOne := !k.IsEmpty() || k.failed.Load() != nil // the record of a failure outlasts a reset of the snapshots
	if support == transfer.OnRequest || (support == transfer.OwnHeights && hasHadOne) {
		k.hasSnapshots.Store(true)
	}
	return k.isOn() && k.hasSnapshots.Load()
}

// KeepFrom returns the height from which on no block may be pruned. It includes the block of the older certified snapshot, since a
// newcomer's ledger begins one block after its neighbours'.
func (k *Keeper) KeepFrom() uint64 {
	needed := k.cfg.Runner.NeededFrom()
	if !k.governsPruning() {
		return needed
	}

	all := k.dependable()
	if len(all) == 0 {
		return 0
	}
	return min(needed, all[len(all)-1].Height())
}

// removeObsolete deletes the snapshots that are wrong or replaced. It must not run during a restore, or while the results are in doubt.
func (k *Keeper) removeObsolete() {
	certified, hasComplete := 0, false // among the newer ones
	for _, s := range k.cfg.Store.All() {
		state := s.Manifest.State
		switch {
		case state.Height > k.cfg.Ledger.Tip().Height: // the ledger will show whether it is of this chain
		case k.isAbandoned(state), k.isContradicted(state):
			k.remove(s)
		case k.failed.Load().reliesOn(s):
		case hasComplete && (certified >= keptCertified || !k.wasCertified(s)):
			k.remove(s)
		case k.wasCertified(s):
			certified++
			hasComplete = hasComplete || s.IsComplete()
		}
	}
}

func (k *Keeper) remove(s *snapshots.Snapshot) {
	if err := k.cfg.Store.Remove(s); err != nil {
		k.tracker.failed(err)
	}
}
