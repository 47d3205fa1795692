package execution

import "time"

// IsOverloaded reports whether the ledger and some pending transactions are more work for the application than package
// backlog allows. An application that fails or replays is not overloaded, since clients are not the cause.
func (r *Runner) IsOverloaded(pending int) bool {
	s, _ := r.health.now()
	room, isKnown := s.meter.Capacity(time.Now(), r.cfg.Ledger.State().Rules().MinBlockInterval)
	if !isKnown || s.failure != nil || s.replaying() != nil {
		return false
	}

	room -= int64(pending)
	tip := r.cfg.Ledger.Tip().Height
	for height := s.height + 1; height <= tip && room >= 0; height++ {
		header, err := r.cfg.Ledger.Header(height)
		if err != nil { // the loop reports it when it needs the block
			return false
		}
		room -= int64(header.TxCount)
	}
	return room < 0
}

// Allowance returns backlog.Meter.Allowance, unless the application fails, hangs or replays.
func (r *Runner) Allowance() (txs int, isKnown bool) {
	s, _ := r.health.now()
	isWorking := s.failure == nil && s.hanging() == nil && s.replaying() == nil
	return s.meter.Allowance(), isWorking
}

// IsHanging reports whether a call of the application is taking so long that the node is not ready.
func (r *Runner) IsHanging() bool {
	s, _ := r.health.now()
	return s.hanging() != nil
}

// OrderersOverloaded tells the runner that most orderers' applications are overloaded, and have not passed a height. The
// time that later blocks have waited so far then does not count against readiness: clients would find no better peer.
func (r *Runner) OrderersOverloaded(executed uint64) {
	h := r.health
	h.mu.Lock()
	defer h.mu.Unlock()

	h.state.expected = min(h.state.expected, executed)
	for i := range h.expectations {
		h.expectations[i] = min(h.expectations[i], executed)
	}
}

// dueHeight returns the height that an application without any delay has executed. If the network's blocks have a least
// interval, the application has that long for the last one.
func (r *Runner) dueHeight() uint64 {
	state := r.cfg.Ledger.State()
	age := max(time.Since(time.Unix(0, state.Tip.TimeNano)), 0)
	if state.Tip.Height > 0 && age < state.Rules().MinBlockInterval {
		return state.Tip.Height - 1
	}
	return state.Tip.Height
}
