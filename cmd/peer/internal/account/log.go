package account

import (
	"cmp"
	"slices"
	"time"

	"grapevine/cmd/peer/internal/blocklog"
	"grapevine/internal/text/logline"
	"grapevine/testnet/report"
)

// Log is what the log of one peer says, in all its files.
type Log struct {
	ID    string    // of the peer; empty: unknown
	Began time.Time // of the first line
	// Height is the greatest height that the peer is known to have reached.
	Height uint64
	// Joined is when the peer first started. Zero means unknown, and the peer then counts as a member from the beginning.
	Joined time.Time

	facts      []report.Fact
	ended      time.Time
	hasHeight  bool    // some line tells the peer's height
	lowest     uint64  // the height before the first such line
	wasAsked   bool    // the running peer has told its height
	firstStart *start  // nil: the log has no start
	summarized []Range // by log_blocks
	skipped    []Range // by snapshots
}

// Range is the heights from First to Last.
type Range struct{ First, Last uint64 }

func (r Range) has(height uint64) bool { return r.First <= height && height <= r.Last }

// start is the line logline.NodeStarted.
type start struct {
	Time, Joined time.Time
	Peer         string
	Height       uint64
}

// add reads the next line. It skips a line whose attributes have unexpected types.
func (l *Log) add(line report.Line) {
	if l.Began.IsZero() {
		l.Began = line.Time
	}
	l.ended = line.Time

	switch line.Msg {
	case logline.BlockAccepted:
		l.facts = append(l.facts, *line.Fact)
		l.advance(line.Fact.Height-1, line.Fact.Height)

	case logline.NodeStarted:
		var s start
		if line.Decode(&s) == nil {
			l.addStart(s)
		}

	case blocklog.SummaryMessage:
		var summary struct {
			From uint64 `json:"from_height"`
			To   uint64 `json:"to_height"`
		}
		if line.Decode(&summary) == nil && summary.From > 0 {
			l.summarized = append(l.summarized, Range{summary.From, summary.To})
			l.advance(summary.From-1, summary.To)
		}

	case logline.BeginningAtSnapshot:
		var snapshot struct{ Height uint64 }
		if line.Decode(&snapshot) == nil {
			l.skipped = append(l.skipped, Range{l.Height + 1, snapshot.Height})
			l.advance(l.Height, snapshot.Height)
		}
	}
}

func (l *Log) addStart(s start) {
	if l.firstStart == nil {
		l.firstStart = &s
	}
	if l.ID == "" {
		l.ID = s.Peer
	}
	l.joinedNotBefore(s.Joined)
	l.advance(s.Height, s.Height)
}

// advance records that the peer's chain has grown from one height to another.
func (l *Log) advance(from, to uint64) {
	if !l.hasHeight {
		l.hasHeight, l.lowest = true, from
	}
	l.Height = max(l.Height, to)
}

func (l *Log) joinedNotBefore(t time.Time) {
	if t.After(l.Joined) {
		l.Joined = t
	}
}

// joinOfOlderRelease returns the time of the first start in a log that does not mark it, or zero. It is a start without blocks, at the
// log's beginning.
func (l *Log) joinOfOlderRelease() time.Time {
	isOlder := len(l.facts) > 0 && l.facts[0].Producer == ""
	if !isOlder || l.firstStart == nil {
		return time.Time{}
	}
	if l.firstStart.Height > 0 || l.facts[0].Time.Before(l.firstStart.Time) {
		return time.Time{}
	}
	return l.firstStart.Time
}

// Cause says why a log cannot tell how a block came to its peer.
type Cause string

// The causes.
const (
	Snapshot   Cause = "snapshot"   // the peer has skipped the block
	Summarized Cause = "summarized" // by log_blocks
	Truncated  Cause = "truncated"  // the log begins after the block
	Omitted    Cause = "omitted"    // the log has earlier and later blocks
	Silent     Cause = "silent"     // the log tells no height at all
	Unrecorded Cause = "unrecorded" // the log has the block, but not its way
)

var explanations = map[Cause]string{
	Snapshot:   "it began at a later snapshot",
	Summarized: "its log has only a summary, since log_blocks is summary",
	Truncated:  "its log begins later: it was truncated, or an older file is gone",
	Omitted:    "its log has a gap: log_level was above info, or a part is gone",
	Silent:     "its log mentions no height: it was truncated, or log_level is above info",
	Unrecorded: "its orderer spread the block again, and its log does not say how it had got it",
}

// Explanation returns a clause about the peer, for people.
func (c Cause) Explanation() string { return explanations[c] }

// whyUnlogged returns why the log has no line for a height. It returns "" if the peer has not reached the height.
func (l *Log) whyUnlogged(height uint64) Cause {
	has := func(r Range) bool { return r.has(height) }
	switch {
	case !l.hasHeight:
		return Silent
	case height > l.Height:
		return ""
	case slices.ContainsFunc(l.skipped, has):
		return Snapshot
	case slices.ContainsFunc(l.summarized, has):
		return Summarized
	case height <= l.lowest:
		return Truncated
	}
	return Omitted
}

// heights returns the heights that have lines, ascending.
func (l *Log) heights() []uint64 {
	heights := make([]uint64, len(l.facts))
	for i, f := range l.facts {
		heights[i] = f.Height
	}
	slices.Sort(heights)
	return slices.Compact(heights)
}

// Unlogged returns the heights, up to a tip, that have no lines although the peer has or may have reached them.
func (l *Log) Unlogged(tip uint64) []Range {
	if l.hasHeight {
		tip = min(tip, l.Height)
	}
	return missing(l.heights(), Range{1, tip})
}

// Skipped returns the heights that the peer never got, since it began at a later snapshot.
func (l *Log) Skipped() []Range { return l.skipped }

// missing returns the parts of a range that ascending heights leave out.
func missing(heights []uint64, within Range) (gaps []Range) {
	next := within.First
	for _, height := range heights {
		if !within.has(height) {
			continue
		}
		if height > next {
			gaps = append(gaps, Range{next, height - 1})
		}
		next = height + 1
	}
	if next <= within.Last {
		gaps = append(gaps, Range{next, within.Last})
	}
	return gaps
}

// extend appends the log of a later file of the same peer.
func (l *Log) extend(later *Log) {
	l.ID = cmp.Or(l.ID, later.ID)
	l.Began = cmp.Or(l.Began, later.Began)
	l.ended = later.ended
	l.firstStart = cmp.Or(l.firstStart, later.firstStart)
	l.joinedNotBefore(later.Joined)
	if later.hasHeight {
		l.advance(later.lowest, later.Height)
	}

	l.facts = append(l.facts, later.facts...)
	l.summarized = append(l.summarized, later.summarized...)
	l.skipped = append(l.skipped, later.skipped...)
}
