package logwatch

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"time"

	"grapevine/block"
	"grapevine/internal/text/actionlog"
	"grapevine/testnet/local"
	"grapevine/testnet/report"
)

// watchInterval is the interval between reads of the logs. It is too short for users to notice a delay.
const watchInterval = 50 * time.Millisecond

// entry is a line of a peer's log, or an action.
type entry struct {
	report.Line // of a plain line only the time is set, to that of the line before it
	peer        int
	raw         []byte // the text of a plain line
	isPlain     bool   // the line has no known format, as in a stack trace
	pull        *entry // the line of the pull that this one answers, if that is shown only for its sake

	action *actionlog.Action // unless it is nil, only the time is set beside it
}

// merger reads the logs of a testnet in the order of their times. It holds a bounded number of lines of each log.
type merger struct {
	dir    string
	only   []int // the peers whose logs are read; none: all
	app    bool  // read the applications' output instead
	filter Filter

	genesis  block.ID
	numbers  map[string]int // by peer ID
	founders int            // the number of peers with which the testnet was made
	logs     []*logFollower
	actions  *logFollower // one of logs; nil beside the applications' output, which has no times

	isBeforeTail bool // no line of the logs' tails has been read, so actions are too old to be shown
}

// use begins at the start of a testnet's logs.
func (m *merger) use(n *local.Network) {
	m.genesis = n.GenesisID
	m.numbers = map[string]int{}
	m.founders = len(n.Peers) - n.Added
	m.logs = nil
	m.addPeers(n)

	if !m.app {
		m.actions = &logFollower{path: filepath.Join(m.dir, actionlog.File)}
		m.logs = append(m.logs, m.actions)
	}
}

// addPeers begins at the start of the logs of those peers that are new.
func (m *merger) addPeers(n *local.Network) {
	for _, p := range n.Peers {
		if _, isKnown := m.numbers[p.ID]; isKnown {
			continue
		}
		m.numbers[p.ID] = p.Index
		if len(m.only) > 0 && !slices.Contains(m.only, p.Index) {
			continue
		}

		l := &logFollower{peer: p.Index, path: p.Log()}
		if m.app {
			l.path = p.App.Log()
		}
		m.logs = append(m.logs, l)
	}
}

// seekTail is logFollower.seekTail for all logs. The actions begin with the oldest line that remains.
func (m *merger) seekTail(lines int, isLastRead bool) error {
	m.isBeforeTail = lines > 0
	for _, l := range m.logs {
		if l == m.actions && m.isBeforeTail {
			continue
		}
		if err := m.seekTailOf(l, lines, isLastRead); err != nil {
			return fmt.Errorf("reading logs: %w", err)
		}
	}
	return nil
}

// seekTailOf skips all but the last lines of one log that pass the filter. With a filter it has to read the whole log.
func (m *merger) seekTailOf(l *logFollower, lines int, isLastRead bool) error {
	if m.filter == (Filter{}) || lines <= 0 {
		return l.seekTail(lines, isLastRead)
	}

	defer l.close()
	if err := l.open(); err != nil {
		return err
	}
	type place struct {
		offset    int64
		last      time.Time
		selection selection
	}
	places := []place{{}} // the start, and the ends of the last lines that have passed
	for {
		e, err := m.nextSelected(l, isLastRead)
		if e == nil {
			l.offset, l.last, l.selection = places[0].offset, places[0].last, places[0].selection
			return err
		}
		places = append(places, place{l.offset, l.last, l.selection.clone()})
		places = places[max(0, len(places)-lines-1):]
	}
}

// follow calls poll at intervals, until ctx ends, or once more after done is closed.
func (m *merger) follow(ctx context.Context, done <-chan struct{}, out io.Writer, poll func() error) error {
	for isLast := false; ; {
		m.refresh(out)
		err := poll()
		if ctx.Err() != nil {
			return nil // an interrupt is the usual end
		}
		if err != nil || isLast {
			return err
		}

		select {
		case <-ctx.Done():
			return nil
		case <-done:
			isLast = true
		case <-time.After(watchInterval):
		}
	}
}

