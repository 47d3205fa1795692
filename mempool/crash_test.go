package mempool

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/internal/files/dirglob"
	"grapevine/internal/test/testkit"
)

var errDisk = errors.New("input/output error")

// disk is a simulated disk between a journal and the file system, which lets one step fail.
type disk struct {
	dir    string
	mu     sync.Mutex // serializes steps: segments are deleted while others are written
	fail   int        // number of the step that fails, from 1; 0: none
	done   bool       // the failing step takes effect nevertheless
	dead   bool       // later steps have no effect, as after a crash
	synced map[string]int64
	lost   map[string]int64 // by file, the offset from which a failed sync has lost its bytes
	named  string           // the last file that was given its name
	before []byte           // what had that name before; nil: nothing
	undone string           // the file whose name was lost by a failed sync of the directory
	steps  []string
	syncs  int
}

func newDisk(dir string) *disk {
	return &disk{dir: dir, synced: make(map[string]int64), lost: make(map[string]int64)}
}

// quickly opens a pool whose syncs do nothing.
func quickly(t *testing.T, cfg Config) *Pool {
	t.Helper()
	p, err := open(cfg, newDisk(cfg.Journal).durable)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { p.Close() })
	return p
}

func (d *disk) durable(step string, do func() error) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.steps = append(d.steps, step)
	failing := d.fail > 0 && len(d.steps) == d.fail
	if d.fail > 0 && d.dead && len(d.steps) > d.fail || failing && !d.done {
		d.lose(step)
		return errDisk
	}
	if step == "name" {
		d.rename()
	}
	switch step {
	case "sync appended", "sync", "sync truncated":
		d.sync() // instead of a real one, which the test's files do not need
	case "sync directory":
		d.named, d.undone = "", ""
	default:
		if err := do(); err != nil {
			return err
		}
	}
	if step == "rewrite" {
		delete(d.lost, d.newest())
	}
	if failing {
		return errDisk
	}
	return nil
}

// rename records that the unfinished segment is about to get its name.
func (d *disk) rename() {
	for _, f := range d.files() {
		if final, isUnfinished := strings.CutSuffix(f, ".new"); isUnfinished {
			d.named = final
		}
	}
	d.before, _ = os.ReadFile(d.named)
	if from, isLost := d.lost[d.named]; isLost && d.before != nil {
		d.before = d.before[:from+(int64(len(d.before))-from)/3]
	}
	d.synced[d.named] = d.synced[d.named+".new"] // it is the same file
	delete(d.lost, d.named)
}

func (d *disk) files() []string {
	names, err := dirglob.Match(d.dir, "*")
	if err != nil {
		panic(err)
	}
	return names
}

func (d *disk) newest() string {
	newest := ""
	for _, f := range d.files() {
		if strings.HasSuffix(f, ".journal") {
			newest = f // names are sorted
		}
	}
	return newest
}

func size(path string) int64 {
	info, err := os.Stat(path)
	if err != nil {
		panic(err)
	}
	return info.Size()
}

// sync records the files' contents as durable.
func (d *disk) sync() {
	d.syncs++
	for _, f := range d.files() {
		d.synced[f] = size(f)
	}
}

// lose records that the writes since the last sync are lost, and that no later sync makes them durable.
func (d *disk) lose(step string) {
	if step == "sync directory" {
		d.undone = d.named
	}
	if step != "sync appended" && step != "sync" {
		return
	}
	for _, f := range d.files() {
		if _, already := d.lost[f]; !already && d.synced[f] < size(f) {
			d.lost[f] = d.synced[f]
		}
	}
}

