package ledger

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/genesis"
	"grapevine/internal/files/dirglob"
)

// prunedLimits are limits with which a span is full after 20 blocks.
var prunedLimits = genesis.Limits{MaxBlockTxs: 20, MaxBodyBytes: 2 << 20, MaxLifetime: 20}

// prunedKeep is what the process to kill keeps.
const prunedKeep = 30

// killChild prepares a test that is the process to kill. It returns the directory and a seeded generator, or skips the test.
func killChild(t *testing.T) (dir string, seed uint64, rng *rand.Rand) {
	t.Helper()
	if dir = os.Getenv(envKillDir); dir == "" {
		t.Skip("run by the test that kills it")
	}
	seed, err := strconv.ParseUint(os.Getenv(envKillSeed), 10, 64)
	if err != nil {
		t.Fatal(err)
	}
	smallSpans(t)
	return dir, seed, rand.New(rand.NewPCG(seed, 0))
}

// continueChain makes c continue the chain of a ledger.
func (c *blockMaker) continueChain(l *Ledger, seed uint64) {
	c.tip, c.state, c.blocks = l.Tip(), l.State(), nil
	c.nonce = max(c.nonce, seed<<32) // other transactions than in the runs before
}

// TestKillPruneChild is the process to kill. It appends blocks, and prunes the ledger meanwhile.
func TestKillPruneChild(t *testing.T) {
	dir, seed, rng := killChild(t)
	report := os.NewFile(3, "report")
	c := newAmendableChain(t, prunedLimits)
	l := c.open(dir)
	l.SetKeep(Keep{Blocks: prunedKeep})
	c.continueChain(l, seed)
	go func() {
		for {
			if err := l.Prune(time.Now(), noLimit); err != nil && !errors.Is(err, ErrClosed) {
				panic(err)
			}
		}
	}()
	for {
		b := c.killBlock(rng)
		c.append(l, b)
		if _, err := fmt.Fprintln(report, b.Height, b.ID()); err != nil {
			t.Fatal(err)
		}
		c.blocks = nil
	}
}

// killBlock makes a block that is large, small or changes the rules.
func (c *blockMaker) killBlock(rng *rand.Rand) *block.Block {
	switch rng.IntN(20) {
	case 0:
		return c.change(chain.Step{Action: chain.SetMaxBlockTxs, Value: uint64(20 + c.tip.Height)})
	case 1:
		return c.next(1, 10)
	}
	return c.next(5, 60<<10)
}

// killCount returns how often a test kills a process: 8 times, or as often as GRAPEVINE_SOAK says.
func killCount() int {
	if n, err := strconv.Atoi(os.Getenv("GRAPEVINE_SOAK")); err == nil && n > 8 {
		return n
	}
	return 8
}

// A process that prunes is killed with SIGKILL at random times: while it deletes bodies, begins a span, or deletes one. Each start comes up
// with all reported blocks that the ledger keeps, and with all closing blocks.
func TestLargeKillWhilePruning(t *testing.T) {
	smallSpans(t)
	seed := uint64(time.Now().UnixNano()) & 0xffffff
	t.Logf("seed %d", seed)
	rng := rand.New(rand.NewPCG(seed, 1))
	dir, reported := t.TempDir(), map[uint64]string{}
	for i := range killCount() {
		m := killTime{after: time.Duration(rng.IntN(300_000)) * time.Microsecond}
		if rng.IntN(4) == 0 {
			m = killTime{opening: true, after: 20*time.Millisecond + m.after/20}
		}
		height := runAndKill(t, "TestKillPruneChild", dir, seed<<8+uint64(i), m, reported)
		if i%5 == 4 {
			if _, err := Verify(dir, newAmendableChain(t, prunedLimits).genesis, nil); err != nil {
				t.Fatalf("kill %d: %v", i, err)
			}
		}
		tip := checkPruned(t, dir, reported)
		if tip != height && tip != height+1 {
			t.Errorf("kill %d: the tip is %d, the last height reported %d", i, tip, height)
		}
		if t.Failed() {
			return
		}
	}
	left, _ := dirglob.Match(dir, "0*")
	t.Logf("%d blocks, at the end there are %d files and spans besides the oldest", len(reported), len(left))
}

