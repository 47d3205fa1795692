package mempool

import (
	"container/heap"
	"container/list"
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"

	"grapevine/block"
	"grapevine/internal/machine/memory"
)

// txTable has the pool's transactions and their indexes. It has no mutex: Pool.mu guards it.
type txTable struct {
	cfg    Config // with defaults
	budget budget
	height uint64 // height of the last committed block

	entries map[block.ID]*entry // all entries, including those that are being journalled
	bytes   int                 // total size of the transactions in entries
	changes int                 // number of configuration transactions in entries

	available      []availableTx // the available entries, in no order
	availableBytes int           // total size of the transactions in available
	lastNumber     uint64        // see entry.number
	arrival        entryList     // the available entries, in order of arrival

	senders  map[block.PublicKey]*sender // senders with an entry
	sources  map[string]*source          // sources with an entry
	ring     list.List                   // round-robin over the sources (*source) with available entries; the next one is first
	expiries expiryHeap                  // the available entries by expiry height
	configs  []*entry                    // the available configuration transactions and markers, in order of arrival

	early map[block.ID]bool // the changes that wait for the ledger to reach their rules; only a journal can have them

	watched watchedBatch
	turns   uint64 // the number of batches that have been watched
}

// availableTx has the transaction and its ID beside the pointer to the entry. So a loop over up to 100,000
// entries reads contiguous memory, and avoids a cache miss for each entry.
type availableTx struct {
	id block.ID
	tx *block.Tx
	*entry
}

// entry is a transaction in the pool.
type entry struct {
	tx         *block.Tx
	receivedAt time.Time
	recordedAt int64 // its time in the journal, in nanoseconds since 1970; replay sorts by it, so a step of the clock must not lower it
	sender     *sender
	source     *source // the source whose share the transaction takes
	number     uint64  // ascending in the order in which entries become available

	predecessor block.ID // as the neighbour has named it: see outgoing

	isBroadcast bool     // see Batch.Broadcast
	isRouted    bool     // see Batch.Routed
	isSubmitted bool     // this node has first received the transaction from a client
	isPending   bool     // a call of Submit is about to acknowledge the transaction
	local       bool     // Submit has acknowledged the transaction, so that it is in the journal, if there is one
	isAside     bool     // the entry is removed, and in Pool.aside
	segment     *segment // the segment that contains the transaction's record; nil: none
	batch       *batch   // the batch of the current journal write; nil: none
	removed     Verdict  // why the entry has left the pool; zero: it has not

	index       int              // index in txTable.available; -1: not available
	expiryIndex int              // index in txTable.expiries
	links       [listKinds]links // by listKind
}

// isAvailable reports whether the entry is available. Otherwise it is being journalled, or was removed.
func (e *entry) isAvailable() bool { return e.index >= 0 }

// needsRecord reports whether the journal has to keep the entry's record.
func (e *entry) needsRecord() bool { return !e.isRemoved() || e.isAside }

// isRemoved reports whether the entry was committed, has expired, or was dropped by a change of the rules.
func (e *entry) isRemoved() bool { return e.removed.Status != 0 }

// sender is a public key with entries in the pool.
type sender struct {
	key         block.PublicKey
	entries     int           // number of entries, at least 1
	bytes       int           // total size of their transactions
	recordedAt  int64         // that of its last entry
	markers     int           // number of markers among them
	available   entryList     // the sender's available entries, in order of arrival
	own         entryList     // those of them that this node's clients have submitted in that order: see markOwn
	source      *source       // the source whose ring contains the sender; nil: no entry is available
	fromSource  int           // number of available entries that belong to that source
	run         int           // see updateRun
	turns       int           // that it has had in its current run
	ringElement *list.Element // element of source.ring; nil: no entry is available
}

// size returns the size of the sender's entries.
func (snd *sender) size() memory.Pool { return memory.Pool{Txs: snd.entries, Bytes: snd.bytes} }

func newTxTable(cfg Config, b budget) *txTable {
	return &txTable{
		budget:  b,
		cfg:     cfg,
		height:  cfg.Height,
		entries: make(map[block.ID]*entry),
		early:   make(map[block.ID]bool),
		senders: make(map[block.PublicKey]*sender),
		sources: make(map[string]*source),
	}
}

// allAvailable returns all available entries, in order of arrival.
func (s *txTable) allAvailable() iter.Seq[*entry] {
	return func(yield func(*entry) bool) {
		for e := s.arrival.first; e != nil; e = s.arrival.next(e) {
			if !yield(e) {
				return
			}
		}
	}
}

// maxChanges is the maximum number of pending configuration transactions. Anybody can send a signed change in many transactions of his
// own, and the pool checks each of them again after each block. Few are enough, since the first change that is committed makes most others
// invalid.
const maxChanges = 16

// maxMarkers is the maximum number of pending markers of one orderer, which submits one after each start without its state.
const maxMarkers = 4