// crash reduces the files to what is durable. Part of what a failed sync has lost remains: a torn write.
func (d *disk) crash(t *testing.T) {
	t.Helper()
	for f, from := range d.lost {
		if _, err := os.Stat(f); err != nil {
			continue // renamed or deleted
		}
		if err := os.Truncate(f, from+(size(f)-from)/3); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := os.Stat(d.undone); err == nil {
		if err := os.Rename(d.undone, d.undone+".new"); err != nil {
			t.Fatal(err)
		}
		if d.before != nil {
			testkit.NoError(t, os.WriteFile(d.undone, d.before, 0o600))
		}
	}
}

// story simulates a node with a journal, and records the transactions that the node has acknowledged.
type story struct {
	cfg       Config
	submitted map[block.ID]bool
	acked     map[block.ID]*block.Tx
	committed map[block.ID]bool
}

func newStory(dir string) *story {
	s := &story{submitted: make(map[block.ID]bool), acked: make(map[block.ID]*block.Tx), committed: make(map[block.ID]bool)}
	s.cfg = Config{Journal: dir, SegmentBytes: headSize + 1, Committed: func(id block.ID) (bool, error) { return s.committed[id], nil }}
	return s
}

func (s *story) submit(p *Pool, txs ...*block.Tx) error {
	for _, tx := range txs {
		s.submitted[tx.ID()] = true
	}
	verdicts, err := p.Submit(t0, txs)
	for i, v := range verdicts {
		if v.Status == Accepted || v.Status == Duplicate {
			s.acked[txs[i].ID()] = txs[i]
		}
	}
	return err
}

func (s *story) commit(p *Pool, height uint64, txs ...*block.Tx) {
	for _, tx := range txs { // the ledger commits first
		s.committed[tx.ID()] = true
	}
	s.cfg.Height = height
	p.Committed(t0, height, txs)
}

// live runs the whole simulation, or until opening the journal fails. Each batch has a segment of its own, and one segment is
// deleted.
func (s *story) live(d *disk) {
	p, err := open(s.cfg, d.durable)
	if err != nil {
		return
	}
	defer p.Close()
	a, b, c := run('a', 4), run('b', 2), run('c', 3)
	p.Offer(t0, b[:1])
	s.submit(p, a[0], a[1])
	s.submit(p, b[0], b[1]) // the first of them was received by gossip before
	s.commit(p, 1, a[0])
	s.submit(p, a[2], a[1]) // the second is a duplicate
	s.commit(p, 2, a[1])    // the first segment is no longer needed
	s.submit(p, c...)
	s.submit(p, a[3])
}

// check opens the journal again and compares.
func (s *story) check(t *testing.T) {
	t.Helper()
	p := quickly(t, s.cfg)
	for id, tx := range s.acked {
		if _, local, ok := p.Arrived(id); !s.committed[id] && (!ok || !local) {
			t.Errorf("%s was acknowledged and is gone", names([]*block.Tx{tx}))
		}
	}
	for _, tx := range p.Select(time.Time{}, s.cfg.Height+1, 100, 1<<20, 1<<20) {
		if !s.submitted[tx.ID()] || s.committed[tx.ID()] {
			t.Errorf("%s is available", names([]*block.Tx{tx}))
		}
	}
	s.cfg.SegmentBytes++ // so that the next transaction fits into the segment that Open has made
	if err := s.submit(p, newTx('z', uint64(s.cfg.SegmentBytes), 100, 0)); err != nil {
		t.Errorf("the reopened journal accepts nothing: %v", err)
	}
	if err := p.Close(); err != nil {
		t.Error(err)
	}
}

// Each durable step of a node's life fails, with or without effect, and the process crashes or continues. All that
// it acknowledged is there after the next start.
func TestLargeCrashMatrix(t *testing.T) {
	d := newDisk(t.TempDir())
	s := newStory(d.dir)
	s.live(d)
	s.check(t)
	if len(s.acked) != 10 {
		t.Fatalf("without a crash %d transactions are acknowledged, want all 9 and one more", len(s.acked))
	}
	t.Logf("%d steps: %q", len(d.steps), d.steps)
	for _, want := range []string{"write", "sync", "name", "sync directory", "append", "sync appended", "delete segment"} {
		if !strings.Contains(fmt.Sprintf("%q", d.steps), fmt.Sprintf("%q", want)) {
			t.Errorf("the scenario has no step %q", want)
		}
	}
	for fail := 1; fail <= len(d.steps); fail++ {
		for mode := range 4 {
			name := fmt.Sprintf("%02d %s, done=%v, dead=%v", fail, d.steps[fail-1], mode&1 > 0, mode&2 > 0)
			t.Run(name, func(t *testing.T) {
				d := newDisk(t.TempDir())
				d.fail, d.done, d.dead = fail, mode&1 > 0, mode&2 > 0
				s := newStory(d.dir)
				s.live(d)
				d.crash(t)
				s.crashAgain(t)
				s.check(t)
				s.check(t)
			})
		}
	}
}

// crashAgain opens the journal, and crashes at each step of that.
func (s *story) crashAgain(t *testing.T) {
	t.Helper()
	for fail := 1; ; fail++ {
		d := newDisk(s.cfg.Journal)
		d.sync()
		d.fail, d.done, d.dead = fail, fail%2 == 0, true
		p, err := open(s.cfg, d.durable)
		if err == nil {
			p.Close()
		}
		d.crash(t)
		if len(d.steps) < fail {
			return
		}
	}
}

// After a failed sync nothing is acknowledged, even if all later syncs succeed.
func TestNothingIsAcknowledgedAfterAFailedSync(t *testing.T) {
	d := newDisk(t.TempDir())
	p, err := open(Config{Journal: d.dir}, d.durable)
	if err != nil {
		t.Fatal(err)
	}
	txs := run(1, 3)
	mustSubmit(t, p, t0, txs[0])
	p.Offer(t0, txs[1:2])
	d.fail = len(d.steps) + 2 // append, sync
	verdicts, err := p.Submit(t0, txs)
	if got := p.Failed(); !errors.Is(got, ErrJournal) || !errors.Is(got, errDisk) {
		t.Errorf("the pool says that its journal failed with %v", got)
	}
	if !errors.Is(err, ErrJournal) || !errors.Is(err, errDisk) {
		t.Fatalf("error is %v", err)
	}
	for _, part := range []string{"syncing ", ".journal", errDisk.Error(), "until a new segment can be written"} {
		if !strings.Contains(err.Error(), part) {
			t.Errorf("%q does not say %q", err, part)
		}
	}
	want1(t, verdicts[:1], Duplicate, nil) // it was acknowledged before
	want1(t, verdicts[1:2], Refused, errDisk)
	want1(t, verdicts[2:], Refused, errDisk)
	if !p.Has(txs[1].ID()) || p.Has(txs[2].ID()) {
		t.Error("want the gossiped transaction available, and the one that the journal lost not")
	}
	if _, local, _ := p.Arrived(txs[1].ID()); local {
		t.Error("a transaction is local, and was not acknowledged")
	}
	steps := len(d.steps)
	for range 3 {
		verdicts, err = p.Submit(t0, txs[1:])
		if !errors.Is(err, errDisk) || verdicts[0].Status != Refused || verdicts[1].Status != Refused {
			t.Fatalf("after a failed sync: %v, %v", verdicts, err)
		}
	}
	if len(d.steps) != steps {
		t.Errorf("the disk was touched after the failure: %q", d.steps[steps:])
	}
	wantAll(t, p.Offer(t0, txs[2:]), Accepted) // gossip needs no journal
	if p.table.bytes != 3*block.TxOverhead {
		t.Errorf("%d bytes are in use, want those of 3 transactions", p.table.bytes)
	}
}

func TestSubmitAfterCloseIsRefused(t *testing.T) {
	p := mustOpen(t, Config{Journal: t.TempDir()})
	if err := errors.Join(p.Close(), p.Close()); err != nil {
		t.Fatal(err)
	}
	if _, err := p.Submit(t0, run(1, 1)); !errors.Is(err, ErrJournal) {
		t.Fatalf("error is %v", err)
	}
}

// movable opens a pool whose journal's first segment has a single transaction, which the next Committed relocates.
func movable(t *testing.T) (d *disk, p *Pool, stays *block.Tx, height uint64) {
	t.Helper()
	d = newDisk(t.TempDir())
	const perSegment = 4
	p, err := open(Config{Journal: d.dir, SegmentBytes: headSize + perSegment*(recordOverhead+block.TxOverhead)}, d.durable)
	if err != nil {
		t.Fatal(err)
	}
	stays = newTx('z', 0, 100, 0)
	txs := append(run('a', 8*perSegment-1), stays)
	slices.Reverse(txs)
	for _, tx := range txs {
		mustSubmit(t, p, t0, tx)
	}
	for i := 1; i < len(txs); i++ {
		if i < perSegment || i%perSegment > 0 { // one of each segment stays pending, so that none is deleted as unused
			spent, _, _ := p.commit(t0, 1, txs[i:i+1])
			p.journal.release(spent)
		}
	}
	if s := p.journal.sparsest(); s != p.journal.segments[0] {
		t.Fatalf("segment %v is the sparsest, want the first", s)
	}
	return d, p, stays, 1
}

func TestRelocationFails(t *testing.T) {
	d, p, stays, height := movable(t)
	d.fail = len(d.steps) + 6 // new segment, append, sync
	p.Committed(t0, height, nil)
	if len(d.steps) != d.fail || d.steps[d.fail-1] != "sync appended" {
		t.Fatalf("the last steps are %q", d.steps[len(d.steps)-3:])
	}
	d.crash(t)
	if p = mustOpen(t, Config{Journal: d.dir}); !p.Has(stays.ID()) {
		t.Fatal("a transaction is lost with a segment that could not be moved")
	}
}

func TestCommittedDuringRelocation(t *testing.T) {
	d, p, stays, height := movable(t)
	before := p.journal.segments[0]
	p.journal.steps = func(step string, do func() error) error {
		if step == "sync appended" {
			spent, _, _ := p.commit(t0, height+1, []*block.Tx{stays})
			p.journal.release(spent)
		}
		return d.durable(step, do)
	}
	p.Committed(t0, height, nil)
	p.journal.steps = d.durable
	p.Committed(t0, height+2, nil)
	if slices.Contains(p.journal.segments, before) {
		t.Error("the moved segment is still there")
	}
	for _, s := range p.journal.segments {
		needed := int64(0)
		for _, o := range p.table.available {
			if o.segment == s {
				needed += recordOverhead + block.TxOverhead
			}
		}
		if s.live != needed {
			t.Errorf("segment %d keeps %d bytes, %d are needed", s.number, s.live, needed)
		}
	}
}
