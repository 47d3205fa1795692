package ordering

import (
	"errors"
	"io/fs"
	"os"

	"grapevine/durable"
)

// usedSuffix ends the name of an empty file beside the log. It shows that the log has existed, so that ReplicaConfig.New is outdated. The
// chain shows that too, but only from its first block on.
const usedSuffix = ".used"

// hasHadLog reports whether markUsed may have marked a log.
func hasHadLog(path string) bool {
	_, err := os.Stat(path + usedSuffix)
	return path != "" && !errors.Is(err, fs.ErrNotExist)
}

// markUsed ends, for later processes, both proofs that the key has never voted: ReplicaConfig.New and the witness. Either protocol calls
// it when its log exists, and before its first vote leaves. It may run beside Run.
func (r *Replica) markUsed() error {
	if r.cfg.New && r.cfg.Log != "" && r.cfg.State().Tip.Height == 0 {
		if err := durable.Replace(r.cfg.Log+usedSuffix, nil, 0o644); err != nil {
			return err
		}
	}
	if r.cfg.DropWitness == nil {
		return nil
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