// refresh finds added peers. If another testnet has taken the directory, it says so, and turns to that one.
func (m *merger) refresh(out io.Writer) {
	n, err := local.Open(m.dir)
	switch {
	case err != nil: // between two testnets there is none
	case n.GenesisID == m.genesis:
		m.addPeers(n)
	default:
		fmt.Fprintf(out, "(a new testnet: %s with %s)\n", n.ChainID, report.Count(len(n.Peers), "peer"))
		m.use(n)
	}
}

// read calls show with each line that was added since the last call. The lines of one log keep their order.
func (m *merger) read(ctx context.Context, isLastRead bool, show func(*entry) error) (err error) {
	heads := make([]*entry, len(m.logs)) // the next line of each log; nil: it has no more
	for i, l := range m.logs {
		defer l.close()
		if err := l.open(); err != nil {
			return fmt.Errorf("reading logs: %w", err)
		}
		if heads[i], err = m.next(l, isLastRead); err != nil {
			return err
		}
	}

	for i := earliest(heads); i >= 0; i = earliest(heads) {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if heads[i].action == nil {
			m.isBeforeTail = false
		}
		if !m.isBeforeTail {
			if err := show(heads[i]); err != nil {
				return err
			}
		}
		if heads[i], err = m.next(m.logs[i], isLastRead); err != nil {
			return err
		}
	}
	m.isBeforeTail = false
	return nil
}

// pullLookahead is how many selected lines of a log may lie between a pull and its answer.
const pullLookahead = 1024

// next returns the next line of a log that is shown, or nil at its end. A filter of heights selects a pull only at its answer, so later
// lines are held back.
func (m *merger) next(l *logFollower, isLastRead bool) (*entry, error) {
	if m.filter.Heights == (Heights{}) {
		return m.nextSelected(l, isLastRead)
	}

	for len(l.held) < pullLookahead {
		e, err := m.nextSelected(l, isLastRead)
		if err != nil {
			return nil, err
		}
		if e == nil {
			break
		}
		l.hold(e)
	}

	if len(l.held) == 0 {
		return nil, nil
	}
	e := l.held[0]
	l.held = l.held[1:]
	return e, nil
}

// nextSelected returns the next line of a log that the filter selects, or nil at its end.
func (m *merger) nextSelected(l *logFollower, isLastRead bool) (*entry, error) {
	for {
		e, err := m.parseNext(l, isLastRead)
		if e == nil || l.selection.selects(e, m.filter, m.isFounder) {
			return e, err
		}
	}
}

func (m *merger) isFounder(id string) bool {
	number, isKnown := m.numbers[id]
	return isKnown && number < m.founders
}

// parseNext returns the next line of a log, or nil at its end.
func (m *merger) parseNext(l *logFollower, isLastRead bool) (*entry, error) {
	raw, err := l.next(isLastRead)
	if errors.Is(err, io.EOF) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("reading logs: %w", err)
	}

	if l == m.actions {
		action, isAction := actionlog.Parse(raw)
		if !isAction {
			return m.parseNext(l, isLastRead)
		}
		return &entry{Line: report.Line{Time: action.Time}, action: &action}, nil
	}

	line, err := report.ParseLine(l.peer, raw)
	if err != nil || m.app {
		return &entry{Line: report.Line{Time: l.last}, peer: l.peer, raw: raw, isPlain: true}, nil
	}
	l.last = line.Time
	return &entry{Line: line, peer: l.peer}, nil
}

// earliest returns the index of the first entry with the lowest time, or -1 if all are nil.
func earliest(entries []*entry) int {
	first := -1
	for i, e := range entries {
		if e != nil && (first < 0 || e.Time.Before(entries[first].Time)) {
			first = i
		}
	}
	return first
}
