package abci

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"grapevine/internal/app/abci/abcipb"
)

// errInterrupted wraps no cause, since an application could take io.EOF for the end of a snapshot.
var errInterrupted = errors.New("the transfer of the snapshot is interrupted")

// frame is a request.
type frame struct {
	kind protowire.Number
	body message
}

// stream is the server's end of a connection that carries one snapshot, and then ends. The node follows each request with a Flush, and
// waits for the answer.
type stream struct {
	socket net.Conn
	r      *bufio.Reader
	w      *bufio.Writer

	ctx        context.Context // ends with the connection
	requests   chan frame      // has room for one, so that listen keeps watching the connection
	owesAnswer bool
}

// listen passes on the requests until the connection ends. It runs beside the application's call, which learns from its context that the
// node has gone.
func (s *stream) listen(request frame) {
	var filling, inUse []byte // the application reads one chunk while the next one arrives
	if request.kind == offerSnapshot.request {
		filling, inUse = newChunkBuffer(), newChunkBuffer()
	}

	for {
		kind, _, err := readFrame(s.r)
		if err != nil || kind != flush.request {
			return
		}
		select {
		case s.requests <- request:
		default:
			return // the node has not waited for an answer
		}

		filling, inUse = inUse, filling
		if request.kind, request.body, err = readFrameInto(s.r, filling); err != nil {
			return
		}
	}
}

// next waits for a request of a method.
func (s *stream) next(want method) (message, error) {
	select {
	case request := <-s.requests:
		s.owesAnswer = true
		if request.kind != want.request {
			return nil, fmt.Errorf("unexpected request of type %d: want %s", request.kind, want.name)
		}
		return request.body, nil
	case <-s.ctx.Done():
		return nil, errInterrupted
	}
}

func (s *stream) answer(m method, response proto.Message) error {
	s.w.Write(appendFrame(nil, m.response(), encode(response)))
	return s.flush()
}

// flush completes an answer. It also returns the errors of earlier writes.
func (s *stream) flush() error {
	s.owesAnswer = false
	s.w.Write(appendFrame(nil, flush.response(), nil))
	if s.w.Flush() != nil {
		return errInterrupted
	}
	return nil
}

// fail answers the current request, or else the next one, with an exception.
func (s *stream) fail(failure error) {
	if !s.owesAnswer {
		select {
		case <-s.requests:
		case <-s.ctx.Done():
		}
	}
	sendException(s.w, failure)
}

// sendChunk answers the current LoadSnapshotChunk, or else the next one.
func (s *stream) sendChunk(chunk []byte, isLast bool) error {
	if !s.owesAnswer {
		if _, err := s.next(loadChunk); err != nil {
			return err
		}
	}

	s.w.Write(appendChunkHeader(nil, loadChunk.response(), &abcipb.LoadSnapshotChunkResponse{Last: isLast}, loadedChunkField, chunk))
	s.w.Write(chunk)
	return s.flush()
}

func (s *stream) acceptChunk() error {
	return s.answer(applyChunk, &abcipb.ApplySnapshotChunkResponse{Result: abcipb.ApplySnapshotChunkResponse_ACCEPT})
}

// chunkReader joins the chunks of ApplySnapshotChunk. It leaves the last one unanswered, since that answer is the result of Restore.
type chunkReader struct {
	stream *stream
	rest   []byte
	err    error // follows rest; io.EOF only after the last chunk
}

func (r *chunkReader) Read(into []byte) (int, error) {
	for len(r.rest) == 0 {
		if r.err != nil {
			return 0, r.err
		}
		r.rest, r.err = r.receive()
	}

	size := copy(into, r.rest)
	r.rest = r.rest[size:]
	return size, nil
}

func (r *chunkReader) receive() ([]byte, error) {
	m, err := r.stream.next(applyChunk)
	if err != nil {
		return nil, err
	}

	var request abcipb.ApplySnapshotChunkRequest
	chunk, err := decodeChunk(m, &request, appliedChunkField)
	switch {
	case err != nil:
		return nil, err
	case request.Last:
		return chunk, io.EOF
	}
	return chunk, r.stream.acceptChunk()
}