// checkPruned opens a pruned ledger, and checks its blocks. It returns the height of the tip.
func checkPruned(t *testing.T, dir string, reported map[uint64]string) uint64 {
	t.Helper()
	c := newAmendableChain(t, prunedLimits)
	l := c.open(dir)
	defer l.Close()
	tip := l.Tip()
	if tip.Height > 0 && reported[tip.Height] == "" { // the kill came between Append and its report
		reported[tip.Height] = tip.ID.String()
	}
	if highest := tip.Height - min(tip.Height, prunedKeep) + 1; l.Base() > highest {
		t.Errorf("the base is %d, and the blocks from %d on have to be kept", l.Base(), highest)
	}
	for height := l.Base(); height <= tip.Height; height++ {
		b, err := l.Block(height)
		if err != nil || b.ID().String() != reported[height] {
			t.Errorf("height %d: was reported as %s: %v", height, reported[height], err)
		}
	}
	for _, height := range l.State().ChangedAt() {
		b, err := l.Block(height)
		if err != nil || b.ID().String() != reported[height] {
			t.Errorf("the closing block at height %d: was reported as %s: %v", height, reported[height], err)
		}
	}
	return tip.Height
}

// envKillSnapshot names the directory with the ledger that gives the snapshot.
const envKillSnapshot = "GRAPEVINE_LEDGER_KILL_SNAPSHOT"

// TestKillInstallChild is the process to kill. It installs a snapshot, and then appends the blocks after it.
func TestKillInstallChild(t *testing.T) {
	dir, seed, _ := killChild(t)
	report := os.NewFile(3, "report")
	c := newAmendableChain(t, prunedLimits)
	raw, err := os.ReadFile(os.Getenv(envKillSnapshot))
	if err != nil {
		t.Fatal(err)
	}
	s, err := chain.DecodeSnapshot(raw)
	if err != nil {
		t.Fatal(err)
	}
	after, err := chain.AtGenesis(c.genesis).Join(s)
	if err != nil {
		t.Fatal(err)
	}
	l := c.open(dir)
	fmt.Fprintln(report, 0, "begins") // the time until the kill begins here
	if l.Tip().Height == 0 {
		if err := l.Install(s, after); err != nil {
			t.Fatal(err)
		}
	}
	c.continueChain(l, seed)
	for {
		b := c.next(5, 100)
		c.append(l, b)
		fmt.Fprintln(report, b.Height, b.ID())
	}
}

// A process is killed while it installs a snapshot. Afterwards the ledger is empty, or has joined.
func TestLargeKillWhileInstalling(t *testing.T) {
	smallSpans(t)
	c := newAmendableChain(t, prunedLimits)
	for range 30 {
		c.next(2, 500)
	}
	full := c.open("")
	c.append(full, c.blocks...)
	s, _ := c.checkSnapshot(full, 25)
	path := filepath.Join(t.TempDir(), "snapshot")
	if err := os.WriteFile(path, s.Encode(), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv(envKillSnapshot, path)
	rng := rand.New(rand.NewPCG(uint64(time.Now().UnixNano()), 1))
	outcomes := map[string]int{}
	for range killCount() {
		dir, reported := t.TempDir(), map[uint64]string{}
		for range 2 { // the second process continues where the first was killed
			m := killTime{after: time.Duration(rng.IntN(100_000)) * time.Microsecond}
			highest := runAndKill(t, "TestKillInstallChild", dir, rng.Uint64()>>40, m, reported)
			delete(reported, 0)
			l := c.open(dir)
			tip := l.Tip()
			switch {
			case tip.Height == 0 && highest == 0 && l.Base() == 1:
				outcomes["empty"]++
			case tip.Height >= max(25, highest) && tip.Height <= max(25, highest)+1 && l.Base() == 26:
				outcomes["joined"]++
			default:
				t.Errorf("the tip is %v and the base %d, height %d was reported", tip, l.Base(), highest)
			}
			if tip.Height > 0 && reported[tip.Height] == "" {
				reported[tip.Height] = tip.ID.String()
			}
			if err := l.Close(); err != nil {
				t.Fatal(err)
			}
			if _, err := Verify(dir, c.genesis, nil); err != nil {
				t.Errorf("tip %v: %v", tip, err)
			}
		}
		if t.Failed() {
			return
		}
	}
	t.Log(outcomes)
}
