package abci

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"time"

	"grapevine/app"
	"grapevine/internal/app/abci/abcipb"
	"grapevine/internal/app/transfer"
)

// This file is the server's end of an app.Snapshotter.

// releaseTimeout is how long a restore waits for the views that it has cancelled.
const releaseTimeout = 30 * time.Second

// servedView is a view that the application has captured.
type servedView struct {
	socket   net.Conn // closing it cancels the view
	released chan struct{}
}

func (v servedView) isReleased() bool {
	select {
	case <-v.released:
		return true
	default:
		return false
	}
}

// serveStream serves a connection from its ListSnapshots or OfferSnapshot on, and closes it.
func (s *server) serveStream(ctx context.Context, st *stream, first frame) {
	ctx, cancel := context.WithCancel(ctx)
	st.ctx, st.requests = ctx, make(chan frame, 1)

	var listening sync.WaitGroup
	defer listening.Wait()
	defer st.socket.Close()
	listening.Go(func() {
		defer cancel()
		st.listen(first)
	})

	serve := s.serveView
	if first.kind == offerSnapshot.request {
		serve = s.restore
	}
	if err := serve(st); err != nil {
		st.fail(err)
	}
}

// serveView captures a view, writes it when the node asks for its first chunk, and releases it.
func (s *server) serveView(st *stream) (err error) {
	released := make(chan struct{})
	defer close(released)
	defer recoverAs(&err)

	view, err := s.capture(st, released)
	if err != nil {
		return err
	}
	defer view.Release()
	if err := st.answer(listSnapshots, &abcipb.ListSnapshotsResponse{}); err != nil {
		return err
	}

	if _, err := st.next(loadChunk); err != nil {
		return err
	}
	write := func(w io.Writer) error { return view.Write(st.ctx, w) }
	send := func(chunk []byte) error { return st.sendChunk(chunk, false) }
	if err := transfer.Cut(write, send); err != nil {
		return err
	}
	if st.ctx.Err() != nil { // a cancelled Write may have stopped early without an error
		return errInterrupted
	}
	return st.sendChunk(nil, true)
}

func (s *server) capture(st *stream, released chan struct{}) (app.Snapshot, error) {
	m, err := st.next(listSnapshots)
	if err != nil {
		return nil, err
	}
	var request abcipb.ListSnapshotsRequest
	if decode(m, &request) != nil || !request.Capture {
		return nil, errors.New("this application makes snapshots only on request")
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	if s.node == nil || s.executed { // the node has given this request up, and has continued
		return nil, errors.New("the application has no committed state now")
	}
	s.views = slices.DeleteFunc(s.views, servedView.isReleased)
	s.views = append(s.views, servedView{st.socket, released})
	return s.snapshotter.Snapshot(st.ctx)
}

// restore answers OfferSnapshot, and passes the chunks that follow to Restore.
func (s *server) restore(st *stream) (err error) {
	if _, err := st.next(offerSnapshot); err != nil {
		return err
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	defer recoverAs(&err)
	if st.socket != s.node {
		return errAnotherNode
	}
	s.node = nil // Info is the next call, however this one ends
	if err := s.endViews(st.ctx); err != nil {
		return err
	}
	if err := st.answer(offerSnapshot, &abcipb.OfferSnapshotResponse{Result: abcipb.OfferSnapshotResponse_ACCEPT}); err != nil {
		return err
	}

	chunks := &chunkReader{stream: st}
	if err := s.snapshotter.Restore(st.ctx, chunks); err != nil {
		return err
	}
	if _, err := io.Copy(io.Discard, chunks); err != nil { // a decoder need not read to the end
		return err
	}
	return st.acceptChunk()
}

// endViews cancels all views, and waits until they are released.
func (s *server) endViews(ctx context.Context) error {
	for _, view := range s.views {
		view.socket.Close()
	}

	ctx, cancel := context.WithTimeout(ctx, releaseTimeout)
	defer cancel()
	for _, view := range s.views {
		select {
		case <-view.released:
		case <-ctx.Done():
			return fmt.Errorf("an earlier snapshot is still being written %v after it was cancelled: restart the application", releaseTimeout)
		}
	}
	return nil
}
