package execution

import "grapevine/block"

// HashAfter returns the application's hash after a block, as results.Store.Hash does.
func (r *Runner) HashAfter(height uint64, id block.ID) ([]byte, error) {
	return r.cfg.Store.Hash(height, id)
}
