package api

import (
	"context"
	"slices"
	"sync"
	"time"

	"connectrpc.com/connect"

	"grapevine/api/apipb"
	"grapevine/block"
	"grapevine/dissemination/arrival"
)

const (
	// arrivalLogSize is the maximum number of arrivals in the log. Streams that are behind, or that begin at an earlier
	// height, read them from the log. It suffices for 16 blocks at 1,000 peers, and takes at most 5 MB.
	arrivalLogSize = 16 << 10
	// arrivalsInterval is the pause between two messages of a stream of arrivals. maxArrivals is the maximum number of
	// arrivals in one message.
	arrivalsInterval = 100 * time.Millisecond
	maxArrivals      = 1 << 10
	// arrivalCost is the maximum size of an arrival in JSON, in bytes.
	arrivalCost = 512
	// shortIDDigits is the number of digits of a block's ID in an arrival.
	shortIDDigits = 16
	// maxTrackedTxs is the maximum number of transactions that one stream of arrivals can track.
	maxTrackedTxs = 8
)

// Arrivals is a log with the latest arrivals of blocks at peers, and of tracked transactions in pools. Each stream reads the
// log at its own speed.
type Arrivals struct {
	log *recentLog[logEntry]

	mu         sync.Mutex
	watchers   int        // guarded by mu
	trackedTxs []block.ID // guarded by mu; the tracked transactions of all streams, the newest stream first, with duplicates
}

// logEntry is the arrival of a block at a peer, or of a transaction in a pool.
type logEntry struct {
	block *apipb.Arrival // nil: the entry is a transaction
	tx    *apipb.Pooled  // nil: the entry is a block
}

// NewArrivals returns an empty log.
func NewArrivals() *Arrivals { return &Arrivals{log: newRecentLog[logEntry](arrivalLogSize)} }

// Add adds arrivals of blocks. It never blocks.
func (a *Arrivals) Add(list ...*apipb.Arrival) {
	entries := make([]logEntry, len(list))
	for i, x := range list {
		entries[i].block = x
	}
	a.log.add(entries...)
}

// AddPooled adds arrivals of transactions in pools. It never blocks.
func (a *Arrivals) AddPooled(list ...*apipb.Pooled) {
	entries := make([]logEntry, len(list))
	for i, x := range list {
		entries[i].tx = x
	}
	a.log.add(entries...)
}

// watch registers a stream until done is called. It calls cfg.Observe when the first stream begins and when the last stream
// ends, and cfg.TrackTxs when the tracked transactions change.
func (a *Arrivals) watch(cfg *Config, txs []block.ID) (done func()) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(txs) > 0 {
		a.trackedTxs = slices.Concat(txs, a.trackedTxs)
		cfg.TrackTxs(distinct(a.trackedTxs))
	}
	a.watchers++
	if a.watchers == 1 {
		cfg.Observe(true)
	}
	return func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		for _, id := range txs {
			i := slices.Index(a.trackedTxs, id)
			a.trackedTxs = slices.Delete(a.trackedTxs, i, i+1)
		}
		if len(txs) > 0 {
			cfg.TrackTxs(distinct(a.trackedTxs))
		}
		a.watchers--
		if a.watchers == 0 {
			cfg.Observe(false)
		}
	}
}

// distinct returns the IDs in the same order, without duplicates.
func distinct(ids []block.ID) (out []block.ID) {
	for _, id := range ids {
		if !slices.Contains(out, id) {
			out = append(out, id)
		}
	}
	return out
}

// LocalArrival returns a block's arrival at this node.
func LocalArrival(self string, a arrival.Accepted) *apipb.Arrival {
	v := NewArrival(a)
	v.PeerId = self
	v.Block = &apipb.ArrivedBlock{Time: timeView(a.At.Add(-a.Latency)), Txs: uint32(a.Txs), Bytes: uint32(a.Bytes), Producer: string(a.Producer)}
	return v
}

// NewArrival returns a block's arrival, without the fields that only LocalArrival sets.
func NewArrival(a arrival.Accepted) *apipb.Arrival {
	v := &apipb.Arrival{
		Height: a.Height, Id: a.ID.String()[:shortIDDigits], Via: a.Via.String(), From: string(a.From), Hop: uint32(a.Hop), Latency: a.Latency.Nanoseconds(),
	}
	v.Arrived, v.Newcomer = detailsView(a)
	return v
}

