package execution

import "sync"

// replacements records that stored outcomes have been replaced by others, or by a copied state.
type replacements struct {
	mu           sync.Mutex
	count, taken uint64 // taken is count at the last call of TakeReplaced
	lowest       uint64 // the lowest height since that call
}

// noteReplacement records that the outcomes from a height on are replaced. The operator's word counts for all heights.
func (r *Runner) noteReplacement(height uint64) {
	if height == r.cfg.Trust {
		height = 0
	}
	p := &r.replaced
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.count == p.taken || height < p.lowest {
		p.lowest = height
	}
	p.count++
}

// Replaced returns how often stored outcomes have been replaced by others, or by a copied state.
func (r *Runner) Replaced() uint64 {
	r.replaced.mu.Lock()
	defer r.replaced.mu.Unlock()
	return r.replaced.count
}

// TakeReplaced reports whether outcomes have been replaced since its last call, and from which height on. The height is 0 for a copied
// state, and for one that the operator vouches for.
func (r *Runner) TakeReplaced() (from uint64, ok bool) {
	p := &r.replaced
	p.mu.Lock()
	defer p.mu.Unlock()
	ok, p.taken = p.count != p.taken, p.count
	return p.lowest, ok
}