// admit returns an error if there is no room for a transaction, or if its expiry height or its sender does not allow the next
// block to include it.
func (s *txTable) admit(t *block.Tx, from string) error {
	if t.Kind == block.KindConfig && s.changes >= maxChanges { // first, since the check of a change can take tens of milliseconds
		return fmt.Errorf("transaction %s: %w: %d configuration transactions are pending, the limit is %d; try again after the next blocks",
			t.ID().Short(), ErrFull, s.changes, maxChanges)
	}
	limits, snd := s.cfg.CurrentLimits(), s.senders[t.Sender]
	if err := s.checkExpired(t); err != nil {
		return err
	}
	if err := s.checkWriter(t); err != nil { // the writer was removed since the caller's check
		return err
	}
	switch next := s.height + 1; {
	case t.Kind == block.KindConfig: // clients that fill the pool must not keep out changes of the rules
		return nil
	case t.Expiry-next > limits.MaxLifetime:
		return fmt.Errorf("transaction %s: %w: expiry height %d is %d ahead of %d, the network's limit is %d",
			t.ID().Short(), ErrEarly, t.Expiry, t.Expiry-next, next, limits.MaxLifetime)
	case t.Size() > limits.MaxTxBytes: // the limit was lowered since the caller's check
		return t.Check(limits)
	case t.Kind == block.KindMarker && snd != nil && snd.markers >= maxMarkers:
		return fmt.Errorf("transaction %s: %w: %d markers are pending", t.ID().Short(), ErrSenderFull, snd.markers)
	case t.Kind == block.KindMarker: // nor the return of an orderer
		return nil
	}

	if err := s.checkRoom(t); err != nil {
		return err
	}
	return s.checkShares(t, from)
}

// size returns the size of all entries.
func (s *txTable) size() memory.Pool { return memory.Pool{Txs: len(s.entries), Bytes: s.bytes} }

// holds reports whether the pool may grow to a size.
func (s *txTable) holds(size memory.Pool) bool {
	return size.IsWithin(memory.Pool{Txs: s.cfg.MaxTxs, Bytes: s.cfg.MaxBytes}) && s.budget.holds(size)
}

// checkRoom returns an error if the pool is too full for a payload.
func (s *txTable) checkRoom(t *block.Tx) error {
	switch {
	case len(s.entries) >= s.cfg.MaxTxs:
		return fmt.Errorf("transaction %s: %w: %d transactions are pending, the limit is %d; try again after the next blocks",
			t.ID().Short(), ErrFull, len(s.entries), s.cfg.MaxTxs)
	case s.bytes+t.Size() > s.cfg.MaxBytes:
		return fmt.Errorf("transaction %s: %w: %d bytes are pending, and its %d would exceed the limit of %d; try again after the next blocks",
			t.ID().Short(), ErrFull, s.bytes, t.Size(), s.cfg.MaxBytes)
	}
	return s.budget.checkPool(t, s.size())
}

// checkShares returns an error if a payload exceeds the share of its source or of its sender.
func (s *txTable) checkShares(t *block.Tx, from string) error {
	switch snd := s.senders[t.Sender]; {
	case s.exceedsShare(from, t.Size()):
		src := s.sources[from]
		return fmt.Errorf("transaction %s: %w for the neighbour that sent it: %d of its transactions with %d bytes are pending, beside those of %d other sources",
			t.ID().Short(), ErrFull, src.entries, src.bytes, len(s.sources)-1)
	case snd != nil && snd.entries >= s.cfg.MaxPerSender:
		return fmt.Errorf("transaction %s: %w: %d transactions of %s are pending, the limit is %d; try again after the next blocks",
			t.ID().Short(), ErrSenderFull, snd.entries, t.Sender, s.cfg.MaxPerSender)
	case from == "": // neighbours leave room by their own shares, and pass on what larger peers have acknowledged
		return s.budget.checkSender(t, snd)
	}
	return nil
}

// checkExpired returns an error if a transaction has expired before the next block. A configuration transaction expires when
// another one has changed the rules, and a marker also when its sender no longer orders.
func (s *txTable) checkExpired(t *block.Tx) error {
	next := s.height + 1
	if t.Kind == block.KindConfig || t.Expiry >= next && t.Kind == block.KindMarker {
		return s.cfg.CheckConfig(t)
	}
	if t.Expiry >= next {
		return nil
	}
	return fmt.Errorf("transaction %s: %w: expiry height %d is below %d", t.ID().Short(), block.ErrExpired, t.Expiry, next)
}

// hasExpired reports whether no later block may include an accepted transaction. It records a change that is early.
func (s *txTable) hasExpired(t *block.Tx) bool {
	err := s.checkExpired(t)
	if errors.Is(err, ErrEarly) {
		s.early[t.ID()] = true
		return false
	}
	return err != nil
}

