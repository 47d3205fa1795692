package abci

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"syscall"
)

const (
	// maxPending is the number of calls that a connection sends ahead of their answers. Further callers wait.
	maxPending = 64
	// bufferSize is that of a connection's reader, in bytes: the answers to some thousand CheckTx.
	bufferSize = 64 << 10
	// maxException is how much of an exception's text an error has, in characters.
	maxException = 500
)

// session is the connections to one run of an application.
type session struct {
	consensus, mempool, query *connection

	ctx     context.Context // ends with the session; its cause is the first failure
	end     context.CancelCauseFunc
	running sync.WaitGroup
}

// dialer opens a connection to the application.
type dialer func(context.Context) (net.Conn, error)

// openSession connects. The caller must close the session.
func openSession(ctx context.Context, dial dialer) (*session, error) {
	s := &session{}
	s.ctx, s.end = context.WithCancelCause(context.Background())
	for _, to := range []**connection{&s.consensus, &s.mempool, &s.query} {
		socket, err := dial(ctx)
		if err != nil {
			s.close()
			return nil, err
		}
		c := &connection{session: s, socket: socket, calls: make(chan *call), pending: make(chan *call, maxPending)}
		s.running.Go(func() {
			defer socket.Close()
			s.end(c.write())
		})
		s.running.Go(func() { s.end(c.read()) })
		context.AfterFunc(s.ctx, func() { socket.Close() }) // interrupts a write
		*to = c
	}
	return s, nil
}

func (s *session) close() {
	s.end(net.ErrClosed)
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

// connection pipelines the calls of several goroutines. It writes and reads concurrently, since an application stops reading
// while its answers are not read.
type connection struct {
	session *session
	socket  net.Conn
	calls   chan *call // to be written
	pending chan *call // written or being written, in that order
}

// call is requests of one method, followed by a Flush.
type call struct {
	method method
	frames []byte
	count  int
	decode func(i int, response message) error // called by the reader, also after the caller has given up
	done   chan struct{}                       // closed when all responses are decoded
}

// call sends requests, and passes each response to decode. Any failure but the end of ctx ends the session. After an error, decode
// may still be running.
func (c *connection) call(ctx context.Context, m method, decode func(i int, response message) error, requests ...message) error {
	next := &call{method: m, count: len(requests), decode: decode, done: make(chan struct{})}
	for _, r := range requests {
		next.frames = appendFrame(next.frames, m.request, r)
	}
	next.frames = appendFrame(next.frames, flush.request, nil)
	for send := c.calls; ; {
		select {
		case send <- next:
			send = nil
		case <-next.done:
			return nil
		case <-ctx.Done():
			return fmt.Errorf("no answer to %s: %w", m.name, context.Cause(ctx))
		case <-c.session.ctx.Done():
			return context.Cause(c.session.ctx)
		}
	}
}

func (c *connection) write() error {
	var next *call
	for receive, announce := c.calls, (chan *call)(nil); ; {
		select {
		case next = <-receive:
			receive, announce = nil, c.pending
		case announce <- next:
			if _, err := c.socket.Write(next.frames); err != nil {
				return fmt.Errorf("sending %s: %w", next.method.name, explained(err))
			}
			next, receive, announce = nil, c.calls, nil
		case <-c.session.ctx.Done():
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

// receive reads the call's responses.
func (c *call) receive(r *bufio.Reader) error {
	for i := range c.count {
		response, err := readResponse(r, c.method)
		if err == nil {
			err = c.decode(i, response)
		}
		if err != nil {
			return err
		}
	}
	_, err := readResponse(r, flush)
	return err
}

func readResponse(r *bufio.Reader, m method) (message, error) {
	kind, body, err := readFrame(r)
	switch {
	case isLost(err) || errors.Is(err, net.ErrClosed) || errors.Is(err, errTooLarge):
		return nil, err
	case err != nil:
		return nil, fmt.Errorf("%w: %s", err, wrongProtocol)
	case kind == exception:
		text, _ := lastField(body, exceptionText)
		return nil, fmt.Errorf("it failed with %.*q", maxException, text.bytes)
	case kind != m.response():
		return nil, fmt.Errorf("a response of type %d instead of %d: %s", kind, m.response(), wrongProtocol)
	}
	return body, nil
}

func isLost(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, io.ErrClosedPipe) ||
		errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE)
}

// explained replaces the errors of a connection that the other side has closed.
func explained(err error) error {
	if isLost(err) {
		return errors.New("it has closed the connection; its own log may have the reason")
	}
	return err
}
