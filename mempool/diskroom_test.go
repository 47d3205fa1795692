package mempool

import (
	"bytes"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/internal/test/testkit"
)

// volume is a disk with a journal, and with a ledger that only counts its bytes.
type volume struct {
	dir          string
	size, ledger int64
	peak         int64 // the most that was in use after a step of the journal
}

func (v *volume) used() int64 {
	used := v.ledger
	for _, e := range testkit.Must(os.ReadDir(v.dir)) {
		used += size(filepath.Join(v.dir, e.Name()))
	}
	return used
}

func (v *volume) room() int64 { return v.size - v.used() }

// step skips the syncs, and measures the disk.
func (v *volume) step(step string, do func() error) (err error) {
	if !strings.HasPrefix(step, "sync") {
		err = do()
	}
	v.peak = max(v.peak, v.used())
	return err
}

func (v *volume) open(t *testing.T, segmentBytes int) *Pool {
	p := testkit.Must(open(Config{Journal: v.dir, SegmentBytes: segmentBytes, DiskRoom: v.room}, v.step))
	t.Cleanup(func() { p.Close() })
	return p
}

const backlogPayload, smallSegment = 1000, 10_000

// submitBacklog submits 200 transactions, each at its own time. Their senders take turns after so many.
func submitBacklog(t *testing.T, p *Pool, perSender int) (txs []*block.Tx) {
	for i := range 200 {
		txs = append(txs, newTx(byte(i/perSender), uint64(i), 1000, backlogPayload))
		mustSubmit(t, p, t0.Add(time.Duration(i)), txs[i])
	}
	return txs
}

func TestOnlyWhatFitsTheJournalAndTheLedgerIsAcknowledged(t *testing.T) {
	var log bytes.Buffer
	v := &volume{dir: t.TempDir(), size: 100_000}
	p := mustOpen(t, Config{Journal: v.dir, DiskRoom: v.room, Logger: slog.New(slog.NewTextHandler(&log, nil))})
	gossiped := newTx('g', 0, 100, 5*backlogPayload)
	p.Offer(t0, []*block.Tx{gossiped})

	var txs []*block.Tx
	for i := range uint64(100) {
		txs = append(txs, newTx('a', i, 100, backlogPayload))
	}
	txs = append(txs, newTx('a', 100, 100, 0), gossiped) // the small one must not overtake the others
	verdicts := testkit.Must(p.Submit(t0, txs[:20]))
	verdicts = append(verdicts, testkit.Must(p.Submit(t0, txs[20:]))...)

	accepted := slices.IndexFunc(verdicts, func(v Verdict) bool { return v.Status != Accepted })
	if spare := v.room() - int64(p.LocalBytes().Pending); spare < 0 || spare > 3*backlogPayload {
		t.Errorf("with %d accepted transactions in the ledger too, %d bytes would be free", accepted, spare)
	}
	for _, verdict := range verdicts[accepted:] {
		if !errors.Is(verdict.Err, ErrBusy) || !strings.Contains(verdict.Err.Error(), "disk") {
			t.Fatalf("the verdict is %v, want busy because of the disk", verdict)
		}
	}
	if err := p.Admits(txs[accepted:])[0]; !errors.Is(err, ErrBusy) {
		t.Errorf("Admits says %v", err)
	}
	if n := strings.Count(log.String(), "the disk is nearly full"); n != 1 {
		t.Errorf("the log has %d warnings, want 1", n)
	}

	wantAll(t, testkit.Must(p.Submit(t0, txs[:accepted])), Duplicate)
	v.size *= 10
	wantAll(t, testkit.Must(p.Submit(t0, txs[accepted:101])), Accepted)
}

func TestUnwrittenBatchesTakeRoom(t *testing.T) {
	v := &volume{dir: t.TempDir(), size: 3 * backlogPayload}
	p := v.open(t, smallSegment)

	first := make([]Verdict, 1)
	p.reserve(t0, []*block.Tx{newTx('a', 0, 100, backlogPayload)}, first, false)
	if err := p.Admits([]*block.Tx{newTx('b', 0, 100, backlogPayload)})[0]; first[0].Status != Accepted || !errors.Is(err, ErrBusy) {
		t.Errorf("the disk has room for one: the first is %v, and the second has the error %v", first[0], err)
	}
}

