package membership

import (
	"time"

	"grapevine/block"
)

// Member is a row of the table.
type Member struct {
	Record
	State     State
	Linked    bool      // there is a connection to the member
	LastHeard time.Time // when the member sent its latest sign of life; zero: none
}

// Members returns the whole table, this peer included, sorted by key.
func (c *Core) Members() []Member {
	out := make([]Member, 0, len(c.view.order))
	for _, m := range c.view.order {
		out = append(out, c.view.member(m))
	}
	return out
}

// Neighbours returns the connected members, sorted by key.
func (c *Core) Neighbours() []Member {
	var out []Member
	for _, k := range c.net.linkedPeers() {
		if m := c.view.get(k); m != nil {
			out = append(out, c.view.member(m))
		}
	}
	return out
}

// Member returns a member. It returns false if the key is not in the table.
func (c *Core) Member(k block.PublicKey) (Member, bool) {
	m := c.view.get(k)
	if m == nil {
		return Member{}, false
	}
	return c.view.member(m), true
}

// member returns the row of the table that the API shows.
func (v *view) member(m *member) Member {
	out := Member{Record: *m.Record, State: m.publicState(), Linked: m.linked}
	if m == v.self || m.intervals.mean > 0 {
		out.LastHeard = v.started.Add(m.lastHeard)
	}
	return out
}

// State returns a member's state. It returns false if the key is not in the table.
func (c *Core) State(k block.PublicKey) (State, bool) {
	m := c.view.get(k)
	if m == nil {
		return 0, false
	}
	return m.publicState(), true
}

// publicState returns the state that the API shows. This is Tentative for a member that was never verified, and Alive for a
// member in the internal state probing.
func (m *member) publicState() State {
	switch {
	case !m.verified && !m.departed():
		return Tentative
	case m.state == probing:
		return Alive
	}
	return m.state
}
