package ledger

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/y"

	"grapevine/block"
	"grapevine/genesis"
	"grapevine/internal/files/dirglob"
	"grapevine/ledger/internal/badgerfiles"
)

var errDisk = errors.New("the disk is gone")

// The durable steps of a commit, each of which fails in a test. After the failure the ledger cannot
// know whether the commit is on the disk. The field written has the actual result.
var failures = []struct {
	name    string
	written bool
	inject  func(d *badgerStore)
}{
	{"badger, not written", false, func(d *badgerStore) {
		d.commitTxn = func(*badger.Txn) error { return errDisk }
	}},
	{"badger, but written after all", true, func(d *badgerStore) {
		d.commitTxn = func(txn *badger.Txn) error { return errors.Join(txn.Commit(), errDisk) }
	}},
	{"value log not synced, which badger only logs", true, func(d *badgerStore) {
		d.commitTxn = func(txn *badger.Txn) error {
			d.log.Errorf("Error while curlf sync: %v\n", errDisk)
			return txn.Commit()
		}
	}},
	{"no space", false, func(d *badgerStore) {
		d.freeSpace = func(string) (uint64, error) { return minFree - 1, errDisk }
	}},
	{"directory not synced", true, func(d *badgerStore) {
		d.lastSynced = d.lastSynced.Add(-1)
		d.syncDir = func(string) error { return errDisk }
	}},
}

// After each failure the tip does not move, and retries are refused even when the disk works
// again. Opening the ledger again, after Close or a kill, finds it intact, and it accepts
// blocks.
func TestLargeCrashMatrix(t *testing.T) {
	for _, failure := range failures {
		for _, height := range []int{1, 3} {
			for _, killed := range []bool{false, true} {
				t.Run(fmt.Sprintf("%s, height %d, killed %v", failure.name, height, killed), func(t *testing.T) {
					t.Parallel()
					c := newChain(t, genesis.Limits{MaxBlockTxs: 10})
					for range height + 2 {
						c.next(3, 3000)
					}
					l := c.open(t.TempDir())
					c.append(l, c.blocks[:height-1]...)
					c.failAppend(l, failure.inject, height)
					dir := c.closeOrKill(l, killed)
					reached := height - 1
					if failure.written {
						reached = height
					}
					l = c.open(dir)
					c.check(l, reached)
					c.append(l, c.blocks[height-1:]...) // the failed one again, and the rest
					c.check(l, height+2)
					if err := l.Close(); err != nil {
						t.Fatal(err)
					}
					c.verify(dir, height+2)
				})
			}
		}
	}
}

// failAppend checks that appending the block at a height fails, and that later appends fail too.
func (c *blockMaker) failAppend(l *Ledger, inject func(*badgerStore), height int) {
	c.tb.Helper()
	d := badgerOf(l)
	commitTxn, syncDir, freeSpace := d.commitTxn, d.syncDir, d.freeSpace
	inject(d)
	refused := func(what string) {
		c.tb.Helper()
		for _, b := range c.blocks[height-1:] {
			err := l.Append(b)
			if !errors.Is(err, ErrFailed) || !strings.Contains(err.Error(), errDisk.Error()) {
				c.tb.Fatalf("%s, height %d: error is %v, want ErrFailed and the reason", what, b.Height, err)
			}
		}
		c.check(l, height-1)
	}
	refused("failing")
	d.commitTxn, d.syncDir, d.freeSpace = commitTxn, syncDir, freeSpace
	refused("healed, but not opened again")
}

// closeOrKill closes the ledger, and returns the directory to open next. If the process is to
// be killed, that is a copy of the files from before the close.
func (c *blockMaker) closeOrKill(l *Ledger, killed bool) string {
	c.tb.Helper()
	dir := l.db.name
	if killed {
		dir = c.snapshot(l)
	}
	if err := l.Close(); err != nil {
		c.tb.Fatal(err)
	}
	return dir
}

// copyDir copies the files of a directory, holes as holes.
func copyDir(tb testing.TB, from, to string) {
	tb.Helper()
	entries, err := os.ReadDir(from)
	if err != nil {
		tb.Fatal(err)
	}
	for _, e := range entries {
		source, target := filepath.Join(from, e.Name()), filepath.Join(to, e.Name())
		if e.IsDir() {
			if err := os.Mkdir(target, 0o700); err != nil {
				tb.Fatal(err)
			}
			copyDir(tb, source, target)
			continue
		}
		if err := copyFile(source, target); err != nil {
			tb.Fatal(err)
		}
	}
}

