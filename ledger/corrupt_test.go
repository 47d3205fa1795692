package ledger

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/dgraph-io/badger/v4"

	"grapevine/block"
	"grapevine/genesis"
	"grapevine/internal/files/dirglob"
	"grapevine/ledger/internal/badgerfiles"
)

// A byte of a table or of the value log is damaged after the ledger was closed cleanly. Verify
// reports it with the file or the height. An opened ledger returns correct data, or an error.
func TestLargeFlippedBytes(t *testing.T) {
	t.Parallel()
	seed := uint64(time.Now().UnixNano()) & 0xffffff
	t.Logf("seed %d", seed)
	rng := rand.New(rand.NewPCG(seed, 0))
	c := newChain(t, genesis.Limits{MaxBlockTxs: 200})
	intact := t.TempDir()
	for range 3 { // three value log files, three tables or what they were compacted to
		l := c.open(intact)
		for range 5 {
			c.append(l, c.next(100, 200))
		}
		if err := l.Close(); err != nil {
			t.Fatal(err)
		}
	}
	var paths []string
	for _, pattern := range []string{"*.sst", "*.vlog"} {
		found, err := dirglob.Match(intact, pattern)
		if err != nil {
			t.Fatal(err)
		}
		paths = append(paths, found...)
	}
	for _, path := range paths {
		info, err := os.Stat(path)
		if err != nil {
			t.Fatal(err)
		}
		if info.Size() <= badgerfiles.LogHeaderSize {
			continue
		}
		offsets := []int64{badgerfiles.LogHeaderSize, info.Size() - 1, info.Size() - 5}
		for range 7 {
			offsets = append(offsets, badgerfiles.LogHeaderSize+rng.Int64N(info.Size()-badgerfiles.LogHeaderSize))
		}
		for _, at := range offsets {
			name := filepath.Base(path)
			t.Run(fmt.Sprintf("%s at %d", name, at), func(t *testing.T) {
				c.checkFlipped(t, intact, name, at)
			})
		}
	}
}

func (c *blockMaker) checkFlipped(t *testing.T, intact, name string, at int64) {
	t.Helper()
	dir := t.TempDir()
	copyDir(t, intact, dir)
	flipBit(t, filepath.Join(dir, name), at)
	_, err := Verify(dir, c.genesis, nil)
	if !errors.Is(err, ErrCorrupt) {
		t.Fatalf("Verify: %v, want ErrCorrupt", err)
	}
	checkReadable(t, err)
	var f *Fault
	if !strings.Contains(err.Error(), name) && !(errors.As(err, &f) && f.Height > 0) {
		t.Errorf("Verify names neither file nor height: %v", err)
	}
	l, err := Open(Config{Dir: dir, Genesis: c.genesis})
	if err != nil {
		if !errors.Is(err, ErrCorrupt) || !strings.Contains(err.Error(), "move the directory away") {
			t.Errorf("Open: %v", err)
		}
		return
	}
	defer l.Close()
	for _, want := range c.blocks {
		got, err := l.Block(want.Height)
		switch {
		case err == nil && string(got.Bytes()) != string(want.Bytes()):
			t.Errorf("height %d is another block", want.Height)
		case err != nil && !errors.Is(err, ErrCorrupt):
			t.Errorf("height %d: %v", want.Height, err)
		}
	}
}

// A read of a damaged old body during an append fails, and the append does not: an error that
// Badger logs for a read is not one of the write.
func TestDamagedBodyFailsNoAppend(t *testing.T) {
	c := newChain(t, genesis.Limits{MaxBlockTxs: 20})
	dir := t.TempDir()
	l := c.open(dir)
	c.append(l, c.next(5, 2000), c.next(5, 2000))
	l.Close()
	l = c.open(dir) // another value log file, so that the first is looked at no more
	c.append(l, c.next(5, 2000))
	l.Close()
	flipBit(t, filepath.Join(dir, "000001.vlog"), badgerfiles.LogHeaderSize+500)
	l = c.open(dir)
	defer l.Close()
	d := badgerOf(l)
	read := 0
	d.commitTxn = func(txn *badger.Txn) error {
		if _, err := l.Block(1); err != nil {
			read++
		}
		return txn.Commit()
	}
	c.append(l, c.next(5, 2000))
	if read != 1 {
		t.Errorf("the damaged body was read %d times in vain, want once", read)
	}
}

// A node's log has one line for each damaged block that was requested, with cause and remedy, and none of Badger's own lines
// about it.
func TestReadErrorsAreLoggedOnceWithTheRemedy(t *testing.T) {
	c := newChain(t, genesis.Limits{MaxBlockTxs: 20})
	dir := t.TempDir()
	l := c.open(dir)
	c.append(l, c.next(5, 2000), c.next(5, 2000))
	l.Close()
	l = c.open(dir) // another value log file, so that the first is looked at no more
	c.append(l, c.next(5, 2000))
	l.Close()
	for _, at := range []int64{500, 11_000} {
		flipBit(t, filepath.Join(dir, "000001.vlog"), badgerfiles.LogHeaderSize+at)
	}
	var log bytes.Buffer
	l, err := Open(Config{Dir: dir, Genesis: c.genesis, Logger: slog.New(slog.NewTextHandler(&log, nil))})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	for range 3 {
		for height := uint64(1); height <= 4; height++ {
			if _, err := l.Block(height); (err != nil) != (height != 3) {
				t.Fatalf("height %d: %v", height, err)
			}
		}
	}
	twice := []*block.Tx{c.blocks[2].Txs[0]} // an invalid block is no read error
	again := block.New(c.orderer.SignHeader(block.Draft(c.genesis.ID(), block.Limits{}, c.tip, c.tip.TimeNano+1, c.orderer.Public(), twice)), twice)
	if err := l.Check(again); !errors.Is(err, ErrInvalid) {
		t.Errorf("a transaction that is in the chain: %v", err)
	}
	lines := strings.Split(strings.TrimSpace(log.String()), "\n")
	if len(lines) != 2 {
		t.Fatalf("the log says %q, want a line for each damaged block", lines)
	}
	for i, line := range lines {
		if !strings.Contains(line, "level=ERROR") || !strings.Contains(line, fmt.Sprintf("height %d", i+1)) || !strings.Contains(line, "move the directory away") || !strings.Contains(line, "checksum mismatch") {
			t.Errorf("the log says %q of block %d", line, i+1)
		}
	}
}
