package story

import (
	"time"

	"grapevine/internal/text/logline"
	"grapevine/testnet/report"
)

// excerpt is what one peer's log says about the gossip at a height.
type excerpt struct {
	height     uint64
	isAccepted bool       // in the lines so far
	settings   []settings // in the order of time
	newLeaders []string   // the peer IDs of those that began to lead at the height, if this peer is an orderer

	// These are by the short ID of the block, since orderers may propose several at one height.
	pushes     map[string][]blockLine
	duplicates map[string][]string // the senders
	pulls      map[string]pullLine // the pull whose answer brought the block

	lastPulls map[string]pullLine // by the neighbour that was asked
}

// blockLine is a line of log_gossip about one block.
type blockLine struct {
	Time      time.Time
	Height    uint64
	ID, From  string
	To        []string
	Duplicate bool
}

// pullLine is the line logline.PullSent.
type pullLine struct {
	Time       time.Time
	To, Reason string
	Tip        uint64
	Known      []uint64
}

// leaderLine is a line that names the leader.
type leaderLine struct {
	Msg, Leader  string
	Height, Term uint64
}

// firstHeight returns the height of the first block of a leader that an orderer has helped to choose, or 0.
func (l leaderLine) firstHeight() uint64 {
	switch {
	case l.Msg == logline.LeaderReplaced:
		return l.Height
	case l.Term > 0: // Raft names its tip
		return l.Height + 1
	}
	return 0
}

// settings are those of a peer's gossip from a time on, as the lines of a start and of a change give them.
type settings struct {
	Time      time.Time
	Mode      string // empty: unknown
	LogGossip bool   `json:"log_gossip"`
}

func newExcerpt(height uint64) *excerpt {
	return &excerpt{
		height:     height,
		pushes:     map[string][]blockLine{},
		duplicates: map[string][]string{},
		pulls:      map[string]pullLine{},
		lastPulls:  map[string]pullLine{},
	}
}

// add reads the next line of the log. It skips a line whose attributes have unexpected types.
func (e *excerpt) add(line report.Line) {
	switch line.Msg {
	case logline.NodeStarted, logline.GossipChanged:
		var s settings
		if line.Decode(&s) == nil {
			e.settings = append(e.settings, s)
		}

	case logline.BlockAccepted:
		e.isAccepted = e.isAccepted || line.Fact.Height == e.height

	case logline.LeaderReplaced, logline.LeaderKnown:
		var l leaderLine
		if line.Decode(&l) == nil && l.firstHeight() == e.height {
			e.newLeaders = append(e.newLeaders, l.Leader)
		}

	case logline.PullSent:
		e.noteGossipLine()
		var pull pullLine
		if !e.isAccepted && line.Decode(&pull) == nil {
			e.lastPulls[pull.To] = pull
		}

	case logline.BlockPushed, logline.DuplicatePush, logline.PullAnswered:
		e.noteGossipLine()
		var b blockLine
		if line.Decode(&b) == nil && b.Height == e.height {
			e.addAboutBlock(line.Msg, b)
		}
	}
}

// noteGossipLine concludes that a log whose start is gone begins with log_gossip.
func (e *excerpt) noteGossipLine() {
	if len(e.settings) == 0 {
		e.settings = []settings{{LogGossip: true}}
	}
}

// settingsAt returns the settings in force at a time, or false if they are unknown.
func (e *excerpt) settingsAt(t time.Time) (s settings, isKnown bool) {
	for _, next := range e.settings {
		if !next.Time.After(t) {
			s, isKnown = next, true
		}
	}
	return s, isKnown
}

func (e *excerpt) addAboutBlock(message string, b blockLine) {
	switch message {
	case logline.BlockPushed:
		e.pushes[b.ID] = append(e.pushes[b.ID], b)
	case logline.DuplicatePush:
		e.duplicates[b.ID] = append(e.duplicates[b.ID], b.From)
	case logline.PullAnswered:
		pull, isLogged := e.lastPulls[b.From]
		if isLogged && !b.Duplicate && !e.isAccepted {
			e.pulls[b.ID] = pull
		}
	}
}
