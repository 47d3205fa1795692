package ordering

import (
	"bytes"
	"errors"
	"io/fs"
	"os"

	"grapevine/block"
	"grapevine/durable"
)

// usedSuffix ends the name of a file beside the log or the lock, which shows that an orderer may have signed although that record is lost.
// The chain shows that too, but the ledger may be lost as well. Beside the log the file is empty, and outdates ReplicaConfig.New.
const usedSuffix = ".used"

// beginTurn records that a single orderer signs on top of the block that has appointed it. The lock must exist.
func (l *Lock) beginTurn(appointing block.Tip) error {
	if l.path == "" {
		return nil
	}
	return l.steps.Replace(l.path+usedSuffix, appointing.ID[:], 0o644)
}

// hasBegunTurn reports whether beginTurn may have recorded a block.
func (l *Lock) hasBegunTurn(appointing block.Tip) bool {
	id, err := os.ReadFile(l.path + usedSuffix)
	return l.path != "" && !errors.Is(err, fs.ErrNotExist) && (err != nil || bytes.Equal(id, appointing.ID[:]))
}

// leaveTrace creates the ".used" file of the lock or log at a path, unless it exists.
func leaveTrace(path string) error {
	if path == "" || hasTrace(path) {
		return nil
	}
	return durable.Replace(path+usedSuffix, nil, 0o644)
}

// hasTrace reports whether the lock or log at a path has a ".used" file. In doubt it returns true.
func hasTrace(path string) bool {
	_, err := os.Stat(path + usedSuffix)
	return path != "" && !errors.Is(err, fs.ErrNotExist)
}

// markUsed ends, for later processes, both proofs that the key has never voted: ReplicaConfig.New and the witness. Either protocol calls
// it when its log exists, and before its first vote leaves. It may run beside Run.
func (r *Replica) markUsed() error {
	if err := leaveTrace(r.cfg.Log); err != nil || r.cfg.DropWitness == nil {
		return err
	}
	return r.cfg.DropWitness()
}

// beginLog is markUsed for a log that exists before a core does. No write may be running.
func (r *Replica) beginLog() error {
	err := r.markUsed()
	if err == nil {
		r.cfg.DropWitness = nil
	}
	return err
}
