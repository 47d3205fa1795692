package ledger

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"grapevine/block"
	"grapevine/genesis"
)

// txLists returns the lists between two heights, as a peer gets them from a ledger.
func (c *blockMaker) txLists(l *Ledger, from, to uint64) (lists []*TxList) {
	c.tb.Helper()
	for from <= to {
		encoded, err := l.TxLists(from, to, 2000)
		if len(encoded) == 0 || err != nil {
			c.tb.Fatalf("no list at height %d: %v", from, err)
		}
		for _, raw := range encoded {
			list, err := DecodeTxList(raw)
			if err != nil || list.Header.Height != from {
				c.tb.Fatalf("the list at height %d: %v", from, err)
			}
			lists = append(lists, list)
			from++
		}
	}
	return lists
}

// A ledger that begins at a recent snapshot gets the unexpired transactions from a pruned one, also across restarts. It then refuses them, and
// can pass them on.
func TestTxListsOfPrunedBlocks(t *testing.T) {
	smallSpans(t)
	onDiskAndInMemory(t, func(t *testing.T, dir string) {
		c := newAmendableChain(t, genesis.Limits{MaxLifetime: 20})
		for height := uint64(1); height <= 30; height++ {
			tx := c.sender.SignTx(c.genesis.ID(), block.TxFields{Nonce: height, Expiry: height + 20, Payload: make([]byte, 60<<10)})
			c.add(c.seal(c.tip, []*block.Tx{tx}))
		}
		pruned := c.open(dir)
		c.append(pruned, c.blocks...)
		cfg := Config{Genesis: c.genesis, Memory: NewMemory()}
		if dir != "" {
			cfg.Dir = t.TempDir()
		}
		l := c.joined(cfg, pruned, 28)
		if c.prune(pruned, Keep{Blocks: 1}, noLimit); pruned.Base() < 15 {
			t.Fatalf("the base is %d", pruned.Base())
		}
		for _, part := range [][2]uint64{{20, 28}, {12, 19}, {11, 11}} {
			if first, last := l.MissingTxLists(); first != 11 || last != part[1] {
				t.Fatalf("the lists %d to %d are missing, want 11 to %d", first, last, part[1])
			}
			lists := c.txLists(pruned, part[0], part[1])
			added, err := l.AddTxLists(lists, func(list *TxList) {
				if has, err := l.HasTx(list.IDs[0]); !has || l.KnowsUnexpired() {
					t.Errorf("height %d is not indexed before it counts: %v", list.Header.Height, err)
				}
			})
			if err = errors.Join(err, l.Close()); added != len(lists) || err != nil {
				t.Fatalf("added %d of %d lists: %v", added, len(lists), err)
			}
			if cfg.Dir != "" {
				if _, err := Verify(cfg.Dir, c.genesis, nil); err != nil {
					t.Error(err)
				}
			}
			if l, err = Open(cfg); err != nil {
				t.Fatal(err)
			}
		}
		defer l.Close()
		for _, b := range c.blocks[10:] {
			if err := l.Check(c.seal(c.tip, b.Txs)); !l.KnowsUnexpired() || !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), "has been committed") {
				t.Errorf("the transaction of height %d in another block: %v", b.Height, err)
			}
		}
		if _, _, err := l.Tx(c.blocks[15].Txs[0].ID()); !isNotFound(err) {
			t.Errorf("a transaction whose ID alone is known: %v", err)
		}
		c.txLists(l, 11, 30)
	})
}

// Lists are deleted some time after their transactions have expired.
func TestExpiredTxListsAreDeleted(t *testing.T) {
	c := newChain(t, spanLimits)
	l := c.open("")
	for range 30 {
		for range 10 {
			c.append(l, c.next(1, 10))
		}
		c.prune(l, Keep{Blocks: 1}, noLimit)
	}
	c.txLists(l, 300-10-listSlack+1, 300)
	if lists, err := l.TxLists(20, 20, 1); len(lists) > 0 || err != nil {
		t.Errorf("the ledger has %d expired lists: %v", len(lists), err)
	}
}

// A damaged file of lists is named, and not sent to peers.
func TestDamagedTxLists(t *testing.T) {
	d, f := listDirectory(filepath.Join(t.TempDir(), listsName)), listFile{1, 2}
	if err := d.write(f, []byte("lists")); err != nil {
		t.Fatal(err)
	}
	raw, _ := os.ReadFile(d.path(f))
	raw[0]++
	if err := os.WriteFile(d.path(f), raw, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := d.read(f); !errors.Is(err, ErrCorrupt) || !strings.Contains(err.Error(), d.path(f)) {
		t.Errorf("the error is %v", err)
	}
}

// Blocks are committed while Prune writes lists, before it has freed anything. So the lists leave the space that a commit needs.
func TestTxListsLeaveSpaceForCommits(t *testing.T) {
	smallSpans(t)
	dir := t.TempDir()
	c := newAmendableChain(t, genesis.Limits{MaxLifetime: 20})
	for height := uint64(1); height <= 30; height++ {
		tx := c.sender.SignTx(c.genesis.ID(), block.TxFields{Nonce: height, Expiry: height + 20, Payload: make([]byte, 60<<10)})
		c.add(c.seal(c.tip, []*block.Tx{tx}))
	}
	l := c.open(dir)
	c.append(l, c.blocks...)
	s := badgerOf(l)
	s.freeSpace = func(string) (uint64, error) {
		lists, err := (&directory{dir: filepath.Join(dir, listsName)}).bytes()
		return s.commitSpace + 1000 - uint64(lists), err
	}
	c.prune(l, Keep{Blocks: 1}, noLimit)
	if err := s.checkSpace(); err != nil || l.Base() < 15 {
		t.Errorf("the base is %d, and a commit during the pruning fails: %v", l.Base(), err)
	}
}
