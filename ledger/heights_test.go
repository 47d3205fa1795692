package ledger

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/genesis"
)

// Not every commit is a block, and not every chain begins at height 1, so Badger's versions are not heights. A damaged byte
// before acknowledged blocks is still reported as damage, and a torn write is not.
func TestLargeDamageWithCommitsThatAreNoBlocks(t *testing.T) {
	t.Parallel()
	for _, closed := range []bool{false, true} {
		t.Run(fmt.Sprintf("closed before %v", closed), func(t *testing.T) {
			c := newChain(t, genesis.Limits{MaxBlockTxs: 10})
			l := c.open(t.TempDir())
			c.append(l, c.next(1, 10), c.next(1, 10))
			for i := range 10 {
				if err := l.db.spans.commit([]write{{fmt.Appendf(nil, "other %d", i), []byte("no block")}}); err != nil {
					t.Fatal(err)
				}
			}
			if closed { // then a table has the blocks
				l = reopen(c, l, l.db.name)
			}
			at := scanOnlyLog(t, c.snapshot(l), "*.mem").ValidEnd
			c.append(l, c.next(1, 10), c.next(1, 10), c.next(1, 10), c.next(1, 10))
			dir := c.closeOrKill(l, true)
			flipBit(t, onlyFile(t, dir, "*.mem"), at+50) // in block 3
			if _, err := Open(Config{Dir: dir, Genesis: c.genesis}); !errors.Is(err, ErrCorrupt) || !strings.Contains(err.Error(), "complete transactions follow") {
				t.Errorf("error is %v, want a refusal: six blocks were acknowledged", err)
			}
		})
	}
}

// Damage and torn writes are also distinguished after a block has changed the orderer.
func TestDamageBelowBlocksOfANewOrderer(t *testing.T) {
	t.Parallel()
	c := newAmendableChain(t, genesis.Limits{MaxBlockTxs: 10})
	second := sig.NewKey([32]byte{7})
	cfg := Config{Dir: t.TempDir(), Genesis: c.genesis}
	l, err := Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	c.append(l, c.change(chain.Step{Action: chain.AddOrderer, Key: second.Public()}, chain.Step{Action: chain.RemoveOrderer, Key: c.orderer.Public()}))
	c.orderer = second
	c.append(l, c.next(1, 10))
	at := scanOnlyLog(t, c.snapshot(l), "*.mem").ValidEnd
	c.append(l, c.next(1, 10), c.next(1, 10))
	cfg.Dir = c.closeOrKill(l, true)
	flipBit(t, onlyFile(t, cfg.Dir, "*.mem"), at+50)
	if _, err := Open(cfg); !errors.Is(err, ErrCorrupt) {
		t.Errorf("error is %v, want a refusal: four blocks were acknowledged", err)
	}
}

func TestTornWriteOfAChainThatBeginsHigher(t *testing.T) {
	t.Parallel()
	c := newChain(t, genesis.Limits{MaxBlockTxs: 10})
	c.tip = block.Tip{Height: 1000, ID: block.ID{7}, TimeNano: 1}
	cfg := Config{Dir: t.TempDir(), Genesis: c.genesis, Start: chain.AtGenesis(c.genesis).WithTip(c.tip)}
	l, err := Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	if l.Base() != 1001 || l.Tip() != c.tip {
		t.Fatalf("it begins at %d, on %v", l.Base(), l.Tip())
	}
	c.append(l, c.next(1, 10), c.next(1, 10))
	cfg.Dir = c.closeOrKill(l, true)
	overwrite(t, onlyFile(t, cfg.Dir, "*.mem"), scanOnlyLog(t, cfg.Dir, "*.mem").ValidEnd-12, make([]byte, 12)) // the last commit's end
	if l, err = Open(cfg); err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if tip := l.Tip(); tip != c.blocks[0].Tip() {
		t.Errorf("the tip is %v, want %v", tip, c.blocks[0].Tip())
	}
	if _, err := l.Block(1000); !errors.Is(err, ErrNotFound) {
		t.Errorf("below its first block: %v", err)
	}
	c.append(l, c.blocks[1])
}
