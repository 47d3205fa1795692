//go:build linux && (amd64 || arm64)

package ledger

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/genesis"
	"grapevine/internal/text/logline"
)

// TestSoakStart measures how long peer start takes with 200,000 and with 20 million transactions in a ledger that keeps everything. The
// longer chain may take twice as long. GRAPEVINE_SOAK_START names a directory, in which the test creates both homes and keeps them for the next run.
// They take 5 GB and some minutes. GRAPEVINE_BIN names the directory with the program: see scripts/soak.sh --start.
func TestSoakStart(t *testing.T) {
	dir, program := os.Getenv("GRAPEVINE_SOAK_START"), filepath.Join(os.Getenv("GRAPEVINE_BIN"), "peer")
	if dir == "" {
		t.Skip("GRAPEVINE_SOAK_START is not set")
	}
	counts := [2]int{200_000, 20_000_000}
	var homes [2]string
	for i, txs := range counts {
		homes[i] = filepath.Join(dir, fmt.Sprint(txs))
		fillHome(t, program, homes[i], txs)
	}
	const runs = 11
	for _, cache := range []string{"warm", "cold"} {
		var times [2][]time.Duration
		for run := range 1 + runs { // in turns, so that other work on the machine affects both
			for i, home := range homes {
				if cache == "cold" {
					dropCache(t, home)
				} else if run == 0 {
					fillCache(t, home)
				}
				if took := timeStart(t, program, home); run > 0 {
					times[i] = append(times[i], took.Round(time.Millisecond))
				}
			}
		}
		for i, list := range times {
			slices.Sort(list)
			t.Logf("%s page cache, %d transactions: median %v, from %v to %v", cache, counts[i], list[runs/2], list[0], list[runs-1])
		}
		if short, long := times[0][runs/2], times[1][runs/2]; long > 2*short {
			t.Errorf("%s page cache: the long chain takes %.1f times as long, want at most 2", cache, float64(long)/float64(short))
		}
	}
	for _, home := range homes {
		fillCache(t, home)
		timeLookups(t, home)
	}
}

// fillHome creates a home whose ledger has the given number of unsigned transactions, in blocks of 1,000. It continues an earlier run.
func fillHome(t *testing.T, program, home string, txs int) {
	const perBlock = 1000
	c := newChain(t, genesis.Limits{})
	if _, err := os.Stat(home); errors.Is(err, fs.ErrNotExist) {
		file := filepath.Join(t.TempDir(), "genesis.json")
		if err := os.WriteFile(file, c.genesis.Bytes(), 0o600); err != nil {
			t.Fatal(err)
		}
		if out, err := exec.Command(program, "init", "--home", home, "--genesis", file).CombinedOutput(); err != nil {
			t.Fatalf("peer init: %v: %s", err, out)
		}
	}
	l := c.open(filepath.Join(home, "ledger"))
	for tip := l.Tip(); tip.Height < uint64(txs/perBlock); tip = l.Tip() {
		list := make([]*block.Tx, perBlock)
		for i := range list {
			fields := block.TxFields{Nonce: tip.Height*perBlock + uint64(i), Expiry: tip.Height + 1 + genesis.DefaultMaxLifetime, Payload: []byte{1}}
			list[i] = fields.WithSignature(block.Signature{})
		}
		c.append(l, c.seal(tip, list))
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
}

// timeLookups logs how long FindTx takes, before and after the index is verified.
func timeLookups(t *testing.T, home string) {
	verifyTablesLater(t)
	l := newChain(t, genesis.Limits{}).open(filepath.Join(home, "ledger"))
	defer l.Close()
	var ids []block.ID
	for height := uint64(1); height <= l.Tip().Height; height += l.Tip().Height / 100 {
		b, err := l.Block(height)
		if err != nil {
			t.Fatal(err)
		}
		ids = append(ids, b.TxIDs()[:100]...)
	}
	median := func() time.Duration {
		times := make([]time.Duration, len(ids))
		for i, id := range ids {
			begun := time.Now()
			if _, err := l.FindTx(id); err != nil {
				t.Fatal(err)
			}
			times[i] = time.Since(begun)
		}
		slices.Sort(times)
		return times[len(times)/2]
	}
	median() // maps the pages
	before, begun := median(), time.Now()
	runTableCheck(l)
	took := time.Since(begun)
	t.Logf("%s transactions: a look-up takes %v before the check of the index, which takes %v, and %v after it", filepath.Base(home), before, took.Round(time.Millisecond), median())
}

// timeStart returns the time from the start of a process until its node runs. It then stops the process.
func timeStart(t *testing.T, program, home string) (took time.Duration) {
	cmd := exec.Command(program, "start", "--home", home, "--api", "127.0.0.1:0", "--listen", "/ip4/127.0.0.1/udp/0/quic-v1")
	stderr, err := cmd.StderrPipe()
	if err != nil {
		t.Fatal(err)
	}
	begun := time.Now()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	var log []string
	for lines := bufio.NewScanner(stderr); lines.Scan(); {
		log = append(log, lines.Text())
		if strings.Contains(lines.Text(), logline.NodeStarted) {
			took = time.Since(begun)
			cmd.Process.Signal(syscall.SIGTERM)
		}
	}
	if cmd.Wait(); took == 0 || !strings.Contains(strings.Join(log, "\n"), "node stopped") {
		t.Fatalf("peer start: %v:\n%s", cmd.ProcessState, strings.Join(log, "\n"))
	}
	return took
}

// dropCache removes the files below a directory from the page cache.
func dropCache(t *testing.T, dir string) {
	eachFile(t, dir, func(f *os.File) error {
		const dontNeed = 4 // POSIX_FADV_DONTNEED, which skips dirty pages
		err := f.Sync()
		if _, _, errno := syscall.Syscall6(syscall.SYS_FADVISE64, f.Fd(), 0, 0, dontNeed, 0, 0); errno != 0 {
			return errno
		}
		return err
	})
}

// fillCache reads the files below a directory into the page cache.
func fillCache(t *testing.T, dir string) {
	eachFile(t, dir, func(f *os.File) error {
		_, err := io.Copy(io.Discard, f)
		return err
	})
}

func eachFile(t *testing.T, dir string, use func(*os.File) error) {
	err := filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		f, err := os.Open(path)
		if err != nil {
			return err
		}
		return errors.Join(use(f), f.Close())
	})
	if err != nil {
		t.Fatal(err)
	}
}