func copyFile(from, to string) error {
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	defer in.Close()
	out, err := os.Create(to)
	if err != nil {
		return err
	}
	buf, zero := make([]byte, 64<<10), make([]byte, 64<<10)
	for at := int64(0); err == nil; {
		var n int
		at = skipHole(in, at)
		n, err = in.ReadAt(buf, at)
		if !bytes.Equal(buf[:n], zero[:n]) {
			if _, werr := out.WriteAt(buf[:n], at); werr != nil {
				return errors.Join(werr, out.Close())
			}
		}
		at += int64(n)
	}
	if !errors.Is(err, io.EOF) {
		return errors.Join(err, out.Close())
	}
	size, err := in.Seek(0, io.SeekEnd)
	return errors.Join(err, out.Truncate(size), out.Close())
}

// skipHole returns the first offset from a given one that may have data. Badger's logs are mostly holes.
func skipHole(f *os.File, from int64) int64 {
	if runtime.GOOS != "linux" {
		return from
	}
	const seekData = 3 // SEEK_DATA
	at, err := f.Seek(from, seekData)
	if errors.Is(err, syscall.ENXIO) { // there is no more data
		at, err = f.Seek(0, io.SeekEnd)
	}
	if err != nil {
		return from
	}
	return at
}

// The commit that creates a ledger fails at each step.
func TestLargeCrashAtCreation(t *testing.T) {
	t.Parallel()
	for _, failure := range failures {
		for _, killed := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, killed %v", failure.name, killed), func(t *testing.T) {
				c := newChain(t, genesis.Limits{MaxBlockTxs: 10})
				l, err := open(Config{Dir: t.TempDir(), Genesis: c.genesis}, openDirectory)
				if err != nil {
					t.Fatal(err)
				}
				failure.inject(badgerOf(l))
				if err := l.load(); err == nil || !strings.Contains(err.Error(), errDisk.Error()) || !strings.Contains(err.Error(), l.db.name) {
					t.Errorf("error is %v, want the reason and the directory", err)
				}
				dir := c.closeOrKill(l, killed)
				l = c.open(dir)
				c.append(l, c.next(1, 10))
				c.check(l, 1)
				l.Close()
				c.verify(dir, 1)
			})
		}
	}
}

// A write-ahead log ends anywhere in the last transaction, as after a power loss. The last block
// is lost, all earlier ones remain, and Verify reports that.
func TestLargeTornWriteAheadLog(t *testing.T) {
	t.Parallel()
	c := newChain(t, genesis.Limits{MaxBlockTxs: 10})
	l := c.open(t.TempDir())
	c.append(l, c.next(2, 2000), c.next(2, 2000))
	before := c.snapshot(l)
	c.append(l, c.next(3, 2000))
	killed := c.closeOrKill(l, true)
	start, end := scanOnlyLog(t, before, "*.mem"), scanOnlyLog(t, killed, "*.mem")
	if start.Txns != 3 || end.Txns != 4 || end.TailSize != 0 { // one created the ledger
		t.Fatalf("the logs have %d and %d transactions, and %d bytes over", start.Txns, end.Txns, end.TailSize)
	}
	for _, cut := range []int64{start.ValidEnd, start.ValidEnd + 1, (start.ValidEnd + end.ValidEnd) / 2, end.ValidEnd - 1} {
		for _, lost := range []int64{20, end.ValidEnd} { // some bytes, or all from there on
			dir := t.TempDir()
			copyDir(t, killed, dir)
			overwrite(t, onlyFile(t, dir, "*.mem"), cut, make([]byte, min(lost, end.ValidEnd-cut)))
			r := c.verify(dir, 2)
			if r.Recovery.Closed() || r.Recovery.Transactions != 3 || (r.Recovery.Dropped == 0) != (cut == start.ValidEnd && lost > 20) {
				t.Errorf("cut at %d, %d lost: recovery is %+v", cut, lost, r.Recovery)
			}
			l := c.open(dir)
			c.check(l, 2)
			c.append(l, c.blocks[2])
			c.check(l, 3)
			l.Close()
			c.verify(dir, 3)
		}
	}
}

