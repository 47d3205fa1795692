package spread

import (
	"slices"
	"time"

	"grapevine/coding"
	"grapevine/dissemination/message"
)

const (
	// Early shards are shards that arrive before the announcement of their block. maxEarlyBytes is the maximum size of
	// all early shards in memory, and maxEarlyPerPeer is the maximum size of one neighbour's early shards.
	maxEarlyBytes   = 1 << 20
	maxEarlyPerPeer = 64 << 10
	// earlyTTL is how long early shards are kept (a guess). After this time, the announcement will probably not arrive
	// any more.
	earlyTTL = 5 * time.Second
)

// earlyShards is a message with shards of an unknown block.
type earlyShards struct {
	from *neighbour
	msg  *message.Shards
	at   time.Time // when the message arrived
}

// size returns an estimate of the memory that the message uses. It includes 256 bytes of overhead, since a message can
// have very few shards.
func (x earlyShards) size() int { return x.msg.Bytes + x.msg.Hashes*len(coding.Hash{}) + 256 }

// earlyBuffer holds the early shards.
type earlyBuffer struct {
	list  []earlyShards // in order of arrival
	bytes int           // size of list
}

// keep stores shards of an unknown block, unless a limit is reached.
func (e *earlyBuffer) keep(now time.Time, n *neighbour, m *message.Shards) {
	if len(e.list) > 0 && now.Sub(e.list[0].at) > earlyTTL {
		e.forget(func(x earlyShards) bool { return now.Sub(x.at) > earlyTTL })
	}
	x := earlyShards{n, m, now}
	if size := x.size(); e.bytes+size <= maxEarlyBytes && n.earlyBytes+size <= maxEarlyPerPeer {
		e.list, e.bytes, n.earlyBytes = append(e.list, x), e.bytes+size, n.earlyBytes+size
	}
}

// forget removes the early shards that match.
func (e *earlyBuffer) forget(match func(earlyShards) bool) {
	e.list = slices.DeleteFunc(e.list, func(x earlyShards) bool {
		if !match(x) {
			return false
		}
		e.bytes -= x.size()
		x.from.earlyBytes -= x.size()
		return true
	})
}
