package statesync

import "context"

// MakeRoom deletes the older certified snapshot if the disk is nearly full, so that its blocks can be pruned too. It first reads
// the newer one, which is then the only copy of the state.
func (k *Keeper) MakeRoom(ctx context.Context) {
	kept := k.dependable()
	if !k.isOn() || len(kept) < 2 || !k.cfg.IsShortOfRoom() {
		return
	}

	if k.isDisputed() || k.cfg.Runner.Diverged() != nil || kept[0].Verify(ctx) != nil {
		return
	}

	for _, older := range kept[1:] {
		k.cfg.Logger.Info("the disk is nearly full, so the older snapshot is deleted", "height", older.Height())
		k.remove(older)
	}
}
