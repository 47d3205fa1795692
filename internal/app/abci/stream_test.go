package abci

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"grapevine/app"
	"grapevine/internal/app/transfer"
)

// streaming is an app.Snapshotter, and its own view.
type streaming struct {
	mirror
	capture, release func() // optional
	write            func(context.Context, io.Writer) error
	restore          func(context.Context, io.Reader) error
	views            atomic.Int32 // not released
}

func (s *streaming) Snapshot(context.Context) (app.Snapshot, error) {
	if s.capture != nil {
		s.capture()
	}
	s.views.Add(1)
	return s, nil
}

func (s *streaming) Release() {
	s.views.Add(-1)
	if s.release != nil {
		s.release()
	}
}

func (s *streaming) Write(ctx context.Context, w io.Writer) error   { return s.write(ctx, w) }
func (s *streaming) Restore(ctx context.Context, r io.Reader) error { return s.restore(ctx, r) }

// servePipes is like serve, for virtual time.
func servePipes(t *testing.T, a *streaming) dialer {
	s := &server{app: a, snapshotter: a}
	return func(context.Context) (net.Conn, error) {
		near, far := net.Pipe()
		go func() {
			defer far.Close()
			s.serve(t.Context(), far)
		}()
		return near, nil
	}
}

func noError(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func stateOf(t *testing.T, c *Client) app.State {
	t.Helper()
	state, err := c.Info(t.Context(), network)
	noError(t, err)
	return state
}

func writeSnapshot(ctx context.Context, c *Client, w io.Writer) error {
	view, err := c.Snapshot(ctx)
	if err != nil {
		return err
	}
	defer view.Release()
	return view.Write(ctx, w)
}

func noise(size int) io.Reader { return io.LimitReader(rand.NewChaCha8([32]byte{}), int64(size)) }

func discard(_ context.Context, r io.Reader) error {
	_, err := io.Copy(io.Discard, r)
	return err
}

func writeNoise(size int) func(context.Context, io.Writer) error {
	return func(_ context.Context, w io.Writer) error {
		_, err := io.Copy(w, noise(size))
		return err
	}
}

func TestInfoShowsTheSupportForSnapshots(t *testing.T) {
	for want, dial := range map[transfer.Support]dialer{
		transfer.None:       serve(t, &mirror{}), // it answers with the bytes of earlier releases
		transfer.OnRequest:  serve(t, &streaming{}),
		transfer.OwnHeights: (&fake{}).dial,
	} {
		c := newClient(t, dial, t.TempDir())
		before := transfer.SupportOf(c)
		stateOf(t, c)
		if got := transfer.SupportOf(c); before != transfer.None || got != want {
			t.Errorf("the support is %d before Info and %d after it, want %d", before, got, want)
		}
	}
}

func TestStreamsCrossTheSocketUnchanged(t *testing.T) {
	for _, size := range []int{0, 1, transfer.ChunkSize, 3*transfer.ChunkSize + 1} {
		want, _ := io.ReadAll(noise(size))
		restore := func(_ context.Context, r io.Reader) error {
			if got, err := io.ReadAll(r); err != nil || !bytes.Equal(got, want) {
				t.Errorf("%d bytes are restored as %d others: %v", size, len(got), err)
			}
			return nil
		}
		c, _ := connect(t, serve(t, &streaming{write: writeNoise(size), restore: restore}), t.TempDir())

		var written bytes.Buffer
		noError(t, writeSnapshot(t.Context(), c, &written))
		if !bytes.Equal(written.Bytes(), want) {
			t.Errorf("%d bytes are written as %d others", size, written.Len())
		}
		noError(t, c.Restore(t.Context(), &written))
		stateOf(t, c)
		executeAndCommit(t, c, blockOf(1))
	}
}

func TestStreamsReuseTheirMemory(t *testing.T) {
	const size = 24 * transfer.ChunkSize
	c, _ := connect(t, serve(t, &streaming{write: writeNoise(size), restore: discard}), t.TempDir())

	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	noError(t, writeSnapshot(t.Context(), c, io.Discard))
	noError(t, c.Restore(t.Context(), noise(size)))
	runtime.ReadMemStats(&after)
	if allocated := after.TotalAlloc - before.TotalAlloc; allocated > size {
		t.Errorf("both ends allocate %d bytes for a state of %d", allocated, size)
	}
}

func TestHangingViewDelaysOnlyARestore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var writes atomic.Int32
		a := &streaming{}
		a.write = func(context.Context, io.Writer) error {
			if writes.Add(1) == 1 {
				time.Sleep(releaseTimeout * 3 / 2)
			}
			return nil
		}
		a.restore = func(context.Context, io.Reader) error {
			if a.views.Load() > 0 {
				t.Error("a view overlaps Restore")
			}
			time.Sleep(24 * time.Hour)
			return nil // without having read the chunks
		}
		c, _ := connect(t, servePipes(t, a), t.TempDir())
		go func() { wantError(t, writeSnapshot(t.Context(), c, io.Discard), "closed") }()
		synctest.Wait()

		executeAndCommit(t, c, blockOf(1))
		noError(t, writeSnapshot(t.Context(), c, io.Discard))
		wantError(t, c.Restore(t.Context(), noise(1)), "restart the application")
		stateOf(t, c)
		noError(t, c.Restore(t.Context(), noise(2*transfer.ChunkSize)))
	})
}

