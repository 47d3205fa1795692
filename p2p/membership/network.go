package membership

import (
	"slices"
	"time"

	"grapevine/block"
)

// network is what the core shares with its driver: the connections that the driver has reported, and the effects that it has
// not collected yet.
type network struct {
	links      map[block.PublicKey]*neighbour
	linkedKeys []block.PublicKey // sorted keys of links
	effects    []Effect
}

// neighbour is the state of the protocol with one neighbour. The counters of the rate limits decay with time.
type neighbour struct {
	*ballot                   // the neighbour's vote
	addr            string    // remote address of the connection
	addrGroup       uint32    // hash of the address group of addr
	digestsExpected uint8     // number of messages to the neighbour that it may still answer with a Digest
	digestOffered   bool      // the neighbour may still answer the latest Digest with a request for records
	digestsSent     float64   // counter of Digests sent to the neighbour
	urgentSent      float64   // counter of messages that sendUrgent has sent to the neighbour
	hashesSpent     float64   // counter of hashes computed to verify the neighbour's heartbeats
	invalidBeats    float64   // counter of invalid heartbeats received from the neighbour
	decayedAt       time.Time // when the counters were last decayed
	merit
	tagLink
}

func (n *network) emit(e Effect) { n.effects = append(n.effects, e) }

func (n *network) send(to block.PublicKey, m Message) { n.emit(Send{to, m}) }

// linkedPeers returns the keys of the connected peers, sorted.
func (n *network) linkedPeers() []block.PublicKey { return slices.Clone(n.linkedKeys) }

// addLink adds the connection to a peer. removeLink removes it.
func (n *network) addLink(k block.PublicKey, x *neighbour) {
	n.links[k] = x
	if i, found := slices.BinarySearchFunc(n.linkedKeys, k, compareKeys); !found {
		n.linkedKeys = slices.Insert(n.linkedKeys, i, k)
	}
}

func (n *network) removeLink(k block.PublicKey) {
	delete(n.links, k)
	if i, found := slices.BinarySearchFunc(n.linkedKeys, k, compareKeys); found {
		n.linkedKeys = slices.Delete(n.linkedKeys, i, i+1)
	}
}

// maxUrgent is the maximum burst of messages that sendUrgent sends to one neighbour, and urgentPerSec the maximum rate. The
// rate is limited because a neighbour accepts only eight messages a second, and because messages of many other neighbours may
// each cause a message to the same neighbour.
const (
	maxUrgent    = 16
	urgentPerSec = 4
)

// sendUrgent sends a message outside of an exchange. If the rate limit for the neighbour is reached, it drops the
// message.
func (n *network) sendUrgent(now time.Time, to block.PublicKey, m Message) {
	x := n.links[to]
	if x == nil {
		return
	}
	x.decay(now)
	if x.urgentSent < maxUrgent {
		x.urgentSent++
		n.send(to, m)
	}
}
