package abci

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"

	"grapevine/internal/app/abci/abcipb"
)

const (
	// bufferSize is that of a connection's reader, in bytes: the answers to some thousand CheckTx.
	bufferSize = 64 << 10
	// maxException is how much of an exception's text an error has, in characters.
	maxException = 500
)

// session is the connections to one process of an application. It ends with its sentinel, or when the application's machine is silent.
// The other connections end separately, as when a request panics, and connect replaces them.
type session struct {
	refusals refusals

	consensus, mempool, query *connection
	// sentinel carries only Flush, so the application has no reason to close it before its process ends.
	sentinel *connection
	answered bool // the sentinel has been answered, so it is not merely in the queue of a listener or of a proxy
	// abandoned are earlier query connections, whose last query has timed out. They stay open, since its answer shows that it has ended.
	abandoned []*connection
	// snapshots carries the snapshot calls of an application without the extension. It is nil before the first.
	snapshots *connection

	ctx     context.Context // ends with the session
	end     context.CancelCauseFunc
	running sync.WaitGroup
	opening sync.Mutex // keeps openExtra from adding to running while wait runs
}

// dialer opens a connection to the application.
type dialer func(context.Context) (net.Conn, error)

// newSession returns a session without connections. The caller must close it.
func newSession() *session {
	s := &session{}
	s.ctx, s.end = context.WithCancelCause(context.Background())
	return s
}

// connect opens the connections that are missing or have ended, and replaces those whose last call was given up. They may lead to a later
// process, until confirm has succeeded.
func (s *session) connect(ctx context.Context, dial dialer) error {
	if s.query != nil && s.query.awaitsAnswer() {
		s.abandoned, s.query = append(s.abandoned, s.query), nil
	}
	if s.mempool != nil && s.mempool.awaitsAnswer() { // only with the extension, whose checks have no state
		s.mempool.end(net.ErrClosed)
	}
	for _, to := range []**connection{&s.consensus, &s.mempool, &s.query, &s.sentinel} {
		isSentinel := to == &s.sentinel
		if *to != nil && ((*to).ctx.Err() == nil || isSentinel) {
			continue
		}
		socket, err := dial(ctx)
		if err != nil {
			return err
		}
		*to = s.open(socket, isSentinel)
	}
	return nil
}

func (s *session) open(socket net.Conn, isSentinel bool) *connection {
	c := &connection{socket: socket, calls: make(chan *call), pending: make(chan *call, 1)}
	c.ctx, c.end = context.WithCancelCause(s.ctx)
	for _, run := range []func() error{c.write, c.read} {
		s.running.Go(func() {
			defer socket.Close()
			err := run()
			if isReset(err) {
				c.wasReset.Store(true)
			}
			if isSentinel || isSilent(err) {
				s.end(err)
			}
			c.end(err)
		})
	}
	context.AfterFunc(c.ctx, func() { socket.Close() }) // interrupts a write
	return c
}

// openExtra opens one more connection to the session's process. Unlike connect, it may overlap other calls.
func (s *session) openExtra(ctx context.Context, dial dialer) (*connection, error) {
	socket, err := dial(ctx)
	if err != nil {
		return nil, err
	}
	if err := s.sentinel.call(ctx, flush, ignore); err != nil { // the socket may lead to a later process
		socket.Close()
		return nil, err
	}

	s.opening.Lock()
	defer s.opening.Unlock()
	if s.ctx.Err() != nil {
		socket.Close()
		return nil, context.Cause(s.ctx)
	}
	return s.open(socket, false), nil
}

// unanswered returns the number of abandoned queries that may still run. It closes the connections of the others.
func (s *session) unanswered() int {
	s.abandoned = slices.DeleteFunc(s.abandoned, func(c *connection) bool {
		if !c.awaitsAnswer() {
			c.end(net.ErrClosed)
		}
		return c.ctx.Err() != nil
	})
	return len(s.abandoned)
}

// confirm returns nil if the session's process still runs.
func (s *session) confirm(ctx context.Context) error {
	err := s.sentinel.call(ctx, flush, ignore)
	s.answered = s.answered || err == nil
	return err
}

// processEnded reports whether the session has ended because its process has. Between two machines a firewall may send a reset too.
func (s *session) processEnded() bool {
	if !s.answered || !errors.Is(context.Cause(s.ctx), errClosedByApp) {
		return false
	}
	s.wait() // only one system call learns of a reset: if that is a write, the read sees an ordinary end
	return !s.sentinel.wasReset.Load() || s.isLocal()
}

func (s *session) close() {
	s.end(net.ErrClosed)
	s.wait()
}

// wait waits for the goroutines of a session that has ended.
func (s *session) wait() {
	s.opening.Lock()
	defer s.opening.Unlock()
	s.running.Wait()
}

// isLocal reports whether the application is on this machine.
func (s *session) isLocal() bool {
	address := s.consensus.socket.RemoteAddr()
	if tcp, ok := address.(*net.TCPAddr); ok {
		return tcp.IP.IsLoopback()
	}
	_, isUnix := address.(*net.UnixAddr)
	return isUnix
}

// connection carries the calls of several goroutines. It writes a call only after the answer to the last: a written call cannot be taken
// back, so the application works on at most one whose caller has given up. It writes and reads concurrently, since an application stops
// reading while its answers are not read.
type connection struct {
	ctx     context.Context // ends with the connection; its cause is the first failure
	end     context.CancelCauseFunc
	socket  net.Conn
	calls   chan *call // to be written
	pending chan *call // written or being written

	written, answered atomic.Uint64 // numbers of calls
	wasReset          atomic.Bool
}

