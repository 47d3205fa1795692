package dissemination

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/coding"
	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// pendingBlock is a block in progress. Its life cycle:
//
//	announced ─▶ transactions or shards arrive ─▶ checked ─▶ committed ─▶ stored ─▶ forgotten by the core
//
// Blocks from catch-up have not been announced. Their life cycle begins with "checked".
type pendingBlock struct {
	header block.SignedHeader
	id     block.ID
	coded  *codedBlock // nil: the body is not coded, or arrived whole

	isOthers atomic.Bool // the block is private, and this peer has not spread it: it will not send it to other peers with its seal

	partial atomic.Uint64 // a bit for each orderer whose partial seal has been verified

	// Used only by the loop.
	key       block.SipKey
	idList    []byte         // begins with the short IDs; nil: the list arrives as shards
	merkleCap []coding.Hash  // Merkle cap of the body's code, for announcements without the ID list
	txs       []*block.Tx    // transactions by index; nil: the transaction is missing
	txBytes   int            // size of the transactions that have arrived; at most that of the body
	fullIDs   []block.ID     // verified full transaction IDs; nil: unknown
	checked   *chain.Checked // the checked block, until it is stored; nil: not checked yet, or stored
	proposed  chan<- error   // receives the result of Propose; nil: this peer has not proposed the block
	stored    bool           // the ledger has stored the block

	seal      *block.Seal            // guarded by blockTable.mu; the seal with which the block is appended; nil: none
	announced bool                   // guarded by blockTable.mu; the header is verified, and the core knows the block
	requests  map[wire.PeerID]uint32 // guarded by blockTable.mu; request ID of the last Fetch to each peer
}

// blockTable holds all blocks in progress. The loop changes the table, and the goroutines that read from peers look
// up blocks in it.
type blockTable struct {
	mu        sync.Mutex
	byID      map[block.ID]*pendingBlock // guarded by mu
	byHeight  map[uint64][]*pendingBlock // guarded by mu; the same blocks
	changed   chan struct{}              // guarded by mu; closed and replaced when a block has been checked
	byShortID map[uint64]*codedBlock     // guarded by mu; all coded blocks in progress
	refused   map[block.ID]refusedBlock  // guarded by mu
	cached    []*codedBlock              // guarded by mu; stored blocks whose codes are still in memory, in the order in which they were added
}

func newBlockTable() *blockTable {
	return &blockTable{
		byID: map[block.ID]*pendingBlock{}, byHeight: map[uint64][]*pendingBlock{}, byShortID: map[uint64]*codedBlock{},
		refused: map[block.ID]refusedBlock{}, changed: make(chan struct{}),
	}
}

// with calls fn while it holds mu, if the table has the block.
func (t *blockTable) with(id block.ID, fn func(*pendingBlock)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if b := t.byID[id]; b != nil {
		fn(b)
	}
}

// get returns an announced block, or nil.
func (t *blockTable) get(id block.ID) *pendingBlock {
	t.mu.Lock()
	defer t.mu.Unlock()
	if b := t.byID[id]; b != nil && b.announced {
		return b
	}
	return nil
}

// isAnnounced reports whether a block's header is verified.
func (t *blockTable) isAnnounced(id block.ID) bool { return t.get(id) != nil }

// announce adds a block whose header is verified. IDList is nil if the ID list arrives as shards. Coded is nil if the
// block does not arrive as shards.
func (t *blockTable) announce(h *block.SignedHeader, id block.ID, idList []byte, coded *codedBlock) *pendingBlock {
	t.mu.Lock()
	defer t.mu.Unlock()
	b := t.addLocked(h, id)
	b.announced, b.key, b.idList, b.coded, b.txs = true, h.ShortKey(), idList, coded, make([]*block.Tx, h.TxCount)
	b.txBytes, b.fullIDs = 0, nil // like the core, which begins with the short IDs even if it has known the block before
	if coded != nil {
		t.byShortID[message.ShortID(id)] = coded
	}
	return b
}

// addChecked adds a valid block, or marks a block in progress as valid.
func (t *blockTable) addChecked(c *chain.Checked) {
	t.mu.Lock()
	defer t.mu.Unlock()
	b := t.addLocked(&c.Block.SignedHeader, c.Block.ID())
	b.checked, b.seal = c, cmp.Or(c.Seal, b.seal)
	t.notify()
}

// addLocked returns a block, which it adds if the table lacks it. The caller must hold mu.
func (t *blockTable) addLocked(h *block.SignedHeader, id block.ID) *pendingBlock {
	if b := t.byID[id]; b != nil {
		return b
	}
	b := &pendingBlock{header: *h, id: id}
	t.byID[id] = b
	t.byHeight[h.Height] = append(t.byHeight[h.Height], b)
	return b
}

// removeLocked removes a block. The caller must hold mu.
func (t *blockTable) removeLocked(b *pendingBlock) {
	delete(t.byID, b.id)
	height := b.header.Height
	if t.byHeight[height] = slices.DeleteFunc(t.byHeight[height], func(o *pendingBlock) bool { return o == b }); len(t.byHeight[height]) == 0 {
		delete(t.byHeight, height)
	}
}

// notify closes the channel that next has returned. The caller must hold mu.
func (t *blockTable) notify() {
	close(t.changed)
	t.changed = make(chan struct{})
}

// next returns a channel that is closed when the next block has been checked.
func (t *blockTable) next() <-chan struct{} {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.changed
}

