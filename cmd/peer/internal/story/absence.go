package story

import (
	"cmp"
	"slices"

	"grapevine/cmd/peer/internal/account"
	"grapevine/internal/text/actionlog"
)

// Absence says why a peer could not get the block when it was made.
type Absence struct {
	Why   string  `json:"why"`                // down, paused, cut off or not a member
	Until *Millis `json:"until_ms,omitempty"` // nil: it lasts
}

// absence returns the absence of a peer at the block's creation, or nil. The witness is a peer on the block's side of
// any partition.
func (s *Story) absence(peer int, part account.Part, witness int) *Absence {
	if !part.WasMember {
		return &Absence{Why: "not a member", Until: new(s.since(s.run.Logs[peer].Joined))}
	}

	actions := s.run.Actions
	state := presence{peer: peer, witness: witness}
	for len(actions) > 0 && actions[0].Time.Before(s.Made) {
		state.apply(actions[0])
		actions = actions[1:]
	}
	why := state.whyAway()
	if why == "" {
		return nil
	}

	for _, a := range actions {
		state.apply(a)
		if state.whyAway() == "" {
			return &Absence{Why: why, Until: new(s.since(a.Time))}
		}
	}
	return &Absence{Why: why}
}

// presence follows what the testnet's actions do to a peer.
type presence struct {
	peer, witness int
	process, link string // why the peer is away; empty: not for this reason
}

func (p *presence) whyAway() string { return cmp.Or(p.process, p.link) }

// processAfter has the state of a peer's process after the actions that change it.
var processAfter = map[actionlog.Kind]string{
	actionlog.Add:    "",
	actionlog.Start:  "",
	actionlog.Resume: "",
	actionlog.Stop:   "down",
	actionlog.Kill:   "down",
	actionlog.Pause:  "paused",
}

func (p *presence) apply(a actionlog.Action) {
	state, changesProcess := processAfter[a.Kind]
	if changesProcess && slices.Contains(a.Peers, p.peer) {
		p.process = state
	}

	for _, side := range a.Sides {
		switch {
		case !slices.Contains(side, p.peer):
		case slices.Contains(side, p.witness):
			p.link = ""
		default:
			p.link = "cut off"
		}
	}
}
