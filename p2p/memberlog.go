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
	windowEnd time.Time                // zero: no window is open
	lines     int                      // number of lines in this window
	omitted   map[membership.State]int // the other changes in this window, by the new state
}

// add logs or counts a change. Members is the number of live members.
func (m *memberLog) add(now time.Time, log *slog.Logger, e membership.StateChanged, members int) {
	if m.windowEnd.IsZero() {
		m.windowEnd = now.Add(memberLogWindow)
		m.omitted = map[membership.State]int{}
	}
	if m.lines == maxMemberLines {
		m.omitted[e.State]++
		return
	}
	m.lines++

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
			"suspect", m.omitted[membership.Suspect], "dead", m.omitted[membership.Dead],
			"left", m.omitted[membership.Left], "back", m.omitted[membership.Alive], "members", members)
	}
	*m = memberLog{}
}
