package ledger

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/dgraph-io/badger/v4/skl"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/genesis"
)

// unsignedTxs makes n transactions of exactly that size with zero signatures, which the ledger
// does not verify.
func (c *blockMaker) unsignedTxs(n, size int) []*block.Tx {
	txs := make([]*block.Tx, n)
	for i := range txs {
		c.nonce++
		f := block.TxFields{Nonce: c.nonce, Expiry: c.tip.Height + 10, Payload: make([]byte, size-block.TxOverhead)}
		txs[i] = f.WithSignature(block.Signature{})
	}
	return txs
}

// The largest legal blocks of small and large networks: with the most transactions, and with the
// most bytes.
func TestLargeBlocksAtTheLimitsAreStored(t *testing.T) {
	for _, limits := range []genesis.Limits{
		{MaxTxBytes: block.TxOverhead + 1, MaxBodyBytes: block.TxOverhead + 1, MaxBlockTxs: 1},
		{MaxTxBytes: 1 << 20, MaxBodyBytes: 32 << 20, MaxBlockTxs: 10},
		{},
		{MaxBodyBytes: 32 << 20, MaxBlockTxs: 100_000},
	} {
		t.Run(fmt.Sprintf("%+v", limits), func(t *testing.T) {
			c := newChain(t, limits)
			l := c.genesis.BlockLimits()
			dir := t.TempDir()
			ledger := c.open(dir)
			many := min(l.MaxBlockTxs, l.MaxBodyBytes/block.TxOverhead)
			for _, txs := range [][]*block.Tx{
				c.unsignedTxs(many, min(l.MaxTxBytes, l.MaxBodyBytes/many)),
				c.unsignedTxs(min(l.MaxBodyBytes/l.MaxTxBytes, l.MaxBlockTxs), l.MaxTxBytes),
			} {
				b := c.seal(c.tip, txs)
				c.tip = b.Tip()
				if err := b.Check(c.genesis.ID(), l); err != nil {
					t.Fatal(err)
				}
				c.append(ledger, b)
				ledger = reopen(c, ledger, dir)
				if got, err := ledger.Block(b.Height); err != nil || string(got.Body()) != string(b.Body()) {
					t.Fatalf("height %d is not what was appended: %v", b.Height, err)
				}
			}
		})
	}
}

// The memtable is as small as Badger's arithmetic allows, to a MiB.
func TestMemTableSizeIsSmallest(t *testing.T) {
	for _, l := range []block.Limits{
		{MaxBlockTxs: 1, MaxBodyBytes: 1 << 10},
		{MaxBlockTxs: 10_000, MaxBodyBytes: 4 << 20},
		{MaxBlockTxs: 100_000, MaxBodyBytes: 32 << 20},
		{MaxBlockTxs: 1, MaxBodyBytes: 32 << 20},
	} {
		count, size := largestBatch(l)
		holds := func(memTable int64) bool {
			batch := 15 * memTable / 100
			return size < batch && count < batch/int64(skl.MaxNodeSize)
		}
		m := memTableSize(l)
		if !holds(m) || m > 1<<20 && holds(m-1<<20) {
			t.Errorf("%+v: memtable of %d MiB", l, m>>20)
		}
	}
}

// An error of the operating system is not reported as damage, whether Badger wraps it or returns its text.
func TestSystemErrorsAreNoDamage(t *testing.T) {
	for _, e := range []syscall.Errno{syscall.EACCES, syscall.EROFS, syscall.EMFILE, syscall.ENOSPC, syscall.EIO} {
		for _, err := range []error{&fs.PathError{Op: "open", Path: "x", Err: e}, errors.New("Badger says: " + e.Error())} {
			got := openError("home/ledger", err)
			if errors.Is(got, ErrCorrupt) || !strings.Contains(got.Error(), "no damage") || !strings.Contains(got.Error(), e.Error()) {
				t.Errorf("%v: %v", e, got)
			}
		}
	}
	if got := openError("home/ledger", errors.New("checksum mismatch")); !errors.Is(got, ErrCorrupt) {
		t.Errorf("damage is %v", got)
	}
}

