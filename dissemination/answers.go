package dissemination

import (
	"grapevine/dissemination/message"
	"grapevine/dissemination/txs"
	"grapevine/p2p/wire"
)

// Answers wait in a neighbour's send queues until the neighbour reads them. Each neighbour may have minPeerAnswers bytes about blocks there,
// whatever others do. Beyond that it may have as much as all neighbours together leave free of maxAllAnswers, up to maxPeerAnswers. So neighbours
// that do not read cannot fill the memory. That room is for new blocks: answers about old ones end at maxOldAnswers, those about the pool at
// txs.WantBytes in their own lane, and ranges are read as their lane drains (see rangeServer).
const (
	minPeerAnswers = 512 << 10 // a few messages
	maxPeerAnswers = 4 << 20   // the size of the largest body
	maxAllAnswers  = 24 << 20
	maxOldAnswers  = 128 << 10
)

// queuedAnswers returns how many bytes about blocks are queued for a neighbour, apart from ranges.
func (d *Driver) queuedAnswers(p wire.PeerID) (bytes int) {
	for lane := wire.Blocks; lane < wire.NumLanes; lane++ {
		if lane != wire.Catchup && lane != wire.Txs {
			bytes += d.cfg.Host.Queued(p, lane)
		}
	}
	return bytes
}

// hasAnswerRoom reports whether a neighbour's send queues have room for another answer about a new block.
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

// sendPoolAnswer sends an inventory or wanted transactions, if their lane has room.
func (d *Driver) sendPoolAnswer(to wire.PeerID, m message.Message) bool {
	return d.cfg.Host.Queued(to, wire.Txs) < txs.WantBytes && d.send(to, m)
}
