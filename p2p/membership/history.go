package membership

import (
	"slices"
	"time"

	"grapevine/block"
)

// maxHistory is the maximum number of stored judgements, maxHistoryPerMember the maximum number per member, and maxAccusers
// the maximum number of accusers in a judgement. The limits are guesses: an operator who investigates a member's state
// hardly needs more judgements.
const (
	maxHistory          = 1024
	maxHistoryPerMember = 8
	maxAccusers         = 16
	// maxPhi is the maximum φ in a judgement. After a long silence, the computed φ is infinite.
	maxPhi = 99
)

// Judgement is a change of a member's state, with its reasons.
type Judgement struct {
	At       time.Time
	State    State
	Silent   time.Duration     // time since the member's last sign of life
	Phi      float64           // suspicion level: see intervalStats.phi
	Suspects int               // number of neighbours that suspected the member
	Accusers []block.PublicKey // up to maxAccusers of the neighbours that suspected the member
}

// history keeps the latest judgements about the members of a view.
type history struct {
	view *view
	list []memberJudgement // oldest first
}

// memberJudgement is a judgement with its member.
type memberJudgement struct {
	owner block.PublicKey
	Judgement
}

// Diagnosis explains a member's state.
type Diagnosis struct {
	Member
	Interval    time.Duration // average interval between the member's signs of life
	Now         Judgement     // the current state
	History     []Judgement   // the latest changes of the state, oldest first
	Accusers    int           // number of votes that suspect the member now, this peer's vote included
	Voters      int           // number of all votes: see voters
	Equivocated bool          // the member has recently signed two records with the same version
}

// Diagnose explains a member's state. It returns false if the key is not in the table.
func (c *Core) Diagnose(now time.Time, k block.PublicKey) (Diagnosis, bool) {
	m := c.view.get(k)
	if m == nil {
		return Diagnosis{}, false
	}
	a := Diagnosis{Member: c.view.member(m), Interval: m.intervals.mean, Now: c.view.judgement(now, m), Equivocated: c.view.isEquivocator(m)}
	c.voters.countVoters()
	a.Accusers, a.Voters = c.voters.tally(m)
	for _, j := range c.history.list {
		if j.owner == k {
			a.History = append(a.History, j.Judgement)
		}
	}
	return a, true
}

// judgement returns the current judgement about a member.
func (v *view) judgement(now time.Time, m *member) Judgement {
	j := Judgement{At: now, State: m.publicState()}
	if m == v.self || m.intervals.mean > 0 {
		j.Silent = v.sinceStart(now) - m.lastHeard
	}
	if m != v.self && m.intervals.mean > 0 {
		j.Phi = min(m.intervals.phi(j.Silent), maxPhi)
	}
	for _, a := range m.askers {
		if accuser := v.byPrefix(a.prefix); a.suspects && accuser != nil {
			j.Suspects++
			if len(j.Accusers) < maxAccusers {
				j.Accusers = append(j.Accusers, accuser.Owner)
			}
		}
	}
	return j
}

// add adds a judgement. If the member already has the maximum number, it replaces the member's oldest
// judgement. If the whole history is full, it replaces the oldest judgement of all members.
func (h *history) add(m *member, j Judgement) {
	count, oldest := 0, 0 // the number of the member's judgements, and the index of the oldest one
	for i := len(h.list) - 1; i >= 0; i-- {
		if h.list[i].owner == m.Owner {
			count, oldest = count+1, i
		}
	}
	switch {
	case count >= maxHistoryPerMember:
		h.list = slices.Delete(h.list, oldest, oldest+1)
	case len(h.list) >= maxHistory:
		h.list = slices.Delete(h.list, 0, 1)
	}
	h.list = append(h.list, memberJudgement{m.Owner, j})
}

// recordOwnSuspicion notes that a neighbour suspects this peer. Suspicions that arrive at about the same time are
// combined in one judgement.
func (h *history) recordOwnSuspicion(now time.Time, from block.PublicKey) {
	for i, j := range slices.Backward(h.list) {
		if j.owner == h.view.self.Owner && now.Sub(j.At) < h.view.beatInterval()+maxStall {
			if !slices.Contains(j.Accusers, from) && len(j.Accusers) < maxAccusers {
				h.list[i].Accusers = append(j.Accusers, from)
				h.list[i].Suspects++
			}
			return
		}
	}
	silent := h.view.sinceStart(now) - h.view.self.lastHeard
	h.add(h.view.self, Judgement{At: now, State: Suspect, Silent: silent, Suspects: 1, Accusers: []block.PublicKey{from}})
}