// detailsView returns the fields arrived and newcomer, or nil if they are unknown.
func detailsView(a arrival.Accepted) (arrived *int64, newcomer *bool) {
	after, isKnown := a.Arrived()
	if !isKnown {
		return nil, nil
	}
	return new(after.Nanoseconds()), new(a.Newcomer)
}

// WatchArrivals implements apipbconnect.NodeHandler.
func (n *node) WatchArrivals(ctx context.Context, req *connect.Request[apipb.WatchArrivalsRequest], stream *connect.ServerStream[apipb.WatchArrivalsResponse]) error {
	start, beat := prepareStream(stream, req.Msg.Heartbeats)
	return n.watchArrivals(ctx, req.Msg, start, beat, stream.Send)
}

// parseTxIDs returns the transactions that a request tracks.
func parseTxIDs(req *apipb.WatchArrivalsRequest) (txs []block.ID, err error) {
	if len(req.Txs) > maxTrackedTxs {
		return nil, invalid("%d transactions to track: want %d at most", len(req.Txs), maxTrackedTxs)
	}
	for _, text := range req.Txs {
		id, err := block.ParseID(text)
		if err != nil {
			return nil, invalid("tx: %w", err)
		}
		txs = append(txs, id)
	}
	return distinct(txs), nil
}

// watchArrivals is like watchBlocks, but sends arrivals.
func (n *node) watchArrivals(ctx context.Context, req *apipb.WatchArrivalsRequest, start, beat func() error, send func(*apipb.WatchArrivalsResponse) error) error {
	txs, err := parseTxIDs(req)
	if err != nil {
		return err
	}
	ctx, done, err := n.startStream(ctx)
	if err != nil {
		return err
	}
	defer done()
	number := n.cfg.Arrivals.log.next()
	replayEnd := number
	if req.From > 0 { // begin with a replay: send the arrivals in the log for blocks from this height on
		number = 0
	}
	if err := start(); err != nil {
		return err
	}
	defer n.cfg.Arrivals.watch(&n.cfg, txs)()
	for {
		var res *apipb.WatchArrivalsResponse
		err := withHeartbeats(ctx, beat, func(ctx context.Context) (err error) {
			res, number, err = n.cfg.Arrivals.next(ctx, number, replayEnd, req.From, txs)
			return err
		})
		if err := n.streamError(ctx, err); err != nil {
			return err
		}
		if len(res.Arrivals)+len(res.Pooled) == 0 {
			continue
		}
		if err := n.sendArrivals(ctx, res, send); err != nil {
			return err
		}
	}
}

// sendArrivals waits for memory, and sends a response. Then it pauses, so that the next response has several arrivals. It
// does not pause after a full response, since more arrivals are probably waiting.
func (n *node) sendArrivals(ctx context.Context, res *apipb.WatchArrivalsResponse, send func(*apipb.WatchArrivalsResponse) error) error {
	budget := budgetOf(ctx)
	count := len(res.Arrivals) + len(res.Pooled)
	if err := budget.acquire(ctx, minAnswerCost+arrivalCost*count); err != nil {
		return err
	}
	err := send(res)
	budget.shrinkTo(0)
	if err != nil || count == maxArrivals {
		return err
	}
	select {
	case <-time.After(arrivalsInterval):
	case <-ctx.Done(): // the caller's next call returns the error
	}
	return nil
}

// next returns the arrivals in the log from the given number on, and the number at which to continue. It includes only the
// given transactions. For numbers before replayEnd, it includes only blocks from height from on.
func (a *Arrivals) next(ctx context.Context, number, replayEnd, from uint64, txs []block.ID) (*apipb.WatchArrivalsResponse, uint64, error) {
	list, first, err := a.log.await(ctx, number, maxArrivals)
	if err != nil {
		return nil, number, err
	}
	res := &apipb.WatchArrivalsResponse{}
	if number >= replayEnd { // entries before replayEnd do not count as missed
		res.Missed = first - number
	}
	for i, entry := range list {
		isReplay := first+uint64(i) < replayEnd
		switch {
		case entry.tx != nil:
			if slices.ContainsFunc(txs, func(id block.ID) bool { return id.String() == entry.tx.Id }) {
				res.Pooled = append(res.Pooled, entry.tx)
			}
		case !isReplay || entry.block.Height >= from:
			res.Arrivals = append(res.Arrivals, entry.block)
		}
	}
	return res, first + uint64(len(list)), nil
}