func TestRestartsNeedNoSpaceForTheBacklog(t *testing.T) {
	v := &volume{dir: t.TempDir(), size: 1 << 30}
	p := v.open(t, smallSegment)
	txs := submitBacklog(t, p, 200)
	before := v.used()

	p.journal.fail(errDisk)
	testkit.NoError(t, errors.Join(p.restartJournal(), p.Close()))
	p = v.open(t, smallSegment)

	if names(p.Local()) != names(txs) {
		t.Errorf("the pool has %s", names(p.Local()))
	}
	if extra := v.peak - before; extra > 2*smallSegment {
		t.Errorf("a backlog of %d bytes has needed %d more", before, extra)
	}
}

// A start of 0.8.0 has put the whole backlog into one segment. Blocks take the senders' transactions in turn, and so empty no
// segment before the end.
func TestBacklogDrainsIntoTheSpaceOfItsJournal(t *testing.T) {
	v := &volume{dir: t.TempDir(), size: 1 << 30}
	p := v.open(t, 1<<30)
	submitBacklog(t, p, 10)
	testkit.NoError(t, p.Close())

	v.size = v.used() + 3*smallSegment
	p = v.open(t, smallSegment)
	for height := uint64(1); len(p.Local()) > 0; height++ {
		txs := p.Select(time.Time{}, height, 3, 1<<20, 1<<20)
		for _, tx := range txs {
			v.ledger += int64(tx.Size())
		}
		if v.room() < 0 {
			t.Fatalf("block %d does not fit, and %d transactions are pending", height, len(p.Local()))
		}
		p.Committed(t0, height, txs)
	}
}

func TestJournalRestartRestoresDeletedSegments(t *testing.T) {
	v := &volume{dir: t.TempDir(), size: 1 << 30}
	p := v.open(t, smallSegment)
	txs := submitBacklog(t, p, 200)

	testkit.NoError(t, os.Remove(p.journal.path(2)))
	p.journal.fail(errDisk)
	testkit.NoError(t, errors.Join(p.restartJournal(), p.Close()))

	if got := v.open(t, smallSegment).Local(); names(got) != names(txs) {
		t.Errorf("the pool has %d of %d transactions", len(got), len(txs))
	}
}

// The ledger is pruned, and so does not grow. The room is less than a segment.
func TestCommittedTransactionsReturnTheirRoom(t *testing.T) {
	v := &volume{dir: t.TempDir(), size: 10 * backlogPayload}
	p := v.open(t, 1<<20)

	for height := range uint64(100) {
		txs := []*block.Tx{newTx('a', height, 1000, backlogPayload)}
		mustSubmit(t, p, t0, txs...)
		p.Committed(t0, height+1, txs)
	}
}

func TestCompactionDoesNotCopyASegmentThatWasNotSplit(t *testing.T) {
	v := &volume{dir: t.TempDir(), size: 1 << 30}
	p := v.open(t, 1<<30)
	submitBacklog(t, p, 10)
	testkit.NoError(t, p.Close())

	hasFailed := false
	failFirstCopy := func(step string, do func() error) error {
		if step == "write" && !hasFailed {
			hasFailed = true
			return errDisk
		}
		return v.step(step, do)
	}
	v.size, v.peak = v.used(), 0
	p = testkit.Must(open(Config{Journal: v.dir, SegmentBytes: smallSegment, DiskRoom: v.room}, failFirstCopy))
	defer p.Close()

	for height := uint64(1); len(p.Local()) > 0; height++ {
		p.Committed(t0, height, p.Select(time.Time{}, height, 3, 1<<20, 1<<20))
	}
	if extra := v.peak - v.size; extra > 3*smallSegment {
		t.Errorf("compaction has taken %d bytes", extra)
	}
}
