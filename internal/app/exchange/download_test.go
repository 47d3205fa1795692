package exchange

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/internal/app/certificate"
	"grapevine/internal/app/snapshots"
	"grapevine/internal/test/testkit"
)

const byteAtOneMbit = 8 * time.Microsecond

// download downloads the snapshot of a holder, and checks what is on the disk afterwards.
func (p *peer) download(holder *peer, sources ...*peer) error {
	t := p.w.t
	s := testkit.Must(p.store.Add(holder.snapshot().Manifest, snapshots.Signed{}))
	var keys []block.PublicKey
	for _, source := range sources {
		keys = append(keys, source.id())
	}

	missing := len(s.Missing())
	err := p.exchange.Download(t.Context(), s, keys, func() { missing-- })
	for i := range s.Manifest.Chunks {
		if file, err := s.OpenChunk(i); err == nil {
			file.Close()
		}
	}
	if missing != len(s.Missing()) || s.IsComplete() != (err == nil) {
		t.Errorf("the download ends with %v, and %d chunks are missing, by its progress %d", err, len(s.Missing()), missing)
	}
	if entries := testkit.Must(os.ReadDir(p.dir)); len(entries) != 1 {
		t.Errorf("the download leaves %v", entries)
	}
	return err
}

type faultySource struct {
	answer    func(Request, io.Writer)
	penalties int32
}

func faultySources(size int) map[string]faultySource {
	sending := func(announced, sent int) func(Request, io.Writer) {
		return func(_ Request, to io.Writer) {
			Answer{Size: announced}.Write(to)
			to.Write(make([]byte, sent))
		}
	}
	trickling := func(first, eachSecond int) func(Request, io.Writer) {
		return func(r Request, to io.Writer) {
			err := Answer{Size: size}.Write(to)
			for n := first; err == nil; n = eachSecond {
				_, err = to.Write(chunkAt(r.Index, n))
				time.Sleep(time.Second)
			}
		}
	}
	return map[string]faultySource{
		"false":                    {sending(size, size), 1},
		"oversized":                {sending(size+1, size+1), 1},
		"cut short":                {sending(size, size/2), 0},
		"withdrawn":                {func(_ Request, to io.Writer) { Answer{Refusal: NotHeld}.Write(to) }, 0},
		"silent":                   {func(Request, io.Writer) { time.Sleep(time.Minute) }, 0},
		"trickled":                 {trickling(1, 1), 0},
		"trickled at the end":      {trickling(size-1000, 1), 0},
		"trickled above the floor": {trickling(1, 8<<10), 0},
	}
}

func TestFaultySourcesAreReplaced(t *testing.T) {
	const size = 1 << 20
	for name, c := range faultySources(size) {
		inWorld(t, func(t *testing.T, w *world) {
			var sources []*peer
			for range 5 { // more than are asked at a time
				sources = append(sources, w.addFaulty(c.answer))
			}
			honest, began := w.addSource(6, size), time.Now()

			err := w.add().download(honest, append(sources, honest)...)
			if err != nil || time.Since(began) > 30*time.Second {
				t.Errorf("%s: %v after %v", name, err, time.Since(began))
			}
			if got := sources[0].penalties.Load(); got != c.penalties || honest.penalties.Load() > 0 {
				t.Errorf("%s: %d penalties, want %d, and none for the honest source", name, got, c.penalties)
			}
		})
	}
}

func TestDownloadEndsWithoutAnHonestSource(t *testing.T) {
	const size = 64 << 10
	faults := faultySources(size)
	delete(faults, "trickled above the floor") // a slow link looks the same
	for name, c := range faults {
		inWorld(t, func(t *testing.T, w *world) {
			began := time.Now()
			if err := w.add().download(w.addSource(3, size), w.addFaulty(c.answer)); err == nil || time.Since(began) > time.Minute {
				t.Errorf("%s: %v after %v", name, err, time.Since(began))
			}
		})
	}
}

func TestLargestChunksCrossASlowLinkInLittleMemory(t *testing.T) {
	testkit.Slow(t)
	inWorld(t, func(t *testing.T, w *world) {
		a, b, newcomer := w.addSource(1, certificate.MaxChunk), w.addSource(1, certificate.MaxChunk), w.add()
		newcomer.byteTime = byteAtOneMbit
		plain := certificate.MaxChunk * byteAtOneMbit

		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		began := time.Now()
		if err := newcomer.download(a, a, b); err != nil || time.Since(began) > plain*3/2 {
			t.Errorf("%v after %v, and the link needs %v", err, time.Since(began), plain)
		}
		runtime.ReadMemStats(&after)
		if allocated := after.TotalAlloc - before.TotalAlloc; allocated > certificate.MaxChunk/2 {
			t.Errorf("both sides have allocated %d bytes", allocated)
		}
	})
}

func TestSourceReturnsAfterOutages(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		source, newcomer := w.addSource(12, 256<<10), w.add()
		newcomer.byteTime = byteAtOneMbit
		go func() {
			for range 3 {
				time.Sleep(9 * time.Second)
				source.isDown.Store(true)
				time.Sleep(12 * time.Second)
				source.isDown.Store(false)
			}
		}()
		testkit.NoError(t, newcomer.download(source, source))
	})
}

func TestDamagedChunksAreReportedOnceAndNeverSent(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		sources := []*peer{w.addSource(2, 100), w.addSource(2, 100)}
		for i, source := range sources {
			path := filepath.Join(source.dir, "9-"+source.snapshot().Hash.String(), fmt.Sprintf("%06d.chunk", i))
			testkit.NoError(t, os.WriteFile(path, make([]byte, 100), 0o644))
			for range 2 {
				if err := w.add().download(source, source); !errors.Is(err, NotHeld) {
					t.Errorf("the download ends with %v", err)
				}
			}
			if log := source.log.String(); strings.Count(log, path) != 1 || source.penalties.Load() > 0 {
				t.Errorf("%d penalties, and the log is %q", source.penalties.Load(), log)
			}
		}
		testkit.NoError(t, w.add().download(sources[0], sources...))
	})
}

func TestFullDiskEndsADownloadAndBlamesNobody(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		source, newcomer := w.addSource(3, 100), w.add()
		newcomer.diskErr = syscall.ENOSPC
		err := newcomer.download(source, source)
		if !errors.Is(err, syscall.ENOSPC) || source.asked.Load() != 1 || source.penalties.Load() > 0 {
			t.Errorf("%v after %d requests", err, source.asked.Load())
		}
	})
}

func TestEmptyChunksAreDownloaded(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		source := w.addSource(2, 0)
		testkit.NoError(t, w.add().download(source, source))
	})
}

func TestSourceRestsAsLongAsItSends(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		const chunks, size = 10, 512 << 10
		source, newcomer := w.addSource(chunks, size), w.add()
		newcomer.byteTime = time.Microsecond
		plain := chunks * size * newcomer.byteTime

		began := time.Now()
		testkit.NoError(t, newcomer.download(source, source))
		if took := time.Since(began); took < plain*7/4 || took > 2*plain {
			t.Errorf("one source takes %v, and the link needs %v", took, plain)
		}
	})
}
