package dissemination

import (
	"log/slog"
	"time"

	"grapevine/dissemination/effect"
	"grapevine/dissemination/message"
	"grapevine/internal/text/logline"
	"grapevine/p2p/wire"
)

// gossipLog logs the pushes, duplicates and pulls among the core's messages. The loop owns it, and has none unless
// Gossip.Log is set.
type gossipLog struct {
	log    *slog.Logger
	blocks *blockTable
	asked  map[wire.PeerID]askedNeighbour
}

// askedNeighbour has what is needed to match a neighbour's answers with the requests, since neither has an ID.
type askedNeighbour struct {
	pulledAt   time.Time // of the last pull; zero: none
	owesAnswer bool      // nothing has answered that pull yet
	polls      int       // number of unanswered requests for its height alone, which are not logged
}

// sent logs a message that this peer sends.
func (g *gossipLog) sent(now time.Time, x effect.Send) {
	switch m := x.Msg.(type) {
	case *message.Announce:
		if !m.Pulled {
			g.log.Info(logline.BlockPushed, "height", m.Block.Height, "id", m.Block.ID.Short(), "to", x.To)
		}
	case *message.Pull:
		g.pullSent(now, x.To[0], m)
	default:
	}
}

func (g *gossipLog) pullSent(now time.Time, to wire.PeerID, m *message.Pull) {
	n := g.asked[to]
	isPoll := m.Upto <= m.Tip
	if isPoll {
		n.polls++
		g.asked[to] = n
		return
	}

	if n.owesAnswer { // the neighbour ignores requests, probably also the polls
		n.polls = 0
	}
	n.pulledAt = now
	n.owesAnswer = true
	g.asked[to] = n

	// The digest has IDs, but heights show a reader where the gap is.
	known := make([]uint64, 0, len(m.Known))
	for _, id := range m.Known {
		if b := g.blocks.get(id); b != nil {
			known = append(known, b.header.Height)
		}
	}
	g.log.Info(logline.PullSent, "to", to, "reason", m.Reason, "tip", m.Tip, "known", known)
}

// announced logs a received announcement, except for the first push of a block, which logline.BlockAccepted covers.
func (g *gossipLog) announced(now time.Time, from wire.PeerID, m *message.Announce, isDuplicate bool) {
	height, id := m.Block.Height, m.Block.ID.Short()
	n := g.asked[from]
	switch {
	case m.Pulled && !n.pulledAt.IsZero():
		n.owesAnswer = false
		g.asked[from] = n
		g.log.Info(logline.PullAnswered, "from", from, "height", height, "id", id, "duplicate", isDuplicate, "took", now.Sub(n.pulledAt))
	case !m.Pulled && isDuplicate:
		g.log.Info(logline.DuplicatePush, "height", height, "id", id, "from", from)
	}
}

// tipReceived logs a neighbour's height if it answers a pull.
func (g *gossipLog) tipReceived(now time.Time, from wire.PeerID, m *message.Tip) {
	n, wasAsked := g.asked[from]
	if !wasAsked {
		return
	}

	switch {
	case n.polls > 0:
		n.polls--
	case n.owesAnswer:
		n.owesAnswer = false
		g.log.Info(logline.PullFoundNothing, "from", from, "tip", m.Height, "took", now.Sub(n.pulledAt))
	}
	g.asked[from] = n
}
