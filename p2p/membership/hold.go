package membership

import (
	"time"

	"grapevine/block"
)

// lingerFor is how long a member stays selected after its last hold, since requests come in series. It is short, since
// the connection takes one of the member's places.
const lingerFor = 2 * time.Second

// hold is the reason to stay connected to a member that this peer asks for something.
type hold struct {
	users int
	until time.Time // applies without users
}

// Hold selects a member until some seconds after the call of release. It returns nil if the member is not connected and is unknown,
// departed or without an address.
func (c *Core) Hold(now time.Time, key block.PublicKey) (release func(now time.Time)) {
	sel := &c.selection
	if c.left || !sel.mayHold(key) {
		return nil
	}

	h := sel.holds[key]
	if h == nil {
		h = &hold{}
		sel.holds[key] = h
	}
	h.users++
	if !sel.wanted[key] {
		sel.selectSoon(now)
	}

	return func(now time.Time) {
		h.users--
		h.until = now.Add(lingerFor)
		sel.due = earliest(sel.due, h.until)
	}
}

func (sel *selector) mayHold(key block.PublicKey) bool {
	m := sel.view.get(key)
	if m == nil || m == sel.view.self || sel.view.isEquivocator(m) {
		return false
	}
	canBeDialled := !m.departed() && len(m.Addrs) > 0
	return m.linked || canBeDialled
}

// selectHeld selects the members that are held, and forgets the holds that have ended.
func (sel *selector) selectHeld(now time.Time, want map[block.PublicKey]Contact) {
	for key, h := range sel.holds {
		hasEnded := h.users == 0 && !now.Before(h.until)
		if hasEnded {
			delete(sel.holds, key)
		} else if sel.mayHold(key) {
			want[key] = Contact{Key: key}
		}
	}
}

// scheduleEndOfHolds makes a selection due when the next hold ends.
func (sel *selector) scheduleEndOfHolds() {
	for _, h := range sel.holds {
		if h.users == 0 {
			sel.due = earliest(sel.due, h.until)
		}
	}
}
