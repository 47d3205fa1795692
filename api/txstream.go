package api

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"strconv"
	"time"

	"connectrpc.com/connect"
	"golang.org/x/time/rate"

	"grapevine/api/apipb"
	"grapevine/block"
	"grapevine/genesis"
	"grapevine/ledger"
)

const (
	// maxFilterSenders and maxFilterPrefix limit the work for each transaction, and keep a URL below the 4 KiB of some proxies.
	maxFilterSenders = 32
	maxFilterPrefix  = 256
	// progressInterval is the maximum time for which a stream searches without a message.
	progressInterval = time.Second
	// scanRate limits the bytes a second that all streams together read from the disk and do not send. What a stream sends is limited
	// by its reader, but a filter that matches nothing would read the chain as fast as the node can. A guess: it is a few times the
	// highest rate at which a chain grows, and takes a small part of one processor.
	scanRate = 32 << 20
	// scanPart is how much a stream takes of scanRate at a time. All streams get a part within a second.
	scanPart = scanRate / maxStreams
	// minScanCost is what a small block counts for, in bytes.
	minScanCost = 4 << 10
)

func newScanLimiter() *rate.Limiter { return rate.NewLimiter(scanRate, scanPart) }

// txStream is the state of one stream of transactions.
type txStream struct {
	*streamCursor
	senders    []block.PublicKey
	prefix     []byte
	successful bool

	send     func(*apipb.WatchTxsResponse) error
	lastSent time.Time
}

// WatchTxs implements apipbconnect.NodeHandler.
func (n *node) WatchTxs(ctx context.Context, req *connect.Request[apipb.WatchTxsRequest], stream *connect.ServerStream[apipb.WatchTxsResponse]) error {
	return n.FollowTxs(ctx, connect.NewRequest(&apipb.FollowTxsRequest{Watch: req.Msg}), stream)
}

// FollowTxs implements apipbconnect.NodeHandler.
func (n *node) FollowTxs(ctx context.Context, req *connect.Request[apipb.FollowTxsRequest], stream *connect.ServerStream[apipb.WatchTxsResponse]) error {
	start, _ := prepareStream(stream, false)
	return n.followTxs(ctx, req.Msg, start, stream.Send)
}

// senderParam is a query parameter that may be repeated.
const senderParam = "sender"

// txsPage serves FollowTxs.
func (s *Server) txsPage(n *node) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		req, err := txsRequest(r)
		if err != nil {
			s.refuse(w, r, err)
			return
		}
		streamLines(s, w, r, func(start, _ func() error, send func(*apipb.WatchTxsResponse) error) error {
			return n.followTxs(r.Context(), req, start, send)
		})
	}
}

func txsRequest(r *http.Request) (*apipb.FollowTxsRequest, error) {
	q := r.URL.Query()
	options, optionsErr := queryStreamOptions(r, "from", "index", "parent", "block_id", senderParam, "prefix", "successful")
	from, fromErr := queryHeight(r, "from")
	successful, successfulErr := queryFlag(q, "successful")
	if err := cmp.Or(optionsErr, fromErr, successfulErr); err != nil {
		return nil, err
	}
	index, err := strconv.ParseUint(cmp.Or(q.Get("index"), "0"), 10, 32)
	if err != nil {
		return nil, invalid("index is %.40q: want the index of a transaction in its block", q.Get("index"))
	}

	watch := &apipb.WatchTxsRequest{
		From:    from,
		Index:   uint32(index),
		Parent:  q.Get("parent"),
		Senders: q[senderParam],
		Prefix:  []byte(q.Get("prefix")),
	}
	return &apipb.FollowTxsRequest{Watch: watch, Options: options, Successful: successful, BlockId: q.Get("block_id")}, nil
}

// newTxStream checks a request, and returns a stream at its cursor.
func (n *node) newTxStream(req *apipb.FollowTxsRequest) (*txStream, error) {
	watch := cmp.Or(req.Watch, &apipb.WatchTxsRequest{})
	switch {
	case len(watch.Prefix) > maxFilterPrefix:
		return nil, invalid("a prefix of %d bytes: want at most %d", len(watch.Prefix), maxFilterPrefix)
	case watch.From == 0 && watch.Index > 0:
		return nil, invalid("index %d without from: give the height of its block too", watch.Index)
	}
	senders, err := parseSenders(watch.Senders)
	if err != nil {
		return nil, err
	}

	options := cmp.Or(req.Options, &apipb.StreamOptions{})
	options.Results = options.Results || req.Successful
	cursor, err := n.newStreamCursor(watch.From, watch.Parent, options)
	if err != nil {
		return nil, err
	}

	cursor.index = watch.Index
	if req.BlockId != "" {
		id, err := block.ParseID(req.BlockId)
		if err != nil || watch.From == 0 {
			return nil, invalid("block_id %.80q: want the ID of the block at from, and from", req.BlockId)
		}
		cursor.current = id.String()
	}
	return &txStream{streamCursor: cursor, senders: senders, prefix: watch.Prefix, successful: req.Successful, lastSent: time.Now()}, nil
}

func parseSenders(texts []string) (keys []block.PublicKey, _ error) {
	if len(texts) > maxFilterSenders {
		return nil, invalid("%d senders: want at most %d", len(texts), maxFilterSenders)
	}

	for _, text := range texts {
		digits, err := block.ParseID(text)
		key := block.PublicKey(digits)
		if err != nil {
			key, err = genesis.ParsePeerID(text)
		}
		if err != nil {
			return nil, invalid("sender %.80q: want a public key of 64 hexadecimal digits, or its peer ID", text)
		}
		keys = append(keys, key)
	}
	return keys, nil
}

