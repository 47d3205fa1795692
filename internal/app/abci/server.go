package abci

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"runtime/debug"
	"sync"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"grapevine/app"
	"grapevine/block"
	"grapevine/internal/app/abci/abcipb"
)

// readTimeout ends the context of a query or a unit of checks, as the node does for an application in its own process.
const readTimeout = 5 * time.Second

var errAnotherNode = errors.New("another node has connected: each peer needs its own application")

// server serves an application to Client.
type server struct {
	app         app.Application
	snapshotter app.Snapshotter // the same, or nil

	mu       sync.RWMutex // held during each call of the application, for reading by Check and Query
	node     net.Conn     // the connection of the last successful Info; nil after an error
	executed bool         // a block waits for its Commit
	views    []servedView // those that may not be released yet
}

// Serve serves an application until ctx is done or the listener fails. It closes the listener, and waits for calls in progress.
func Serve(ctx context.Context, l net.Listener, a app.Application) error {
	var connections sync.WaitGroup
	defer connections.Wait()
	defer l.Close()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	context.AfterFunc(ctx, func() { l.Close() })
	s := &server{app: a}
	s.snapshotter, _ = a.(app.Snapshotter)
	for {
		socket, err := l.Accept()
		if err != nil {
			if ctx.Err() != nil {
				return nil
			}
			return err
		}
		connections.Go(func() {
			defer socket.Close()
			defer context.AfterFunc(ctx, func() { socket.Close() })()
			s.serve(ctx, socket)
		})
	}
}

// serve answers requests until the connection or the application fails. The node reports both.
func (s *server) serve(ctx context.Context, socket net.Conn) {
	r, w := bufio.NewReaderSize(socket, bufferSize), bufio.NewWriterSize(socket, bufferSize)
	var deadline time.Time // of the checks and queries since the last Flush; zero: there are none
	for {
		kind, request, err := readFrame(r)
		if err != nil {
			return
		}
		beginsStream := kind == listSnapshots.request || kind == offerSnapshot.request
		if beginsStream && s.snapshotter != nil {
			s.serveStream(ctx, &stream{socket: socket, r: r, w: w}, frame{kind, request})
			return
		}

		var response message
		switch kind {
		case flush.request:
			deadline = time.Time{}
		case checkTx.request, query.request:
			if deadline.IsZero() {
				deadline = time.Now().Add(readTimeout)
			}
			response, err = s.read(ctx, deadline, kind, request)
		default:
			response, err = s.advance(ctx, socket, kind, request)
		}
		if err != nil {
			sendException(w, err)
			return
		}
		w.Write(appendFrame(w.AvailableBuffer(), method{request: kind}.response(), response)) // Flush returns its error
		if kind == flush.request && w.Flush() != nil {
			return
		}
	}
}

// sendException reports a failure on a connection that is about to be closed.
func sendException(w *bufio.Writer, failure error) {
	w.Write(appendFrame(nil, exception, encode(&abcipb.Exception{Error: failure.Error()})))
	w.Flush()
}

// recoverAs turns a panic of the application into an error. The node gets only its text, so the stack goes to the standard error.
func recoverAs(err *error) {
	if p := recover(); p != nil {
		*err = fmt.Errorf("panic: %v", p)
		fmt.Fprintf(os.Stderr, "%v\n%s", *err, debug.Stack())
	}
}

// read answers CheckTx and Query.
func (s *server) read(ctx context.Context, deadline time.Time, kind protowire.Number, request message) (_ message, err error) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	defer recoverAs(&err)
	if s.node == nil || s.executed { // the node has given this request up, and has continued
		refusal := app.Result{Code: 1, Log: "the application has no committed state now"}
		if kind == query.request {
			return encodeAnswer(refusal), nil
		}
		return encodeCheckResult(refusal), nil
	}

	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	if err := ctx.Err(); err != nil { // the node has given the unit up
		return nil, err
	}

	if kind == query.request {
		return s.query(ctx, request)
	}
	return s.check(ctx, request)
}

func (s *server) query(ctx context.Context, m message) (message, error) {
	var request abcipb.QueryRequest
	if err := decode(m, &request); err != nil {
		return nil, err
	}

	result, err := s.app.Query(ctx, app.Query{Path: request.GetPath(), Data: request.Data})
	return encodeAnswer(result), err
}

func (s *server) check(ctx context.Context, m message) (message, error) {
	var request abcipb.CheckTxRequest
	if err := decode(m, &request); err != nil {
		return nil, err
	}
	tx, err := block.DecodeTx(request.Tx)
	if err != nil {
		return nil, err
	}

	results, err := s.app.Check(ctx, []*block.Tx{tx})
	switch {
	case err != nil || results == nil:
		return nil, err
	case len(results) != 1:
		return nil, fmt.Errorf("%d results for one transaction", len(results))
	}
	return encodeCheckResult(results[0]), nil
}

// advance answers the requests of the consensus connection.
func (s *server) advance(ctx context.Context, from net.Conn, kind protowire.Number, request message) (_ message, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if kind != info.request && from != s.node {
		return nil, errAnotherNode
	}
	defer func() {
		if err != nil && from == s.node {
			s.node = nil
		}
	}()
	defer recoverAs(&err)
	switch {
	case kind == info.request:
		network, err := decodeInfo(request)
		if err != nil {
			return nil, err
		}
		s.node, s.executed = from, false
		state, err := s.app.Info(ctx, network)
		return encodeState(state, s.snapshotter != nil), err
	case kind == finalizeBlock.request && !s.executed:
		b, err := decodeBlock(request)
		if err != nil {
			return nil, err
		}
		s.executed = true
		outcome, err := s.app.Execute(ctx, b)
		return encodeOutcome(outcome, len(b.Txs)), err
	case kind == commit.request && s.executed:
		s.executed = false
		return nil, s.app.Commit(ctx)
	}
	return nil, fmt.Errorf("unexpected request of type %d", kind)
}
