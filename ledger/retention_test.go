//go:build linux

package ledger

import (
	"bytes"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/genesis"
	"grapevine/internal/test/testkit"
)

const blocksPerDay = 3

func payloadAt(height uint64) []byte { return fmt.Appendf(nil, "payload of block %d.", height) }

// newQuietChain makes a chain with blocksPerDay blocks on each day, whose payloads follow some padding.
func newQuietChain(t *testing.T, limits genesis.Limits, days, padding int) *blockMaker {
	c := newChain(t, limits)
	for i := range days * blocksPerDay {
		height := c.tip.Height + 1
		payload := append(make([]byte, padding), payloadAt(height)...)
		txs := []*block.Tx{c.sender.SignTx(c.genesis.ID(), block.TxFields{Expiry: height, Payload: payload})}

		made := time.Hour + time.Duration(i)*day/blocksPerDay
		header := block.Draft(c.genesis.ID(), block.Limits{}, c.tip, int64(made), c.orderer.Public(), txs)
		c.add(block.New(c.orderer.SignHeader(header), txs))
	}
	return c
}

// wantPayloadsFrom checks that the files of a closed ledger have the payloads from a height on, and no others.
func (c *blockMaker) wantPayloadsFrom(dir string, base uint64) {
	c.tb.Helper()
	var stored []byte
	err := filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		content, err := os.ReadFile(path)
		stored = append(stored, content...)
		return err
	})
	if err != nil {
		c.tb.Fatal(err)
	}

	for _, b := range c.blocks {
		if isStored := bytes.Contains(stored, payloadAt(b.Height)); isStored != (b.Height >= base) {
			c.tb.Errorf("block %d is on the disk: %v; the base is %d", b.Height, isStored, base)
		}
	}
}

func TestQuietChainErasesBlocksWithinADayOfTheirLimit(t *testing.T) {
	testkit.Slow(t)
	smallSpans(t)
	for name, test := range map[string]struct {
		limits    genesis.Limits
		padding   int
		catchesUp bool
	}{
		"small blocks":  {},
		"large blocks":  {padding: 2000},
		"catch-up":      {catchesUp: true},
		"end of a span": {limits: spanLimits},
	} {
		t.Run(name, func(t *testing.T) {
			c := newQuietChain(t, test.limits, 6, test.padding)
			l := c.open(t.TempDir())
			l.SetKeep(Keep{Age: 100 * day})
			if test.catchesUp {
				testkit.NoError(t, l.CommitAll(c.checked(l, 1, c.tip.Height)))
			} else {
				c.append(l, c.blocks...)
			}

			const base = 4*blocksPerDay + 1 // the first block of the day before the last
			c.prune(l, Keep{Age: day}, noLimit)
			c.checkFrom(l, base)
			testkit.NoError(t, l.Close())
			c.wantPayloadsFrom(l.db.name, base)

			_, err := Verify(l.db.name, c.genesis, nil)
			testkit.NoError(t, err)
			c.checkFrom(c.open(l.db.name), base)
		})
	}
}

func TestTimesInTheFutureBeginNoFiles(t *testing.T) {
	var b block.Block
	b.TimeNano = time.Now().Add(10 * day).UnixNano()
	if beginsDay(block.Tip{}, &b) {
		t.Error("an orderer can make each block take a file")
	}
}

func TestPruneExplainsWhyBlocksRemain(t *testing.T) {
	c := newQuietChain(t, genesis.Limits{}, 2, 0)
	l := c.open(t.TempDir())
	c.append(l, c.blocks...)
	l.Retain(1)

	for keep, want := range map[Keep]string{
		{}:               "within the limit (all)",
		{Blocks: 6}:      "from 1 to 6, are within the limit (6)",
		{Age: 30 * day}:  "within the limit (30d)",
		{Bytes: 1 << 30}: "within the limit (1GiB)",
		{Blocks: 5}:      "blocks 1 to 3 share a file, and block 3 has to remain",
		{Blocks: 1}:      "the application still needs",
	} {
		c.prune(l, keep, noLimit)
		got, err := l.WhyKept(keep, time.Unix(0, c.tip.TimeNano))
		if l.Base() != 1 || !strings.Contains(got, want) {
			t.Errorf("%v: the base is %d because of %q, want %q: %v", keep, l.Base(), got, want, err)
		}
	}
}
