package execution

import "cmp"

// Changed returns a channel that is closed when the status may have changed.
func (r *Runner) Changed() <-chan struct{} {
	_, changed := r.health.now()
	return changed
}

// Unavailable returns why the application serves no queries now, or nil. Unlike Status.Problem, it is nil for one that is only slow.
func (r *Runner) Unavailable() error {
	s, _ := r.health.now()
	return cmp.Or(s.broken(), s.replaying())
}