// A transaction's payload may look like a part of Badger's log, or contain an old block's header. A torn write with such a
// payload is still recognised as torn, and not as damage.
func TestPayloadsThatLookLikeLogEntries(t *testing.T) {
	t.Parallel()
	logged := func(key, value []byte) []byte {
		const metaTxn = 1 << 6
		e := append([]byte{metaTxn, 0}, byte(len(key)))
		e = append(binary.AppendUvarint(e, uint64(len(value))), 0)
		e = append(append(e, key...), value...)
		return binary.BigEndian.AppendUint32(e, crc32.Checksum(e, crc32.MakeTable(crc32.Castagnoli)))
	}
	c := newChain(t, genesis.Limits{MaxBlockTxs: 10})
	l := c.open(t.TempDir())
	c.append(l, c.next(2, 100), c.next(2, 100))
	old := c.blocks[0].SignedHeader
	payload := logged(y.KeyWithTs([]byte(keyTip), math.MaxUint64), nil)
	payload = append(payload, logged(y.KeyWithTs(headerKey(9), math.MaxUint64), old.Bytes())...)
	c.append(l, c.seal(c.tip, []*block.Tx{c.sender.SignTx(c.genesis.ID(), block.TxFields{Nonce: 99, Expiry: 10, Payload: payload})}))
	dir := c.closeOrKill(l, true)
	path := onlyFile(t, dir, "*.mem")
	overwrite(t, path, scanOnlyLog(t, dir, "*.mem").ValidEnd-12, make([]byte, 12)) // the last commit's end
	c.verify(dir, 2)
	c.check(c.open(dir), 2)
}

// snapshot copies the directory of an open ledger, as a kill would leave it.
func (c *blockMaker) snapshot(l *Ledger) string {
	c.tb.Helper()
	dir := c.tb.TempDir()
	copyDir(c.tb, l.db.name, dir)
	return dir
}

// A disk that is nearly full stops the ledger before a write to a mapped file would
// kill the process.
func TestFullDisk(t *testing.T) {
	c := newChain(t, genesis.Limits{})
	l := c.open(t.TempDir())
	if free, err := freeSpace(l.db.name); err != nil || free < commitSpace(c.genesis.BlockLimits()) {
		t.Errorf("the disk of the tests has %d bytes free, %v", free, err)
	}
	badgerOf(l).freeSpace = func(string) (uint64, error) { return minFree - 1, nil }
	err := l.Append(c.next(1, 10))
	if !errors.Is(err, ErrFailed) || !strings.Contains(err.Error(), "63 MiB are free below "+l.db.name) {
		t.Errorf("error is %v", err)
	}
}

// A kill while a file is being created leaves an empty log, with which Badger alone would never open the directory again,
// or an unlisted table that is incomplete or has only zeros.
func TestIncompleteFiles(t *testing.T) {
	for _, file := range []struct {
		name string
		has  []byte
	}{{"00009.mem", nil}, {"000009.vlog", nil}, {"000009.sst", []byte("half")}, {"000009.sst", make([]byte, 1000)}} {
		dir := t.TempDir()
		c := newChain(t, genesis.Limits{MaxBlockTxs: 10})
		l := c.open(dir)
		c.append(l, c.next(1, 10))
		l.Close()
		if err := os.WriteFile(filepath.Join(dir, file.name), file.has, 0o600); err != nil {
			t.Fatal(err)
		}
		l = c.open(dir)
		c.append(l, c.next(1, 2000))
		c.check(l, 2)
		l.Close()
		c.verify(dir, 2)
	}
}

// A value log that has lost an entry of the write-ahead log, or is damaged after a clean close,
// is refused each time, and is not truncated.
func TestLargeDamagedValueLogIsNotChanged(t *testing.T) {
	t.Parallel()
	for _, killed := range []bool{false, true} {
		t.Run(fmt.Sprintf("killed %v", killed), func(t *testing.T) {
			c := newChain(t, genesis.Limits{MaxBlockTxs: 10})
			l := c.open(t.TempDir())
			c.append(l, c.next(2, 2000), c.next(2, 2000), c.next(2, 2000))
			dir := c.closeOrKill(l, killed)
			path := onlyFile(t, dir, "*.vlog")
			flipBit(t, path, 5000) // in the second block's body
			was, err := os.Stat(path)
			if err != nil {
				t.Fatal(err)
			}
			for range 2 {
				for name, open := range map[string]func() error{
					"Open":   func() error { _, err := Open(Config{Dir: dir, Genesis: c.genesis}); return err },
					"Verify": func() error { _, err := Verify(dir, c.genesis, nil); return err },
				} {
					err := open()
					if !errors.Is(err, ErrCorrupt) || !strings.Contains(err.Error(), filepath.Base(path)) || !strings.Contains(err.Error(), "body at height 2") {
						t.Errorf("%s: %v", name, err)
					}
				}
			}
			if is, err := os.Stat(path); err != nil || is.Size() != was.Size() {
				t.Errorf("the file had %d bytes and has %d: %v", was.Size(), is.Size(), err)
			}
		})
	}
}

