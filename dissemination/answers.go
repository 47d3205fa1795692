package dissemination

import (
	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// Answers wait in a neighbour's send queues until the neighbour reads them. Each neighbour may have minPeerAnswers bytes there, whatever
// others do. Beyond that it may have as much as all neighbours together leave free of maxAllAnswers, up to maxPeerAnswers. So neighbours that
// do not read cannot fill the memory. Ranges do not count, since they are read as their lane drains: see rangeServer.
const (
	minPeerAnswers = 512 << 10 // a few messages
	maxPeerAnswers = 4 << 20   // the size of the largest body
	maxAllAnswers  = 24 << 20
)

// queuedAnswers returns how many bytes are queued for a neighbour, apart from control messages and ranges.
func (d *Driver) queuedAnswers(p wire.PeerID) (bytes int) {
	for lane := wire.Control + 1; lane < wire.NumLanes; lane++ {
		if lane != wire.Catchup {
			bytes += d.cfg.Host.Queued(p, lane)
		}
	}
	return bytes
}

// hasAnswerRoom reports whether a neighbour's send queues have room for another answer.
func (d *Driver) hasAnswerRoom(p wire.PeerID) bool {
	queued := d.queuedAnswers(p)
	if queued < minPeerAnswers || queued >= maxPeerAnswers {
		return queued < minPeerAnswers
	}
	free := maxAllAnswers
	for _, other := range d.neighbourList() {
		free -= d.queuedAnswers(other)
	}
	return queued < free
}

// sendAnswer sends a part of an answer if the neighbour's send queue has room for answers. Refusals and the end of an
// answer are always sent.
func (d *Driver) sendAnswer(to wire.PeerID, m message.Message) bool {
	hasContent := true
	switch m := m.(type) {
	case *message.FetchReply:
		hasContent = !m.Refused
	case *message.Txs:
		hasContent = len(m.Txs) > 0
	default: // all other answers have content
	}
	return (!hasContent || d.hasAnswerRoom(to)) && d.send(to, m)
}
