// Package diskwatch detects a disk that does not answer. A write to such a disk neither fails nor returns, and cannot be interrupted.
// So whoever writes and syncs announces it with Begin, and a Watch of the node's data directory notices if a write does not end.
//
// A Watch also detects that the directory has been deleted or replaced. Its path may then be another node's, so whoever changes a
// file by its path calls Check first, or uses this package's variant of the function in package os.
//
// This package is for contributors.
//
// Writers and watches find each other by paths, as they find the disk. So no store needs a watch in its configuration.
package diskwatch

import (
	"cmp"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// A Watch counts ticks and does not compare times, so that a process that was suspended does not blame its disk. It notices a stalled write
// after 6 s at most, and after 9 s if only its probe writes.
const (
	tick       = time.Second
	slowTicks  = 2 // a write that has lasted more than so many ticks is slow
	stallTicks = 5 // a write that has lasted more than so many ticks is stalled
	probeTicks = 3 // interval between probes
)

// Hook is called by Begin. Only tests set it, to delay writes.
var Hook atomic.Pointer[func(path string)]

var (
	mu      sync.Mutex
	watches []*Watch // guarded by mu
)

// write is a write that has not returned.
type write struct {
	path  string
	ticks int // guarded by mu
}

// Begin announces a write to a file or directory, or its sync. The caller must call end when the write has returned.
func Begin(path string) (end func()) {
	end = add(path)
	if hook := Hook.Load(); hook != nil {
		(*hook)(path)
	}
	return end
}

func add(path string) (end func()) {
	mu.Lock()
	defer mu.Unlock()
	for _, w := range slices.Backward(watches) {
		if !w.covers(path) {
			continue
		}
		begun := &write{path: path}
		w.writes = append(w.writes, begun)
		return func() {
			mu.Lock()
			defer mu.Unlock()
			w.writes = slices.DeleteFunc(w.writes, func(other *write) bool { return other == begun })
		}
	}
	return func() {}
}

// Watch watches the writes below a directory.
type Watch struct {
	dir      string
	absolute string // dir as an absolute path
	log      *slog.Logger
	writes   []*write // guarded by mu; oldest first
	err      atomic.Pointer[error]

	pins []pin // guarded by mu
	lost atomic.Pointer[error]

	stop, stopped chan struct{}
}

// covers reports whether a path is the watched directory, or below it.
func (w *Watch) covers(path string) bool {
	dir := w.dir
	if filepath.IsAbs(path) {
		dir = w.absolute
	}
	rel, err := filepath.Rel(dir, path)
	return err == nil && filepath.IsLocal(rel)
}

// Start begins to watch a directory. It logs when the disk stops answering, and when it answers again. Unless probe is nil, the watch calls it
// at intervals, so that it also notices the failure of an idle disk. The caller must call Close.
func Start(dir string, probe func(), log *slog.Logger) *Watch {
	absolute, _ := Abs(dir) // without a working directory, dir cannot be opened either
	w := &Watch{dir: dir, absolute: absolute, log: log, stop: make(chan struct{}), stopped: make(chan struct{})}
	mu.Lock()
	defer mu.Unlock()
	watches = append(watches, w)
	go w.run(probe)
	return w
}

// Close ends the watch. It does not wait for a running probe.
func (w *Watch) Close() error {
	close(w.stop)
	<-w.stopped

	mu.Lock()
	watches = slices.DeleteFunc(watches, func(other *Watch) bool { return other == w })
	pins := w.pins
	w.pins = nil
	mu.Unlock()

	for _, p := range pins {
		p.file.Close() // nothing was written to it
	}
	return nil
}

// Err returns an error, with cause and remedy, while the disk does not answer, or once Check has failed. A nil Watch has no error.
func (w *Watch) Err() error {
	if w == nil {
		return nil
	}
	if err := cmp.Or(w.lost.Load(), w.err.Load()); err != nil {
		return *err
	}
	return nil
}

// IsSlow reports whether a write has taken some seconds, so that Err may soon return an error. It is false for a nil Watch.
func (w *Watch) IsSlow() bool {
	if w == nil {
		return false
	}
	mu.Lock()
	defer mu.Unlock()
	return w.Err() != nil || len(w.writes) > 0 && w.writes[0].ticks > slowTicks
}

func (w *Watch) run(probe func()) {
	defer close(w.stopped)
	ticker := time.NewTicker(tick)
	defer ticker.Stop()
	var probing atomic.Bool
	for count := 1; ; count++ {
		select {
		case <-w.stop:
			return
		case <-ticker.C:
		}
		w.report(w.stalledPath())
		if probe != nil && count%probeTicks == 0 && !probing.Swap(true) {
			go func() {
				defer probing.Store(false)
				probe()
			}()
		}
	}
}

// stalledPath counts a tick, and returns the path of the oldest stalled write, or "".
func (w *Watch) stalledPath() string {
	mu.Lock()
	defer mu.Unlock()
	for _, running := range w.writes {
		running.ticks++
	}
	if len(w.writes) > 0 && w.writes[0].ticks > stallTicks {
		return w.writes[0].path
	}
	return ""
}

// report sets the error for a stalled write, and logs a change.
func (w *Watch) report(path string) {
	if path == "" {
		if w.err.Swap(nil) != nil {
			w.log.Info("the disk answers again", "dir", w.dir)
		}
		return
	}
	err := fmt.Errorf("this node's disk does not answer: a write to %s has not returned for more than %v: check the volume and the system's log; the node continues when the disk answers", path, stallTicks*tick)
	if w.err.Swap(&err) == nil {
		w.log.Warn("the disk does not answer", "err", err)
	}
}
