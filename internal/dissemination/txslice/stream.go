package txslice

import (
	"maps"
	"slices"
	"sort"
	"time"

	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

const (
	// maxHeldBytes bounds the batches that the pool has not got yet. Each neighbour may have as much as is still free, as
	// in the pool. Slices count when they arrive, and not when they are announced. No receiver awaits more, so it also bounds the
	// slices that an origin keeps for requests: what a gigabit link carries in a quarter of a second.
	maxHeldBytes = 32 << 20
	// rememberedManifests is by how many later manifests one may be overtaken. Those of an edge take different hubs.
	rememberedManifests = 64
)

// Batch is a complete batch of an origin. It has either Slices or Txs.
type Batch struct {
	Origin wire.PeerID
	From   wire.PeerID  // the neighbour that has delivered the manifest: the origin, or a hub
	Slices [][]byte     // the data, for message.Decoder.JoinSlices
	Txs    *message.Txs // a batch that was not sliced: see Hold
	// IsRelayed means that relays have delivered most slices. That is evidence that the other peers have them too.
	IsRelayed bool
}

// heldBatch is a batch that has not been released.
type heldBatch struct {
	Batch
	cost int // of maxHeldBytes

	manifest    *message.Manifest // nil: it is not sliced
	listedAt    time.Time         // when the manifest arrived
	requestedAt time.Time         // when its missing slices were last requested; zero: never
	missing     int               // number of slices
	relayed     int               // number of slices that have come through a relay
}

// stream is the state of a receiver for one origin.
type stream struct {
	origin     wire.PeerID
	introducer wire.PeerID // the neighbour that has delivered its first manifest
	usedAt     time.Time   // of its last manifest, or the end of its connection

	listed     numbers      // those that the manifests have named
	incomplete []*heldBatch // by number
	ready      []*heldBatch // for the pool, in order
	inOrder    []*heldBatch // see older.go

	received rate
	lags     lags
	account  account
}

// numbers is a set of the numbers of slices: all below a floor, and some ranges above it.
type numbers struct {
	floor  uint64
	ranges []numberRange // ascending
}

type numberRange struct{ first, end uint64 }

// find returns the index of the first range that ends after r begins, and whether the set has any number of r.
func (n *numbers) find(r numberRange) (i int, overlaps bool) {
	i = sort.Search(len(n.ranges), func(i int) bool { return n.ranges[i].end > r.first })
	overlapsRange := i < len(n.ranges) && n.ranges[i].first < r.end
	return i, r.first < n.floor || overlapsRange
}

func (n *numbers) has(number uint64) bool {
	_, overlaps := n.find(numberRange{number, number + 1})
	return overlaps
}

// add adds the numbers of a manifest, if all of them are new.
func (n *numbers) add(m *message.Manifest) bool {
	r := numberRange{m.First, endOf(m)}
	i, overlaps := n.find(r)
	if overlaps {
		return false
	}

	n.ranges = slices.Insert(n.ranges, i, r)
	if len(n.ranges) > rememberedManifests {
		n.floor = n.ranges[0].end
		n.ranges = n.ranges[1:]
	}
	return true
}

// endOf returns the number that follows the last slice of a manifest.
func endOf(m *message.Manifest) uint64 { return m.First + uint64(len(m.Digests)) }

// placeOf returns the index of the first incomplete batch that ends above a number.
func (s *stream) placeOf(number uint64) int {
	return sort.Search(len(s.incomplete), func(i int) bool { return endOf(s.incomplete[i].manifest) > number })
}

// awaiting returns the batch that lacks the slice with a number, or nil.
func (s *stream) awaiting(number uint64) *heldBatch {
	i := s.placeOf(number)
	if i == len(s.incomplete) {
		return nil
	}
	b := s.incomplete[i]
	if number < b.manifest.First || b.Slices[number-b.manifest.First] != nil {
		return nil
	}
	return b
}

func (s *stream) stopAwaiting(b *heldBatch) {
	i := s.placeOf(b.manifest.First)
	s.incomplete = slices.Delete(s.incomplete, i, i+1)
}

// streamOf returns the stream of an origin, or nil if it has sent no manifest.
func (c *Core) streamOf(origin wire.PeerID) *stream {
	i := slices.IndexFunc(c.streams, func(s *stream) bool { return s.origin == origin })
	if i < 0 {
		return nil
	}
	return c.streams[i]
}

// openStream returns the stream of an origin whose manifest a neighbour has delivered.
func (c *Core) openStream(origin, from wire.PeerID) *stream {
	s := c.streamOf(origin)
	if s == nil {
		s = &stream{origin: origin, account: account{credit: initialCredit}}
		c.streams = append(c.streams, s)
		c.byOrigin[message.OriginID(origin)] = s
		if from != origin {
			s.introducer = from
		}
	}
	return s
}

// closeStream drops an origin's batches that are not ready. The origin sends their transactions again when it connects.
// Its credit stays, or each new connection would renew it.
func (c *Core) closeStream(now time.Time, s *stream) {
	for _, b := range slices.Concat(s.incomplete, s.inOrder) {
		c.free(b)
	}
	s.incomplete = nil
	s.inOrder = nil
	s.listed = numbers{}
	s.account = account{credit: s.account.credit}

	s.usedAt = now
	c.scheduleForget(now)
}

func (c *Core) isDisconnected(s *stream) bool { return c.byID[s.origin] == nil }

func (c *Core) forgetStreamsUntil(cutoff time.Time) {
	isOver := func(s *stream) bool {
		return c.isDisconnected(s) && !s.usedAt.After(cutoff) && len(s.incomplete)+len(s.ready) == 0
	}
	c.streams = slices.DeleteFunc(c.streams, isOver)
	maps.DeleteFunc(c.byOrigin, func(_ uint64, s *stream) bool { return isOver(s) })
}

// way names the batches of an origin that one neighbour delivers.
type way struct{ origin, from wire.PeerID }

func (b *Batch) way() way { return way{b.Origin, b.From} }

// charge adds to the memory of a batch, and reports whether its neighbour's share has room for that.
func (c *Core) charge(b *heldBatch, bytes int) bool {
	room := maxHeldBytes - c.heldBytes - c.heldFor[b.From]

	// The origins share a hub's room by the same rule, so that a faulty edge does not take it from the others.
	if b.From != b.Origin {
		room -= c.heldOn[b.way()]
	}
	if bytes > room {
		return false
	}

	c.addCost(b, bytes)
	return true
}

// free undoes the charges for a batch.
func (c *Core) free(b *heldBatch) { c.addCost(b, -b.cost) }

func (c *Core) addCost(b *heldBatch, bytes int) {
	b.cost += bytes
	c.heldBytes += bytes
	addTo(c.heldFor, b.From, bytes)
	addTo(c.heldOn, b.way(), bytes)
}

// addTo changes a sum in a map that has no zeros.
func addTo[K comparable](sums map[K]int, key K, amount int) {
	sums[key] += amount
	if sums[key] == 0 {
		delete(sums, key)
	}
}
