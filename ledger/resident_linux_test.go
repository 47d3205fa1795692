package ledger

import (
	"bufio"
	"bytes"
	"fmt"
	"os"
	"strings"
	"testing"

	"grapevine/genesis"
)

// mappedMemory returns how many bytes of the mapped value log files below a directory are in this process's memory.
func mappedMemory(t *testing.T, dir string) (size int) {
	t.Helper()
	f, err := os.Open("/proc/self/smaps")
	if err != nil {
		t.Skip(err)
	}
	defer f.Close()
	in, isValueLog := bufio.NewScanner(f), false
	for in.Scan() {
		kib := 0
		if fields := strings.Fields(in.Text()); strings.Contains(fields[0], "-") { // the first line of a mapping
			isValueLog = strings.HasPrefix(fields[len(fields)-1], dir) && strings.HasSuffix(fields[len(fields)-1], ".vlog")
		} else if _, err := fmt.Sscanf(in.Text(), "Rss: %d kB", &kib); err == nil && isValueLog {
			size += kib << 10
		}
	}
	return size
}

// The bodies of committed blocks, and of blocks that were read, do not stay in memory. They can still be read.
func TestLargeBodiesDoNotStayInMemory(t *testing.T) {
	c := newChain(t, genesis.Limits{})
	dir := t.TempDir()
	l := c.open(dir)
	const blocks = 5 * releaseEvery >> 20
	for range blocks {
		c.append(l, c.next(20, 1<<20/20))
	}
	if size := mappedMemory(t, dir); size > releaseEvery*5/4 {
		t.Errorf("after %d MiB were committed, %d MiB of the value log are in memory, want %d at most", blocks, size>>20, releaseEvery*5/4>>20)
	}
	l = reopen(c, l, dir)
	before := mappedMemory(t, dir)
	for _, want := range c.blocks {
		if b, err := l.Block(want.Height); err != nil || !bytes.Equal(b.Body(), want.Body()) {
			t.Fatalf("height %d: %v, or another body", want.Height, err)
		}
	}
	if size := mappedMemory(t, dir); size > before+releaseEvery/4 {
		t.Errorf("after %d MiB were read, %d MiB of the value log are in memory, want %d as before", blocks, size>>20, before>>20)
	}
}