func (c *connection) awaitsAnswer() bool {
	return c.ctx.Err() == nil && c.answered.Load() < c.written.Load()
}

// call is requests of one method, followed by a Flush.
type call struct {
	method method
	frames []byte
	count  int
	buffer []byte                              // optional memory for the response
	ctx    context.Context                     // of the caller; once it is done, the call is not written
	decode func(i int, response message) error // called by the reader, also after the caller has given up
	sent   chan struct{}                       // closed when the writer no longer uses frames
	done   chan struct{}                       // closed when all responses are decoded
	number atomic.Uint64                       // among the connection's calls, from 1 on; 0: it is not written yet
}

// callError is the failure of a call.
type callError struct {
	error
	wasNext bool // the application had answered all earlier calls of the connection
}

func (e callError) Unwrap() error { return e.error }

// CausedByRequest implements execution.Attribution.
func (e callError) CausedByRequest() bool { return e.wasNext && !isSilent(e.error) }

// call sends requests, and passes each response to decode. Any failure but the end of ctx ends the connection. After an error, decode
// may still be running.
func (c *connection) call(ctx context.Context, m method, decode func(i int, response message) error, requests ...message) error {
	next := &call{method: m, count: len(requests), decode: decode}
	for _, r := range requests {
		next.frames = appendFrame(next.frames, m.request, r)
	}
	return c.send(ctx, next)
}

// send is like call for requests that are framed already.
func (c *connection) send(ctx context.Context, next *call) error {
	next.ctx = ctx
	next.sent, next.done = make(chan struct{}), make(chan struct{})
	next.frames = appendFrame(next.frames, flush.request, nil)
	failed := func(err error) error { return callError{err, next.number.Load() == c.answered.Load()+1} }
	for send := c.calls; ; {
		select {
		case send <- next:
			send = nil
		case <-next.done:
			return nil
		case <-ctx.Done():
			return failed(fmt.Errorf("no answer to %s: %w", next.method.name, context.Cause(ctx)))
		case <-c.ctx.Done():
			select {
			case <-next.done: // the application has answered, and then closed the connection
				return nil
			default:
				return failed(context.Cause(c.ctx))
			}
		}
	}
}

func (c *connection) write() error {
	for {
		var next *call
		select {
		case next = <-c.calls:
		case <-c.ctx.Done():
			return nil
		}
		if next.ctx.Err() != nil {
			continue
		}
		next.number.Store(c.written.Add(1))
		c.pending <- next // the reader has taken the last one
		_, err := c.socket.Write(next.frames)
		close(next.sent)
		if err != nil {
			return fmt.Errorf("sending %s: %w", next.method.name, explained(err))
		}
		select {
		case <-next.done:
		case <-c.ctx.Done():
			return nil
		}
	}
}

func (c *connection) read() error {
	r := bufio.NewReaderSize(c.socket, bufferSize)
	for {
		_, err := r.Peek(1) // notices the end of an idle connection too
		select {
		case next := <-c.pending:
			if err == nil {
				err = next.receive(r)
			}
			if err != nil {
				return fmt.Errorf("%s: %w", next.method.name, explained(err))
			}
			c.answered.Add(1)
			close(next.done)
		default:
			if err != nil {
				return explained(err)
			}
			return fmt.Errorf("it sent bytes without a request: %s", wrongProtocol)
		}
	}
}

const wrongProtocol = "it must speak ABCI 2.0 (CometBFT v0.38 or later) over a socket, not gRPC"

// errException is matched if the application has answered with an exception.
var errException = errors.New("it failed")

// receive reads the call's responses.
func (c *call) receive(r *bufio.Reader) error {
	for i := range c.count {
		response, err := readResponse(r, c.method, c.buffer)
		if err == nil {
			err = c.decode(i, response)
		}
		if err != nil {
			return err
		}
	}
	_, err := readResponse(r, flush, nil)
	return err
}

func readResponse(r *bufio.Reader, m method, buffer []byte) (message, error) {
	kind, body, err := readFrameInto(r, buffer)
	switch {
	case isLost(err) || isSilent(err) || errors.Is(err, net.ErrClosed) || errors.Is(err, errTooLarge):
		return nil, err
	case err != nil:
		return nil, fmt.Errorf("%w: %s", err, wrongProtocol)
	case kind == exception:
		var failure abcipb.Exception
		_ = decode(body, &failure) // the call has failed, with or without a text
		return nil, fmt.Errorf("%w with %.*q", errException, maxException, failure.Error)
	case kind != m.response():
		return nil, fmt.Errorf("a response of type %d instead of %d: %s", kind, m.response(), wrongProtocol)
	}
	return body, nil
}

func isLost(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, io.ErrClosedPipe) || isReset(err)
}

func isReset(err error) bool {
	return errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE)
}

// isSilent reports whether a connection has ended because the other machine does not answer.
func isSilent(err error) bool {
	return errors.Is(err, syscall.ETIMEDOUT) || errors.Is(err, syscall.EHOSTUNREACH) || errors.Is(err, syscall.ENETUNREACH)
}

var errClosedByApp = errors.New("it has closed the connection; its own log may have the reason")

// explained replaces the errors of a connection that the other side has closed.
func explained(err error) error {
	switch {
	case isReset(err):
		return fmt.Errorf("%w (%w)", errClosedByApp, syscall.ECONNRESET)
	case isLost(err):
		return errClosedByApp
	}
	return err
}
