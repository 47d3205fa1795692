package execution

import "cmp"

// Changed returns a channel that is closed when the status may have changed.
func (r *Runner) Changed() <-chan struct{} {
	_, changed := r.health.now()
	return changed
}

// Unavailable returns why the application does not follow the chain now, or nil. Unlike Status.Problem, it is nil for one
// that is only slow or busy.
func (r *Runner) Unavailable() error {
	s, _ := r.health.now()
	return cmp.Or(s.failed(), s.replaying())
}

// Diverged returns what SetDiverged has recorded.
func (r *Runner) Diverged() error {
	s, _ := r.health.now()
	return s.diverged
}

// Delivered returns the height of the last committed block, or that of the next one if the application has failed to
// execute it. An application halts for an upgrade in this way.
func (r *Runner) Delivered() uint64 {
	s, _ := r.health.now()
	if s.failedBlock == s.height+1 {
		return s.failedBlock
	}
	return s.height
}