func TestViewsEndWithThePeer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := &streaming{write: func(ctx context.Context, _ io.Writer) error {
			<-ctx.Done()
			return nil
		}}
		c, _ := connect(t, servePipes(t, a), t.TempDir())
		_, err := c.Snapshot(t.Context()) // it is never written
		noError(t, err)
		go func() { wantError(t, writeSnapshot(t.Context(), c, io.Discard), "closed") }()
		synctest.Wait()

		before := a.views.Load()
		c.Close()
		synctest.Wait()
		if after := a.views.Load(); before != 2 || after != 0 {
			t.Errorf("%d of %d views remain", after, before)
		}
	})
}

// killer is a reader that ends a peer.
type killer struct{ c *Client }

func (k killer) Read([]byte) (int, error) {
	k.c.Close()
	return 0, io.EOF
}

func TestInterruptedRestoreHasNoEnd(t *testing.T) {
	failures := make(chan error, 1)
	dial := serve(t, &streaming{restore: func(ctx context.Context, r io.Reader) error {
		failures <- discard(ctx, r)
		<-ctx.Done()
		return nil
	}})

	for _, isKilled := range []bool{true, false} {
		c, _ := connect(t, dial, t.TempDir())
		rest := iotest.ErrReader(io.ErrUnexpectedEOF)
		if isKilled {
			rest = killer{c}
		}
		if c.Restore(t.Context(), io.MultiReader(noise(transfer.ChunkSize), rest)) == nil {
			t.Error("the restore succeeds")
		}
		if err := <-failures; err == nil || errors.Is(err, io.EOF) {
			t.Errorf("the application's reader ends with %v", err)
		}
	}
}

func TestFailedStreamsReportTheirCause(t *testing.T) {
	bug := func() { panic("bug") }
	for _, a := range []*streaming{
		{capture: bug, restore: func(context.Context, io.Reader) error { panic("bug") }},
		{
			write:   func(context.Context, io.Writer) error { panic("bug") },
			release: bug,
			restore: func(context.Context, io.Reader) error { return errors.New("bug") },
		},
		{
			write: func(ctx context.Context, w io.Writer) error {
				return errors.Join(writeNoise(transfer.ChunkSize)(ctx, w), errors.New("bug"))
			},
			restore: func(ctx context.Context, r io.Reader) error { return errors.Join(discard(ctx, r), errors.New("bug")) },
		},
	} {
		c, _ := connect(t, serve(t, a), t.TempDir())
		wantError(t, writeSnapshot(t.Context(), c, io.Discard), "bug")
		executeAndCommit(t, c, blockOf(1))
		wantError(t, c.Restore(t.Context(), noise(2*transfer.ChunkSize)), "bug")
		if stateOf(t, c).Height != 1 || a.views.Load() != 0 {
			t.Errorf("the state has changed, or %d views remain", a.views.Load())
		}
	}
}

func TestLateStreamsDoNotReachTheApplication(t *testing.T) {
	dial := serve(t, &streaming{})
	old, _ := connect(t, dial, t.TempDir())
	c, _ := connect(t, dial, t.TempDir())
	execute(t, c, blockOf(1))

	wantError(t, writeSnapshot(t.Context(), old, io.Discard), "no committed state")
	wantError(t, old.Restore(t.Context(), strings.NewReader("state")), "another node has connected")
	noError(t, c.Commit(t.Context()))
}

// BenchmarkStreams sends a state through a loopback socket, without a disk or hashes.
func BenchmarkStreams(b *testing.B) {
	state := make([]byte, 64*transfer.ChunkSize)
	write := func(_ context.Context, w io.Writer) error {
		_, err := w.Write(state)
		return err
	}
	c := newClient(b, serve(b, &streaming{write: write, restore: discard}), b.TempDir())

	measure := func(name string, send func() error) {
		b.Run(name, func(b *testing.B) {
			b.SetBytes(int64(len(state)))
			b.ReportAllocs()
			for b.Loop() {
				_, err := c.Info(b.Context(), network)
				noError(b, err)
				noError(b, send())
			}
		})
	}
	measure("Write", func() error { return writeSnapshot(b.Context(), c, io.Discard) })
	measure("Restore", func() error { return c.Restore(b.Context(), bytes.NewReader(state)) })
}
