package testapp

// Replace restarts the application with a copy of another one's committed state. Its program, with any fault, stays.
func (a *App) Replace(other *App) {
	states := other.Copy().states

	a.mu.Lock()
	defer a.mu.Unlock()
	a.down, a.lost = false, true
	a.states, a.isHalfRestored = states, false
}

// IsWhole reports whether the application has a state, and not just the part that an unfinished restore has left.
func (a *App) IsWhole() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return len(a.states) > 0 && !a.isHalfRestored
}