// add adds an entry for a transaction. The entry takes up space, but is not available yet. If the transaction was decoded
// from a larger message, the caller must pass a clone, since the original would keep the whole message in memory.
func (s *txTable) add(t *block.Tx, at time.Time, from string) *entry {
	e := &entry{tx: t.WithPredecessor(block.ID{}), predecessor: t.Predecessor(), receivedAt: at, index: -1}
	s.insert(e, from)
	snd := e.sender
	if snd.recordedAt > at.UnixNano() {
		snd.recordedAt++ // compaction may reorder the records of several requests that have the same time
	}
	snd.recordedAt = max(snd.recordedAt, at.UnixNano())
	e.recordedAt = snd.recordedAt
	return e
}

// insert adds a new or a removed entry, without making it available.
func (s *txTable) insert(e *entry, from string) {
	t := e.tx
	snd := s.senders[t.Sender]
	if snd == nil {
		snd = &sender{key: t.Sender, recordedAt: e.recordedAt, available: entryList{kind: senderList}, own: entryList{kind: ownList}}
		s.senders[t.Sender] = snd
	}
	e.sender = snd
	snd.entries++
	snd.bytes += t.Size()
	s.addToSource(e, from)
	s.entries[t.ID()] = e
	s.bytes += t.Size()
	if t.Kind == block.KindConfig {
		s.changes++
	}
	if t.Kind == block.KindMarker {
		snd.markers++
	}
}

// makeAvailable makes an entry available.
func (s *txTable) makeAvailable(e *entry) {
	e.index = len(s.available)
	s.available = append(s.available, availableTx{e.tx.ID(), e.tx, e})
	s.availableBytes += e.tx.Size()
	s.arrival.append(e)
	e.sender.available.append(e)
	s.lastNumber++
	e.number = s.lastNumber
	if e.isOwn() {
		e.markOwn()
	}
	s.addTurn(e)
	heap.Push(&s.expiries, e)
	if e.tx.Kind != block.KindPayload {
		s.configs = append(s.configs, e)
	}
}

// remove removes an entry, whether it is available or not.
func (s *txTable) remove(e *entry) {
	delete(s.entries, e.tx.ID())
	s.bytes -= e.tx.Size()
	if e.tx.Kind == block.KindConfig {
		s.changes--
	}
	if e.tx.Kind == block.KindMarker {
		e.sender.markers--
	}
	e.sender.entries--
	e.sender.bytes -= e.tx.Size()
	if e.sender.entries == 0 {
		delete(s.senders, e.sender.key)
	}
	defer s.removeFromSource(e)
	if !e.isAvailable() { // not available, and so in none of the indexes below
		return
	}
	// Remove the entry from s.available: the last element replaces it.
	last := len(s.available) - 1
	s.available[e.index] = s.available[last]
	s.available[e.index].index = e.index
	s.available[last] = availableTx{}
	s.available = s.available[:last]
	e.index = -1
	s.availableBytes -= e.tx.Size()
	s.arrival.remove(e)
	e.sender.available.remove(e)
	if e.sender.own.has(e) {
		e.sender.own.remove(e)
	}
	heap.Remove(&s.expiries, e.expiryIndex)
	if e.tx.Kind != block.KindPayload {
		s.configs = slices.DeleteFunc(s.configs, func(x *entry) bool { return x == e })
	}
	s.removeTurn(e)
}

// get returns the entry of a transaction. The result is false if the transaction is not available.
func (s *txTable) get(id block.ID) (*entry, bool) {
	e := s.entries[id]
	return e, e != nil && e.isAvailable()
}

// expire removes and returns the expired entries. It checks each change only once, since that can take tens of milliseconds.
func (s *txTable) expire() (expired []*entry) {
	clear(s.early)
	for _, e := range slices.Clone(s.configs) {
		if s.hasExpired(e.tx) {
			s.remove(e)
			expired = append(expired, e)
		}
	}
	for len(s.expiries) > 0 && s.expiries[0].expiry <= s.height {
		e := s.expiries[0].entry
		s.remove(e)
		expired = append(expired, e)
	}
	return expired
}

// expiryHeap implements heap.Interface. It is a heap of entries by expiry height.
type expiryHeap []expiringEntry

// expiringEntry has the expiry height beside the pointer to the entry, so that comparisons do not have to read the entry.
type expiringEntry struct {
	expiry uint64
	entry  *entry
}

func (h expiryHeap) Len() int           { return len(h) }
func (h expiryHeap) Less(i, j int) bool { return h[i].expiry < h[j].expiry }
func (h expiryHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].entry.expiryIndex, h[j].entry.expiryIndex = i, j
}

// Push implements heap.Interface. Its argument is an *entry.
func (h *expiryHeap) Push(x any) {
	e := x.(*entry)
	e.expiryIndex = len(*h)
	*h = append(*h, expiringEntry{e.tx.Expiry, e})
}

// Pop implements heap.Interface. It returns an *entry.
func (h *expiryHeap) Pop() any {
	last := len(*h) - 1
	e := (*h)[last].entry
	(*h)[last] = expiringEntry{}
	*h = (*h)[:last]
	return e
}
