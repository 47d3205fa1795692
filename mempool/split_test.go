package mempool

import (
	"fmt"
	"os"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/internal/test/testkit"
)

// A start with a large segment crashes at each of its steps. Transactions of one request have the same time, and keep their order.
func TestLargeSplitSurvivesACrashAtEachStep(t *testing.T) {
	original := Config{Journal: t.TempDir()}
	p := quickly(t, original)
	txs := run('a', 24)
	for i := 0; i < len(txs); i += 3 {
		mustSubmit(t, p, t0.Add(time.Duration(i)), txs[i:i+3]...)
	}
	testkit.NoError(t, p.Close())

	const segmentBytes = 4 * (recordOverhead + block.TxOverhead)
	for fail, steps := 1, 1; fail <= steps; fail++ {
		for mode := range 4 {
			d := newDisk(t.TempDir())
			testkit.NoError(t, os.CopyFS(d.dir, os.DirFS(original.Journal)))
			cfg := Config{Journal: d.dir, SegmentBytes: segmentBytes, DiskRoom: func() int64 { return 0 }}
			d.sync()
			d.fail, d.done, d.dead = fail, mode&1 > 0, mode&2 > 0
			if p, err := open(cfg, d.durable); err == nil {
				p.Close()
			}
			steps = max(steps, len(d.steps))
			d.crash(t)

			where := fmt.Sprintf("step %d of %q, mode %d", fail, d.steps, mode)
			p := quickly(t, cfg)
			if got := names(p.Local()); got != names(txs) {
				t.Fatalf("%s: the pool has %s", where, got)
			}
			for _, s := range p.journal.segments {
				if s.size > 2*segmentBytes {
					t.Fatalf("%s: segment %d has %d bytes", where, s.number, s.size)
				}
			}
		}
	}
}

// A backup of an earlier release would not notice that the file which it is copying has been truncated.
func TestLargeSegmentStaysWholeOnADiskWithRoom(t *testing.T) {
	cfg := Config{Journal: t.TempDir()}
	p := quickly(t, cfg)
	submitBacklog(t, p, 1)
	path := p.journal.path(p.journal.lastNumber)
	testkit.NoError(t, p.Close())
	before := size(path)

	cfg.SegmentBytes = smallSegment
	quickly(t, cfg)
	if after := size(path); after != before {
		t.Errorf("the segment had %d bytes, and has %d", before, after)
	}
}
