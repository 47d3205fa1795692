// Package wire contains the common parts of all protocols between peers: peer IDs, lanes,
// message framing, and the messages of the control lane. It opens no connections, so that
// cores and decoders can import it.
//
// It is for the other packages of the node, and for tools that decode traffic. docs/spec/transport.md specifies lanes, frames and
// messages.
package wire

import (
	"cmp"
	"time"
)

// PeerID is a libp2p peer ID in text form ("12D3KooW…"), as logs, reports and the API
// show it. Cores only compare peer IDs, and never decode them.
type PeerID string

// Short returns the last eight characters, for display. The first characters are the same in all Ed25519 peer IDs.
func (p PeerID) Short() string { return string(p[max(0, len(p)-8):]) }

// Lane is one of several pairs of streams between two neighbours. Each lane has its own queue with a maximum
// size. So the transfer of a large body does not delay an announcement.
type Lane uint8

// The lanes. Each lane has its own protocol ID: /grapevine/<16 hex digits of the genesis ID>/<name>/<version>.
const (
	Control  Lane = iota // Hello, Goodbye, the selection between duplicate connections, membership
	Blocks               // announcements and pulls
	Bodies               // transactions of announced blocks, and control messages about shards
	Catchup              // ranges of blocks
	Txs                  // transactions
	Shards               // the first of ShardLanes lanes for shards
	NumLanes = Shards + ShardLanes
)

// ShardLanes is the number of lanes for shards. There are several lanes, since a lost packet blocks only its
// own stream.
const ShardLanes = 8

// String returns the lane's name, as protocol IDs and metrics spell it.
func (l Lane) String() string {
	if l >= Shards {
		return "shards" + string('0'+byte(l-Shards))
	}
	return [...]string{"control", "blocks", "bodies", "catchup", "txs"}[l]
}

// QueueBytes returns the default maximum size of a lane's outgoing queue. The queues of Bodies, Catchup and
// the shard lanes have room for the answers to a few requests. An answer that does not fit is refused, or
// truncated and marked as truncated. The queue of Blocks has room for all announcements of many seconds.
func (l Lane) QueueBytes() int {
	switch l {
	case Control:
		return 512 << 10
	case Blocks, Txs:
		return 4 << 20
	case Bodies, Catchup, Shards: // without packet loss, the lane Shards carries all shards
		return 8 << 20
	default:
		return 8 << 20 / ShardLanes
	}
}

// UsualNeighbours is the number of neighbours for which the protocol cores allocate memory at once: somewhat more than
// a peer selects in a large network, since other peers select this peer too.
const UsualNeighbours = 96

// FullMeshMax is the default maximum number of members of a full mesh, in which all members are neighbours.
const FullMeshMax = 128

// FullMesh reports whether a peer considers its network a full mesh, given the numbers of known members and of neighbours, and
// the maximum number of members of a full mesh. A limit of zero means FullMeshMax.
func FullMesh(members, neighbours, limit int) bool {
	return max(members, neighbours+1) <= cmp.Or(limit, FullMeshMax)
}

// Path has the transport statistics of a connection. The zero value means that they are not known. Over TCP only
// Delay is known.
type Path struct {
	Delay            time.Duration // one-way delay: half of the recent minimum round-trip time (see MinRTT)
	QueueDelay       time.Duration // difference between the latest round-trip time and the recent minimum
	CongestionWindow int           // congestion window: the maximum number of bytes in flight
	BytesSent        int           // number of bytes sent over the connection
	BytesLost        int           // number of sent bytes that were lost
}
