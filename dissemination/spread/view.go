package spread

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"time"

	"grapevine/block"
	"grapevine/dissemination/effect"
	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// neighbour is the state of an active neighbour.
type neighbour struct {
	id              wire.PeerID
	connectedAt     time.Time
	earlyBytes      int    // size of the neighbour's early shards
	slowUntil       uint64 // the neighbour relayed slowly, and does not relay blocks below this height
	slowBlocks      int    // number of blocks for which the neighbour was last excluded as a relay
	hasDelivered    bool   // the neighbour has sent new shards
	missedBlocks    int    // number of blocks in which it was overdue as a parent, since it last sent shards
	reach           int    // number of neighbours that the neighbour has reported (reach.go); zero: it reaches all members
	toldReach       int    // the number that this peer has reported to it
	relay           relayState
	latency         time.Duration // one-way latency; zero: unknown
	link            treeLink      // in the shared forest
	supportsForests bool          // the neighbour takes part in the orderers' own forests
	ownLinks        []treeLink    // in these forests, by forest.index
}

// view is the state that all parts of a Spreader share: the neighbours, the known blocks, and the output.
type view struct {
	cfg           Config
	rng           *rand.Rand
	peers         []*neighbour // ascending by id
	byID          map[wire.PeerID]*neighbour
	orderers      message.Orderers
	members       int               // number of the network's members
	tip           uint64            // height of the last accepted block
	blocks        map[uint64]*entry // by ShortID
	byHeight      []*entry          // ascending by height
	timed         []*entry          // those of byHeight that may have a deadline
	cautiousUntil time.Time         // until when this peer does not rely on the trees for a stream (stream.go)
	effects       effect.List
	stats         Stats
}

func (v *view) find(p wire.PeerID) (int, bool) {
	return slices.BinarySearchFunc(v.peers, p, func(n *neighbour, p wire.PeerID) int { return cmp.Compare(n.id, p) })
}

// idsOf returns the neighbours that pass a filter, ascending.
func (v *view) idsOf(pass func(*neighbour) bool) (ids []wire.PeerID) {
	for _, n := range v.peers {
		if pass(n) {
			ids = append(ids, n.id)
		}
	}
	return ids
}

// shuffled returns the neighbours that pass a filter, in random order.
func (v *view) shuffled(pass func(*neighbour) bool) (out []wire.PeerID) {
	for _, i := range v.rng.Perm(len(v.peers)) {
		if n := v.peers[i]; pass(n) {
			out = append(out, n.id)
		}
	}
	return out
}

// sendAll sends a message to some neighbours, if there are any.
func (v *view) sendAll(to []wire.PeerID, m message.Message) {
	if len(to) > 0 {
		v.effects.Add(effect.Send{To: to, Msg: m})
	}
}

// fullMesh reports whether all members are neighbours of each other.
func (v *view) fullMesh() bool { return wire.FullMesh(v.members, len(v.peers), v.cfg.FullMeshMax) }

// isOneOfSeveral reports whether this peer is one of several orderers.
func (v *view) isOneOfSeveral() bool { return v.orderers.NeedSeal && v.orderers.Has(v.cfg.Self) }

// entry returns a known block, or nil.
func (v *view) entry(id block.ID) *entry {
	if b := v.blocks[message.ShortID(id)]; b != nil && b.block.ID == id {
		return b
	}
	return nil
}

// height returns the height of the last known block. A proposed block counts only up to the next height, or a faulty orderer could end the
// exclusions of relays and parents.
func (v *view) height() uint64 {
	if len(v.byHeight) == 0 {
		return 0
	}
	highest := v.byHeight[len(v.byHeight)-1].block.Height
	if v.orderers.NeedSeal {
		return min(highest, v.tip+1)
	}
	return highest
}

// watchDeadline makes Deadline and Tick look at a block. They are called for each message, and most kept blocks are complete and idle.
func (v *view) watchDeadline(b *entry) {
	if !slices.Contains(v.timed, b) {
		i, _ := slices.BinarySearchFunc(v.timed, b.block.Height, func(b *entry, h uint64) int { return cmp.Compare(b.block.Height, h) })
		v.timed = slices.Insert(v.timed, i, b)
	}
}

// unwatchIdle ends watchDeadline for complete blocks without a deadline. Only a neighbour's request or report gives them another one.
func (v *view) unwatchIdle() {
	v.timed = slices.DeleteFunc(v.timed, func(b *entry) bool { return b.body.complete && b.deadline().IsZero() })
}

// producerOf returns the peer that has produced a block, according to the announcements. If no peer claims the block,
// producerOf returns the orderer whose key has signed it.
func (v *view) producerOf(b *entry) wire.PeerID {
	return cmp.Or(b.block.Producer, v.orderers.Peers[b.block.Signer])
}

// isProducerOf reports whether this peer accepts a neighbour as the block's producer, and relays shards at its
// request. In a full mesh that is the signer. Another peer's claim counts only while the signer is no neighbour, or if it is the only
// orderer, whose key other peers may use. In stripes, only the root of the block's trees may request this.
func (v *view) isProducerOf(b *entry, p wire.PeerID) bool {
	if !v.fullMesh() {
		return p == b.forest.root
	}

	signer := v.orderers.Peers[b.block.Signer]
	claimCounts := !v.orderers.NeedSeal || v.byID[signer] == nil
	return p == signer || (claimCounts && p == v.producerOf(b))
}

// reportsGoTo returns the neighbours that get this peer's reports on a block: its producer, and the orderer that has signed it. The two
// can differ, and an orderer that sends a block which it has not signed may be faulty.
func (v *view) reportsGoTo(b *entry) []wire.PeerID {
	to := slices.Compact([]wire.PeerID{v.producerOf(b), v.orderers.Peers[b.block.Signer]})
	return slices.DeleteFunc(to, func(p wire.PeerID) bool { return v.byID[p] == nil })
}
