package api

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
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

// txStream is the state of one call of WatchTxs.
type txStream struct {
	node    *node
	senders []block.PublicKey
	prefix  []byte
	send    func(*apipb.WatchTxsResponse) error

	next     uint64 // the height to read next
	index    uint32 // the first index to read at this height
	parent   string // the ID of the block before next; "": not known
	lastSent time.Time
}

// WatchTxs implements apipbconnect.NodeHandler.
func (n *node) WatchTxs(ctx context.Context, req *connect.Request[apipb.WatchTxsRequest], stream *connect.ServerStream[apipb.WatchTxsResponse]) error {
	start, _ := prepareStream(stream, false)
	return n.watchTxs(ctx, req.Msg, start, stream.Send)
}

// senderParam is a query parameter that may be repeated.
const senderParam = "sender"

// txsPage serves WatchTxs.
func (s *Server) txsPage(n *node) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		req, err := txsRequest(r)
		if err != nil {
			s.refuse(w, r, err)
			return
		}
		streamLines(s, w, r, func(start, _ func() error, send func(*apipb.WatchTxsResponse) error) error {
			return n.watchTxs(r.Context(), req, start, send)
		})
	}
}

func txsRequest(r *http.Request) (*apipb.WatchTxsRequest, error) {
	from, err := queryHeight(r, "from")
	if err = cmp.Or(checkQuery(r, "from", "index", "parent", senderParam, "prefix"), err); err != nil {
		return nil, err
	}
	q := r.URL.Query()
	index, err := strconv.ParseUint(cmp.Or(q.Get("index"), "0"), 10, 32)
	if err != nil {
		return nil, invalid("index is %.40q: want the index of a transaction in its block", q.Get("index"))
	}
	return &apipb.WatchTxsRequest{From: from, Index: uint32(index), Parent: q.Get("parent"), Senders: q[senderParam], Prefix: []byte(q.Get("prefix"))}, nil
}

// newTxStream checks a request, and returns a stream at its cursor.
func (n *node) newTxStream(req *apipb.WatchTxsRequest) (*txStream, error) {
	switch {
	case len(req.Senders) > maxFilterSenders:
		return nil, invalid("%d senders: want at most %d", len(req.Senders), maxFilterSenders)
	case len(req.Prefix) > maxFilterPrefix:
		return nil, invalid("a prefix of %d bytes: want at most %d", len(req.Prefix), maxFilterPrefix)
	case req.From == 0 && req.Index > 0:
		return nil, invalid("index %d without from: give the height of its block too", req.Index)
	}
	s := &txStream{node: n, prefix: req.Prefix, next: cmp.Or(req.From, n.cfg.Ledger.Tip().Height+1), index: req.Index, lastSent: time.Now()}
	if req.Parent != "" {
		id, err := block.ParseID(req.Parent)
		if err != nil || req.From == 0 {
			return nil, invalid("parent %.80q: want the ID of the block before from, and from", req.Parent)
		}
		s.parent = id.String()
	}
	for _, text := range req.Senders {
		digits, err := block.ParseID(text)
		key := block.PublicKey(digits)
		if err != nil {
			if key, err = genesis.ParsePeerID(text); err != nil {
				return nil, invalid("sender %.80q: want a public key of 64 hexadecimal digits, or its peer ID", text)
			}
		}
		s.senders = append(s.senders, key)
	}
	if s.next < n.cfg.Ledger.Base() {
		return nil, n.notFound(s.next)
	}
	return s, nil
}

// watchTxs checks the request and calls start once. Then it calls send, until that fails, ctx is done or the node stops. It returns the
// reason.
func (n *node) watchTxs(ctx context.Context, req *apipb.WatchTxsRequest, start func() error, send func(*apipb.WatchTxsResponse) error) error {
	s, err := n.newTxStream(req)
	if err != nil {
		return err
	}
	ctx, done, err := n.startStream(ctx)
	if err != nil {
		return err
	}
	defer done()
	s.send = send
	if err = start(); err == nil && req.From == 0 {
		err = s.report() // the reader does not know its cursor yet
	}
	for err == nil {
		err = n.streamError(ctx, s.step(ctx))
	}
	return err
}

// report sends the progress.
func (s *txStream) report() error {
	s.lastSent = time.Now()
	return s.send(&apipb.WatchTxsResponse{Height: s.next - 1, BlockId: s.parent})
}

// step waits for the next block, and sends its matches or the progress.
func (s *txStream) step(ctx context.Context) error {
	l := s.node.cfg.Ledger
	if err := withHeartbeats(ctx, s.report, func(ctx context.Context) error { return l.Await(ctx, s.next, nil) }); err != nil {
		return err
	}
	isOnDisk := l.Recent(s.next) == nil
	matches, skipped, err := s.sendMatches(ctx)
	if err != nil {
		return err
	}
	s.next, s.index = s.next+1, 0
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

// sendMatches sends the matching transactions of the next block, if there are any. It returns their number, and the size of the others.
func (s *txStream) sendMatches(ctx context.Context) (matches, skipped int, err error) {
	cost, err := s.node.answerCost(s.next, detail{txs: TxsFull})
	if err != nil {
		return 0, 0, err
	}
	budget := budgetOf(ctx)
	if err := budget.acquire(ctx, cost); err != nil {
		return 0, 0, err
	}
	defer budget.shrinkTo(0)
	b, err := s.node.cfg.Ledger.Block(s.next)
	if errors.Is(err, ledger.ErrNotFound) {
		err = s.node.notFound(s.next)
	}
	if err != nil {
		return 0, 0, err
	}
	if s.parent != "" && b.Parent.String() != s.parent {
		return 0, 0, connect.NewError(connect.CodeFailedPrecondition,
			fmt.Errorf("block %d has the parent %s, want %.8s: this node has another chain than the one that was read so far", b.Height, b.Parent.Short(), s.parent))
	}
	s.parent = b.ID().String()
	res := &apipb.WatchTxsResponse{Height: b.Height, Time: nanoView(b.TimeNano), BlockId: s.parent}
	for i, t := range b.Txs {
		if uint32(i) >= s.index && s.matches(t) {
			res.Txs = append(res.Txs, &apipb.PlacedTx{Index: uint32(i), Tx: txView(t, false)})
		} else {
			skipped += t.Size()
		}
	}
	if len(res.Txs) == 0 {
		return 0, skipped, nil
	}
	s.lastSent = time.Now()
	return len(res.Txs), skipped, s.send(res)
}

func (s *txStream) matches(t *block.Tx) bool {
	return t.Kind == block.KindPayload && bytes.HasPrefix(t.Payload, s.prefix) && (len(s.senders) == 0 || slices.Contains(s.senders, t.Sender))
}