// rejectOthers marks all other blocks at the height of an appended block as not checked. Announced ones stay in the table until the core
// forgets them.
func (t *blockTable) rejectOthers(appended *block.Block) {
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(t.refused, func(_ block.ID, b refusedBlock) bool { return b.height <= appended.Height })
	for _, b := range slices.Clone(t.byHeight[appended.Height]) {
		if b.stored || b.id == appended.ID() {
			continue
		}
		if b.proposed != nil { // this peer's orderer then waits for the ledger, and sees which block is at this height
			b.proposed <- nil
			b.proposed = nil
		}
		if b.checked, b.seal = nil, nil; !b.announced {
			t.removeLocked(b)
		}
	}
}

// checked returns a block that is valid and not stored yet, or nil.
func (t *blockTable) checked(id block.ID) (c *chain.Checked) {
	t.with(id, func(b *pendingBlock) { c = b.checked })
	return c
}

// store marks a block as stored, and frees the memory for the data that the ledger now has. It returns the channel on
// which Propose waits, or nil.
func (t *blockTable) store(id block.ID) (proposed chan<- error) {
	t.with(id, func(b *pendingBlock) {
		proposed = b.proposed
		b.stored, b.checked, b.proposed, b.txs, b.fullIDs, b.requests = true, nil, nil, nil, nil, nil
		if !b.announced { // the core does not know the block, and will never forget it
			t.removeLocked(b)
		}
		if b.coded != nil {
			b.coded.drop(true) // the block may have arrived in another way
			t.cacheLocked(b.coded)
		}
	})
	return proposed
}

// setSeal sets the seal with which a block is appended. Nil changes nothing.
func (t *blockTable) setSeal(id block.ID, s *block.Seal) {
	t.with(id, func(b *pendingBlock) { b.seal = cmp.Or(s, b.seal) })
}

// seal returns the seal with which a block is appended, or nil.
func (t *blockTable) seal(id block.ID) (s *block.Seal) {
	t.with(id, func(b *pendingBlock) { s = b.seal })
	return s
}

// rejectAbove marks all blocks above a height as not checked. Announced ones stay in the table until the core forgets them.
func (t *blockTable) rejectAbove(height uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, b := range t.byID {
		if b.header.Height <= height {
			continue
		}
		if b.proposed != nil {
			b.proposed <- errDiscarded
			b.proposed = nil
		}
		if b.checked, b.seal = nil, nil; !b.announced {
			t.removeLocked(b)
		}
	}
}

// forget undoes announce. A block that is checked and not stored yet stays in the table.
func (t *blockTable) forget(id block.ID) {
	t.with(id, func(b *pendingBlock) {
		if b.coded != nil && t.byShortID[message.ShortID(id)] == b.coded { // a later block may have the same short ID
			delete(t.byShortID, message.ShortID(id))
			t.cached = slices.DeleteFunc(t.cached, func(c *codedBlock) bool { return c == b.coded })
		}
		b.announced, b.requests, b.coded = false, nil, nil
		if b.checked == nil {
			t.removeLocked(b)
		}
	})
}

// conflicting returns the header of another block at the same height, or nil.
func (t *blockTable) conflicting(height uint64, id block.ID) *block.SignedHeader {
	t.mu.Lock()
	defer t.mu.Unlock()
	if i := slices.IndexFunc(t.byHeight[height], func(b *pendingBlock) bool { return b.id != id }); i >= 0 {
		return &t.byHeight[height][i].header
	}
	return nil
}

// recordFetch records a Fetch to a peer. The core sends the peer another Fetch for the same block only after this Fetch
// has been answered or has timed out.
func (t *blockTable) recordFetch(id block.ID, from wire.PeerID, requestID uint32) {
	t.with(id, func(b *pendingBlock) {
		if b.requests == nil {
			b.requests = map[wire.PeerID]uint32{}
		}
		b.requests[from] = requestID
	})
}

// expectsReply reports whether a reply answers the last Fetch to that peer, and the block is not stored yet.
func (t *blockTable) expectsReply(id block.ID, from wire.PeerID, requestID uint32) (ok bool) {
	t.with(id, func(b *pendingBlock) {
		last, isRequested := b.requests[from]
		ok = isRequested && last == requestID
	})
	return ok
}

// coded returns a coded block by its short ID, or nil.
func (t *blockTable) coded(shortID uint64) *codedBlock {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.byShortID[shortID]
}

// maxCachedCodes is the number of stored blocks whose codes stay in memory, since neighbours may still lack shards of
// the latest blocks.
const maxCachedCodes = 2

// cacheCode keeps a stored block's code in memory, and drops an older one.
func (t *blockTable) cacheCode(c *codedBlock) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.byShortID[message.ShortID(c.id)] == c { // otherwise the block has been forgotten meanwhile
		t.cacheLocked(c)
	}
}

// cacheLocked is cacheCode for callers that hold mu. It never drops the code of the latest block, which is still being
// relayed, even if neighbours request shards of old blocks.
func (t *blockTable) cacheLocked(c *codedBlock) {
	t.cached = append(slices.DeleteFunc(t.cached, func(x *codedBlock) bool { return x == c }), c)
	latest := slices.MaxFunc(t.cached, func(a, b *codedBlock) int { return cmp.Compare(a.header.Height, b.header.Height) })
	for len(t.cached) > maxCachedCodes {
		i := slices.IndexFunc(t.cached, func(x *codedBlock) bool { return x != latest })
		t.cached[i].drop(false)
		t.cached = slices.Delete(t.cached, i, i+1)
	}
}