// followTxs checks the request, calls start once, and then send for each message. It returns nil at the end of the
// requested range, and otherwise the reason why the stream has ended.
func (n *node) followTxs(ctx context.Context, req *apipb.FollowTxsRequest, start func() error, send func(*apipb.WatchTxsResponse) error) error {
	s, err := n.newTxStream(req)
	if err != nil {
		return err
	}
	if err := s.beginInLedger(ctx); err != nil {
		return err
	}
	s.send = send

	ctx, done, err := n.startStream(ctx)
	if err != nil {
		return err
	}
	defer done()
	if err := start(); err != nil {
		return err
	}

	readerLacksCursor := req.Watch.GetFrom() == 0 && !s.isRange()
	if readerLacksCursor || s.warning() != "" {
		err = s.report()
	}
	for err == nil {
		err = n.streamError(ctx, s.step(ctx))
	}
	if !errors.Is(err, errEndOfRange) {
		return err
	}

	last := s.progress()
	last.End = new(true)
	return send(last)
}

// progress returns a message that has only the cursor.
func (s *txStream) progress() *apipb.WatchTxsResponse {
	res := &apipb.WatchTxsResponse{Height: s.next - 1, BlockId: s.parent}
	if warning := s.warning(); warning != "" {
		res.Warning = &warning
	}
	return res
}

// report sends the progress.
func (s *txStream) report() error {
	s.lastSent = time.Now()
	return s.send(s.progress())
}

// step waits for the next block, and sends its matches or the progress.
func (s *txStream) step(ctx context.Context) error {
	h, err := s.await(ctx, s.report)
	if err != nil {
		return err
	}

	l := s.node.cfg.Ledger
	isOnDisk := l.Recent(s.next) == nil
	matches, skipped, err := s.sendMatches(ctx, h)
	if err != nil {
		return err
	}
	s.pass(h.Height, h.ID().String())

	if isOnDisk && skipped > 0 {
		if err := s.pay(ctx, skipped); err != nil {
			return err
		}
	}
	if matches == 0 && (s.next > l.Tip().Height || time.Since(s.lastSent) >= progressInterval) {
		return s.report()
	}
	return nil
}

// pay waits until scanRate allows the bytes that were read in vain. It takes them in parts, so that streams over small blocks are not
// held up by those over large ones, and progress is reported meanwhile.
func (s *txStream) pay(ctx context.Context, skipped int) error {
	for rest := max(skipped, minScanCost); rest > 0; rest -= scanPart {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(s.node.scans.ReserveN(time.Now(), min(rest, scanPart)).Delay()):
		}
		if rest > scanPart && time.Since(s.lastSent) >= progressInterval {
			if err := s.report(); err != nil {
				return err
			}
		}
	}
	return nil
}

// sendMatches sends the matching transactions of a block, if there are any. It returns their number, and the bytes that
// were read and not sent.
func (s *txStream) sendMatches(ctx context.Context, h *block.Header) (matches, skipped int, err error) {
	resultBytes, err := s.reserve(ctx, h, detail{txs: TxsFull}, s.report)
	if err != nil {
		return 0, 0, err
	}
	defer budgetOf(ctx).shrinkTo(0)

	b, err := s.node.cfg.Ledger.Block(h.Height)
	if errors.Is(err, ledger.ErrNotFound) {
		err = s.node.notFound(h.Height)
	}
	if err != nil {
		return 0, 0, err
	}
	txs, err := s.selectTxs(ctx, b)
	if err != nil {
		return 0, 0, err
	}

	skipped = int(h.BodySize) + resultBytes
	for _, t := range txs {
		skipped -= b.Txs[t.Index].Size() + len(t.Result.GetLog()) + len(t.Result.GetData())
	}
	if len(txs) == 0 {
		return 0, skipped, nil
	}

	s.lastSent = time.Now()
	res := &apipb.WatchTxsResponse{Height: b.Height, Time: nanoView(b.TimeNano), BlockId: b.ID().String(), Txs: txs}
	return len(txs), skipped, s.send(res)
}

// selectTxs returns the transactions that the stream sends of the block at its cursor.
func (s *txStream) selectTxs(ctx context.Context, b *block.Block) (txs []*apipb.PlacedTx, _ error) {
	for i, t := range b.Txs {
		if uint32(i) >= s.index && s.matches(t) {
			txs = append(txs, &apipb.PlacedTx{Index: uint32(i), Tx: txView(t, false)})
		}
	}
	if !s.withResults || len(txs) == 0 {
		return txs, nil
	}

	results, _, err := s.node.executedResults(ctx, &b.Header)
	if err != nil {
		return nil, err
	}
	for _, t := range txs {
		t.Result = results[t.Index]
	}
	if s.successful {
		txs = slices.DeleteFunc(txs, func(t *apipb.PlacedTx) bool { return t.Result.Code != 0 })
	}
	return txs, nil
}

func (s *txStream) matches(t *block.Tx) bool {
	return t.Kind == block.KindPayload && bytes.HasPrefix(t.Payload, s.prefix) && (len(s.senders) == 0 || slices.Contains(s.senders, t.Sender))
}
