package exchange

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"grapevine/block"
	"grapevine/genesis"
	"grapevine/internal/app/download"
	"grapevine/internal/app/snapshots"
)

var errNotStored = errors.New("a chunk cannot be stored")

// downloader drives a download.Schedule.
type downloader struct {
	client   *client
	snapshot *snapshots.Snapshot
	sources  []block.PublicKey
	schedule *download.Schedule
	running  map[int]*progressWatch // by source
	ended    chan transferEnd
}

type transferEnd struct {
	source int
	err    error
}

// Download implements Peers. It calls progress in the caller's goroutine.
func (c *client) Download(ctx context.Context, s *snapshots.Snapshot, sources []block.PublicKey, progress func()) error {
	d := &downloader{client: c, snapshot: s, running: map[int]*progressWatch{}, ended: make(chan transferEnd)}
	for _, source := range sources {
		if !slices.Contains(d.sources, source) {
			d.sources = append(d.sources, source)
		}
	}

	var missing []download.Chunk
	for _, index := range s.Missing() {
		missing = append(missing, download.Chunk{Index: index, Size: int64(s.Manifest.Chunks[index].Size)})
	}
	d.schedule = download.New(missing, len(d.sources))

	defer d.stop()
	return d.run(ctx, progress)
}

func (d *downloader) run(ctx context.Context, progress func()) error {
	ticker := time.NewTicker(time.Second)
	defer ticker.Stop()

	lastFailure := errors.New("no member offers the snapshot")
	for !d.schedule.IsOver() {
		d.step(ctx)
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-ticker.C:
		case end := <-d.ended:
			delete(d.running, end.source)
			d.schedule.Ended(time.Now(), end.source, resultOf(end.err))
			switch {
			case end.err == nil:
				progress()
			case errors.Is(end.err, errNotStored):
				return end.err
			default:
				lastFailure = fmt.Errorf("the last one was %s: %w", genesis.PeerID(d.sources[end.source]), end.err)
			}
		}
	}

	if left := d.schedule.Pending(); left > 0 {
		return fmt.Errorf("no source is left for %d of %d chunks: %w", left, len(d.snapshot.Manifest.Chunks), lastFailure)
	}
	return nil
}

func (d *downloader) step(ctx context.Context) {
	for source, watch := range d.running {
		d.schedule.Received(source, watch.bytes.Load())
	}

	starts, cancels := d.schedule.Step(time.Now())
	for _, source := range cancels {
		d.running[source].stop()
	}
	for _, start := range starts {
		ctx, watch := watchProgress(ctx, stallTimeout)
		d.running[start.Source] = watch
		go func() {
			err := d.fetch(ctx, d.sources[start.Source], start.Index, watch)
			watch.stop()
			d.ended <- transferEnd{start.Source, err}
		}()
	}
}

// stop cancels all transfers, and waits for them.
func (d *downloader) stop() {
	for _, watch := range d.running {
		watch.stop()
	}
	for range d.running {
		<-d.ended
	}
}

func (d *downloader) fetch(ctx context.Context, source block.PublicKey, index int, watch *progressWatch) error {
	size := int(d.snapshot.Manifest.Chunks[index].Size)
	r := Request{Kind: KindChunk, Manifest: d.snapshot.Hash, Index: index}

	return d.client.ask(ctx, source, r, func(a Answer, rest io.Reader) error {
		if a.Size != size {
			return fmt.Errorf("%w: chunk %d has %d bytes, want %d", errFalse, index, a.Size, size)
		}

		body := &notingReader{from: io.TeeReader(rest, watch)}
		err := d.snapshot.ReceiveChunk(index, body)
		if err == nil || isFalse(err) || errors.Is(err, body.err) {
			return err
		}
		return fmt.Errorf("%w: %w", errNotStored, err)
	})
}

// notingReader remembers its error, which tells a failure of the source from one of the disk.
type notingReader struct {
	from io.Reader
	err  error
}

func (r *notingReader) Read(p []byte) (n int, err error) {
	n, r.err = r.from.Read(p)
	return n, r.err
}

func resultOf(err error) download.Result {
	_, isRefusal := errors.AsType[Refusal](err)
	switch {
	case err == nil:
		return download.Stored
	case errors.Is(err, NotHeld):
		return download.Refused
	case isRefusal || isFalse(err) || isMalformed(err) || errors.Is(err, ErrOldPeer):
		return download.Useless
	case errors.Is(err, errStalled):
		return download.Stalled
	}
	return download.Failed
}