// A block may raise the limits. The next one has ten thousand transactions, whether the process was killed in between or not,
// and it is there when the ledger is opened again.
func TestLargeRaisedLimits(t *testing.T) {
	for _, killed := range []bool{false, true} {
		t.Run(fmt.Sprintf("killed %v", killed), func(t *testing.T) {
			c := newAmendableChain(t, genesis.Limits{MaxBlockTxs: 5})
			open := func(dir string) *Ledger {
				l, err := Open(Config{Dir: dir, Genesis: c.genesis})
				if err != nil {
					t.Fatal(err)
				}
				return l
			}
			l := open(t.TempDir())
			c.append(l, c.next(5, 10))
			large := c.unsignedTxs(10_000, block.TxOverhead+1)
			if err := l.Append(c.seal(c.tip, large)); !errors.Is(err, ErrInvalid) {
				t.Errorf("before the limit is raised: %v", err)
			}
			c.append(l, c.change(chain.Step{Action: chain.SetMaxBlockTxs, Value: 50_000}))
			if killed {
				l = open(c.closeOrKill(l, true))
			}
			c.append(l, c.add(c.seal(c.tip, large)))
			dir := c.closeOrKill(l, killed)
			if r, err := Verify(dir, c.genesis, nil); err != nil && !strings.Contains(err.Error(), "signature") || r.Blocks < 2 {
				t.Errorf("verified %d blocks: %v", r.Blocks, err)
			}
			l = open(dir)
			defer l.Close()
			c.check(l, 3)
		})
	}
}

// If the database cannot be reopened for raised limits, the block that has raised them is durable nevertheless. The ledger refuses
// all further reads and appends, and works again after the next start.
func TestNoRoomForRaisedLimits(t *testing.T) {
	c := newAmendableChain(t, genesis.Limits{MaxBlockTxs: 5})
	cfg := Config{Dir: t.TempDir(), Genesis: c.genesis}
	l, err := Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	b := c.change(chain.Step{Action: chain.SetMaxBlockTxs, Value: 50_000})
	left := 1 // looks at the disk that find room
	badgerOf(l).freeSpace = func(string) (uint64, error) {
		if left--; left < 0 {
			return 0, nil
		}
		return 1 << 40, nil
	}
	if err := l.Append(b); !errors.Is(err, ErrFailed) || !strings.Contains(err.Error(), "start the node again") {
		t.Errorf("error is %v", err)
	}
	if _, err := l.HasTx(b.Txs[0].ID()); !errors.Is(err, ErrClosed) {
		t.Errorf("a read afterwards: %v", err)
	}
	if err := l.Append(c.next(1, 10)); !errors.Is(err, ErrClosed) {
		t.Errorf("another block: %v", err)
	}
	if err := l.Close(); err != nil {
		t.Error(err)
	}
	if l, err = Open(cfg); err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if l.Tip() != b.Tip() {
		t.Errorf("the tip is %v, want %v", l.Tip(), b.Tip())
	}
	c.append(l, c.blocks[1])
}

// Badger truncates a write-ahead log when it has replayed it. If that start is killed, the next one cannot tell the memtable's size from the file's.
func TestLargeKillAfterAReplayLeavesALedgerThatOpens(t *testing.T) {
	c := newAmendableChain(t, genesis.Limits{MaxBlockTxs: 5})
	l := c.open(t.TempDir())
	c.append(l, c.change(chain.Step{Action: chain.SetMaxBlockTxs, Value: 10_000}))
	for range 2 {
		c.append(l, c.add(c.seal(c.tip, c.unsignedTxs(10_000, block.TxOverhead+1))))
	}

	dir := c.snapshot(l)
	wal := scanOnlyLog(t, dir, "*.mem")
	if err := os.Truncate(wal.Path, wal.ValidEnd); err != nil {
		t.Fatal(err)
	}

	if tip := c.open(dir).Tip(); tip != c.tip {
		t.Errorf("the tip is %v, want %v", tip, c.tip)
	}
}
