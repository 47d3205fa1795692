package throughput

import (
	"bufio"
	"bytes"
	"context"
	"math"
	"net"
	"net/http"
	"slices"
	"sync"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"golang.org/x/sync/semaphore"

	"grapevine/api/apipb/apipbconnect"
)

// The initial values of HTTP/2.
const initialWindow, maxFrame = 1<<16 - 1, 1 << 14

var submitHeaders = []hpack.HeaderField{
	{Name: ":method", Value: http.MethodPost},
	{Name: ":scheme", Value: "http"},
	{Name: ":authority", Value: "localhost"},
	{Name: ":path", Value: apipbconnect.NodeSubmitTxsProcedure},
	{Name: "content-type", Value: "application/proto"},
}

// leanConn calls SubmitTxs with just enough of HTTP/2. The client of net/http takes so much processor time that it cannot
// overload peers on its own machine. A request must fit into the peer's HTTP/2 flow-control window of 1 MiB.
type leanConn struct {
	frames *http2.Framer
	window *semaphore.Weighted // has the bytes that the connection may send
	calls  sync.Map            // a *leanCall for the ID of each open stream

	mu      sync.Mutex // guards the fields below, and the writing of frames
	out     *bufio.Writer
	headers bytes.Buffer
	encoder *hpack.Encoder // writes to headers
	nextID  uint32
}

type leanCall struct {
	answer []byte
	ended  chan struct{}
}

// dialLean returns a connection that lasts until ctx is done. The caller must run receive.
func dialLean(ctx context.Context, addr string) (*leanConn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { conn.Close() })

	c := &leanConn{out: bufio.NewWriter(conn), window: semaphore.NewWeighted(math.MaxInt32), nextID: 1}
	c.frames = http2.NewFramer(c.out, bufio.NewReader(conn))
	c.encoder = hpack.NewEncoder(&c.headers)
	c.window.TryAcquire(math.MaxInt32 - initialWindow)

	// Here and in send, Flush returns the errors of all writes.
	c.out.WriteString(http2.ClientPreface)
	c.frames.WriteSettings()
	c.frames.WriteSettingsAck()
	c.frames.WriteWindowUpdate(0, math.MaxInt32-initialWindow) // for millions of answers
	return c, c.out.Flush()
}

// call returns the body of the answer to a request, whatever its status.
func (c *leanConn) call(ctx context.Context, request []byte) ([]byte, error) {
	call := &leanCall{ended: make(chan struct{})}
	if err := c.send(ctx, call, request); err != nil {
		return nil, err
	}

	select {
	case <-call.ended:
		return call.answer, nil
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

func (c *leanConn) send(ctx context.Context, call *leanCall, request []byte) error {
	c.mu.Lock()
	defer c.mu.Unlock()

	id := c.nextID
	c.nextID += 2
	c.calls.Store(id, call)

	c.headers.Reset()
	for _, h := range submitHeaders {
		c.encoder.WriteField(h)
	}
	c.frames.WriteHeaders(http2.HeadersFrameParam{StreamID: id, BlockFragment: c.headers.Bytes(), EndHeaders: true})

	rest := len(request)
	for chunk := range slices.Chunk(request, maxFrame) {
		if err := c.window.Acquire(ctx, int64(len(chunk))); err != nil {
			return err
		}
		rest -= len(chunk)
		c.frames.WriteData(id, rest == 0, chunk)
		if err := c.out.Flush(); err != nil {
			return err
		}
	}
	return nil
}

// receive passes the answers to their calls, until the connection fails or is closed.
func (c *leanConn) receive() error {
	for {
		frame, err := c.frames.ReadFrame()
		if err != nil {
			return err
		}

		switch f := frame.(type) {
		case *http2.DataFrame:
			c.deliver(f.StreamID, f.Data(), f.StreamEnded())
		case *http2.HeadersFrame:
			c.deliver(f.StreamID, nil, f.StreamEnded())
		case *http2.RSTStreamFrame:
			c.deliver(f.StreamID, nil, true)
		case *http2.WindowUpdateFrame:
			if f.StreamID == 0 {
				c.window.Release(int64(f.Increment))
			}
		}
	}
}

func (c *leanConn) deliver(id uint32, data []byte, isLast bool) {
	value, isOpen := c.calls.Load(id)
	if !isOpen {
		return
	}

	call := value.(*leanCall)
	call.answer = append(call.answer, data...)
	if isLast {
		c.calls.Delete(id)
		close(call.ended)
	}
}