// A process that is killed while it opens or closes a ledger leaves a value log of the size that Badger gives it at
// creation, and no write-ahead log, or an empty one: the last run wrote nothing, or everything is in a table. A torn write
// is dropped; a damaged byte is not taken for a torn write.
func TestLargeKilledWhileOpeningOrClosing(t *testing.T) {
	t.Parallel()
	torn := func(t *testing.T, path string, version uint64) {
		key := y.KeyWithTs(bodyKey(3, 0), version)
		head := []byte{0, 0}
		for _, n := range []int{len(key), 5000, 0} {
			head = binary.AppendUvarint(head, uint64(n))
		}
		overwrite(t, path, scanOnlyLog(t, filepath.Dir(path), "*.vlog").ValidEnd, append(append(head, key...), 1, 2, 3))
	}
	for _, test := range []struct {
		name   string
		damage func(t *testing.T, path string)
		want   string // of the error
	}{
		{"whole", func(*testing.T, string) {}, ""},
		{"in a commit", func(t *testing.T, path string) { torn(t, path, 1000) }, ""},
		{"and a byte went bad", func(t *testing.T, path string) { flipBit(t, path, 5000) }, "body at height 2"},
	} {
		for _, log := range []string{"no", "an empty"} {
			t.Run(test.name+", "+log+" log", func(t *testing.T) {
				c := newChain(t, genesis.Limits{MaxBlockTxs: 10})
				l := c.open(t.TempDir())
				c.append(l, c.next(2, 2000), c.next(2, 2000))
				l.Close()
				path := onlyFile(t, l.db.name, "*.vlog")
				if err := os.Truncate(path, 2*valueLogFileSize); err != nil {
					t.Fatal(err)
				}
				if log != "no" {
					if err := os.WriteFile(filepath.Join(l.db.name, "00009.mem"), nil, 0o600); err != nil {
						t.Fatal(err)
					}
				}
				test.damage(t, path)
				if test.want != "" {
					if _, err := Open(Config{Dir: l.db.name, Genesis: c.genesis}); !errors.Is(err, ErrCorrupt) || !strings.Contains(err.Error(), test.want) {
						t.Errorf("error is %v", err)
					}
					return
				}
				c.verify(l.db.name, 2)
				l = c.open(l.db.name)
				c.check(l, 2)
				c.append(l, c.next(2, 2000))
				l.Close()
				c.verify(l.db.name, 3)
			})
		}
	}
}

// onlyFile returns the only file that matches a pattern.
func onlyFile(tb testing.TB, dir, pattern string) string {
	tb.Helper()
	paths, err := dirglob.Match(dir, pattern)
	if err != nil || len(paths) != 1 {
		tb.Fatalf("%s in %s: %v, %v; want one", pattern, dir, paths, err)
	}
	return paths[0]
}

func scanOnlyLog(tb testing.TB, dir, pattern string) badgerfiles.Log {
	tb.Helper()
	s, err := badgerfiles.ScanLog(onlyFile(tb, dir, pattern))
	if err != nil {
		tb.Fatal(err)
	}
	return s
}

func overwrite(tb testing.TB, path string, at int64, with []byte) {
	tb.Helper()
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		tb.Fatal(err)
	}
	if _, err := f.WriteAt(with, at); err != nil {
		tb.Fatal(err)
	}
	if err := f.Close(); err != nil {
		tb.Fatal(err)
	}
}

func flipBit(tb testing.TB, path string, at int64) {
	tb.Helper()
	raw, err := os.ReadFile(path)
	if err != nil {
		tb.Fatal(err)
	}
	overwrite(tb, path, at, []byte{raw[at] ^ 0x40})
}
