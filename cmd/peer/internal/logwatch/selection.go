package logwatch

import (
	"maps"

	"grapevine/internal/text/logline"
)

// cannotConnect is the warning that a peer repeats for as long as it fails to reach another one.
const cannotConnect = "cannot connect"

// selection applies a filter to one log, in which a line may pass or fail because of earlier ones. Its zero value begins a log.
type selection struct {
	pulls    map[string]*entry // the last pull that has not been selected, by the neighbour that was asked
	isWarned map[string]bool   // the peers of which a selected line has said that they cannot be reached, since their last connection
}

func (s selection) clone() selection { return selection{maps.Clone(s.pulls), maps.Clone(s.isWarned)} }

// subjects are the attributes that name other peers, and those that count changes of members.
type subjects struct {
	Peer, To, From            string
	Suspect, Dead, Left, Back int
}

func (e *entry) subjects() (s subjects) {
	_ = e.Decode(&s) // actions and plain lines have no attributes
	return s
}

// selects reports whether the log's next line is shown. It may set the line's pull.
func (s *selection) selects(e *entry, f Filter, isFounder func(id string) bool) bool {
	if s.pulls == nil {
		*s = selection{map[string]*entry{}, map[string]bool{}}
	}

	passes := f.passes(e)
	if f.Heights != (Heights{}) {
		s.notePull(e, f, passes)
	}
	if f.Events {
		s.noteConnection(e)
		return passes && s.isNews(e, isFounder)
	}
	return passes
}

// notePull gives a selected answer its pull, which has the digest, but names no height.
func (s *selection) notePull(e *entry, f Filter, passes bool) {
	switch {
	case e.Msg == logline.PullSent && f.passesInTime(e):
		s.pulls[e.subjects().To] = e
	case e.Msg == logline.PullAnswered && passes:
		from := e.subjects().From
		e.pull = s.pulls[from]
		delete(s.pulls, from)
	}
}

func (s *selection) noteConnection(e *entry) {
	switch e.Msg {
	case logline.NodeStarted:
		clear(s.isWarned)
	case logline.NeighbourUp:
		delete(s.isWarned, e.subjects().Peer)
	}
}

// isNews reports whether an event is worth a line. The joins of a testnet's first peers are not, nor is a repeated warning.
func (s *selection) isNews(e *entry, isFounder func(id string) bool) bool {
	about := e.subjects()
	switch {
	case e.Msg == logline.MemberJoined:
		return !isFounder(about.Peer)
	case e.Msg == logline.MembersChanged:
		return about.Suspect+about.Dead+about.Left+about.Back > 0
	case e.Msg == cannotConnect && e.Level == "WARN":
		isFirst := !s.isWarned[about.Peer]
		s.isWarned[about.Peer] = true
		return isFirst
	}
	return true
}
