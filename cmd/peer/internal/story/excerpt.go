package story

import (
	"errors"
	"io/fs"
	"os"
	"time"

	"grapevine/internal/text/logline"
	"grapevine/testnet/local"
	"grapevine/testnet/report"
)

// excerpt is what one peer's log says about a height.
type excerpt struct {
	height     uint64
	accepted   *report.Fact // the first acceptance; nil: none
	hasGossip  bool         // the peer ran with log_gossip then
	lastHeight uint64       // of all accepted blocks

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

func readExcerpt(p local.Peer, height uint64) (*excerpt, error) {
	e := &excerpt{
		height:     height,
		pushes:     map[string][]blockLine{},
		duplicates: map[string][]string{},
		pulls:      map[string]pullLine{},
		lastPulls:  map[string]pullLine{},
	}

	f, err := os.Open(p.Log())
	if errors.Is(err, fs.ErrNotExist) {
		return e, nil // the peer was never started
	}
	if err != nil {
		return nil, err
	}
	defer f.Close()

	_, err = report.ReadLines(p.Index, f, e.add)
	return e, err
}

// add reads the next line of the log. It skips a line whose attributes have unexpected types.
func (e *excerpt) add(line report.Line) {
	isAwaited := e.accepted == nil
	switch line.Msg {
	case logline.NodeStarted:
		var start struct {
			LogGossip bool `json:"log_gossip"`
		}
		if isAwaited && line.Decode(&start) == nil {
			e.hasGossip = start.LogGossip
		}

	case logline.BlockAccepted:
		e.lastHeight = max(e.lastHeight, line.Fact.Height)
		if isAwaited && line.Fact.Height == e.height {
			e.accepted = line.Fact
		}

	case logline.PullSent:
		var pull pullLine
		if isAwaited && line.Decode(&pull) == nil {
			e.lastPulls[pull.To] = pull
		}

	case logline.BlockPushed, logline.DuplicatePush, logline.PullAnswered:
		var b blockLine
		if line.Decode(&b) == nil && b.Height == e.height {
			e.addAboutBlock(line.Msg, b)
		}
	}
}

func (e *excerpt) addAboutBlock(message string, b blockLine) {
	switch message {
	case logline.BlockPushed:
		e.pushes[b.ID] = append(e.pushes[b.ID], b)
	case logline.DuplicatePush:
		e.duplicates[b.ID] = append(e.duplicates[b.ID], b.From)
	case logline.PullAnswered:
		pull, isLogged := e.lastPulls[b.From]
		if isLogged && !b.Duplicate && e.accepted == nil {
			e.pulls[b.ID] = pull
		}
	}
}
