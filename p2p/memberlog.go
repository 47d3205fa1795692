package p2p

import (
	"log/slog"
	"time"

	"grapevine/dissemination/deadline"
	"grapevine/internal/text/logline"
	"grapevine/p2p/membership"
)

// In each window, the first changes have lines of their own, and one line counts the rest. A partition of a testnet
// stays within that, and one of a thousand peers does not flood the log.
const (
	memberLogWindow = 5 * time.Second
	maxMemberLines  = 10
)

var memberMessages = map[membership.State]string{
	membership.Suspect: logline.MemberSuspect,
	membership.Dead:    logline.MemberDead,
	membership.Left:    logline.MemberLeft,
	membership.Alive:   logline.MemberBack,
}

// memberLog logs the changes of members' states. Its zero value is ready to use.
type memberLog struct {
	windowEnd time.Time      // zero: no window is open
	lines     map[bool]int   // number of lines in this window, by whether they are about joins
	omitted   map[string]int // the other changes in this window, by their messages
}

// hasRoomFor reports whether a change gets a line, and otherwise counts it. Joins have room of their own, so that the start of
// a network hides no failure.
func (m *memberLog) hasRoomFor(now time.Time, message string) bool {
	if m.windowEnd.IsZero() {
		*m = memberLog{windowEnd: now.Add(memberLogWindow), lines: map[bool]int{}, omitted: map[string]int{}}
	}

	isJoin := message == logline.MemberJoined
	if m.lines[isJoin] == maxMemberLines {
		m.omitted[message]++
		return false
	}
	m.lines[isJoin]++
	return true
}

// joined logs or counts a new member. Members is the number of live members.
func (m *memberLog) joined(now time.Time, log *slog.Logger, e membership.Joined, members int) {
	if m.hasRoomFor(now, logline.MemberJoined) {
		log.Info(logline.MemberJoined, "peer", PeerIDFromKey(e.Key), "members", members)
	}
}

// add logs or counts a change of a member's state.
func (m *memberLog) add(now time.Time, log *slog.Logger, e membership.StateChanged, members int) {
	if !m.hasRoomFor(now, memberMessages[e.State]) {
		return
	}

	attrs := []any{"peer", PeerIDFromKey(e.Key)}
	if e.State == membership.Suspect || e.State == membership.Dead {
		attrs = append(attrs, "after", e.Silent.Round(100*time.Millisecond))
	}
	if e.State != membership.Suspect { // a suspect still counts
		attrs = append(attrs, "members", members)
	}
	log.Info(memberMessages[e.State], attrs...)
}

// tick ends the window if it is due, and logs its summary.
func (m *memberLog) tick(now time.Time, log *slog.Logger, members int) {
	if !deadline.Due(m.windowEnd, now) {
		return
	}

	if len(m.omitted) > 0 {
		log.Info(logline.MembersChanged,
			"joined", m.omitted[logline.MemberJoined], "suspect", m.omitted[logline.MemberSuspect], "dead", m.omitted[logline.MemberDead],
			"left", m.omitted[logline.MemberLeft], "back", m.omitted[logline.MemberBack], "members", members)
	}
	*m = memberLog{}
}
