package node_test

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/internal/files/diskwatch"
	"grapevine/internal/test/testkit"
	"grapevine/mempool"
	"grapevine/node"
)

// If the disk fails, the node logs the failure before its consequences, and ends with that error, although Badger
// retries its writes forever. The test simulates the failure by a link to itself in place of the ledger's directory, so
// that every access fails, and none shows that the ledger has gone.
func TestNodeEndsWhenDiskFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log testkit.Buffer // Badger still logs after the node's end
		var dir string
		w := newTestNetwork(t, 1, func(_ int, c *node.Config) {
			home(t, c)
			c.Alone, dir = true, filepath.Join(c.Dir, "ledger")
			c.Logger = slog.New(slog.NewTextHandler(&log, nil))
		})
		defer w.net.Close()
		w.submit(0, w.tx("before"))
		w.waitFor(5*time.Second, "the first block is committed", func() bool { return w.nodes[0].Tip().Height == 1 })
		synctest.Wait()
		testkit.NoError(t, os.Rename(dir, dir+"-gone"))
		testkit.NoError(t, os.Symlink(dir, dir))
		begun := time.Now()
		w.submit(0, w.tx("after"))
		err := <-w.processes[0].Ended
		testkit.AtMost(t, "time until the node ends", time.Since(begun), 15*time.Second)
		if err == nil || !strings.Contains(err.Error(), syscall.ELOOP.Error()) {
			t.Errorf("the node ended with %v, want the disk's error", err)
		}
		logged := log.String()
		first, retries, end := strings.Index(logged, "node fails, and ends"), strings.Index(logged, "retrying"), strings.Index(logged, "node stopped")
		if first < 0 || end < first || retries >= 0 && retries < first || !strings.Contains(logged[first:], "committing height 2") {
			t.Errorf("the log is\n%s\nwant the cause before its consequences", logged)
		}
		testkit.NoError(t, os.Remove(dir))
		if err := os.Rename(dir+"-gone", dir); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second) // virtual: Badger tries again, and comes to its end
	})
}

// hang makes the writes to a path, and below it, wait until answer is called.
func hang(path string) (answer func()) {
	answered := make(chan struct{})
	hook := func(written string) {
		if strings.HasPrefix(written, path) {
			<-answered
		}
	}
	diskwatch.Hook.Store(&hook)
	return func() {
		diskwatch.Hook.Store(nil)
		close(answered)
	}
}

// The writes of the leader's ledger, journal or Raft log do not return. Within 10 s the leader is not ready, and another orderer leads. The
// only warning names the file. Nobody is penalized, and the node is ready again when its disk answers.
func TestLargeLeaderWithHungDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var logs [4]testkit.Buffer
		w := newTestNetwork(t, 4, func(i int, c *node.Config) {
			if c.Dir = t.TempDir(); i == 0 {
				home(t, c)
			}
			c.Logger = slog.New(slog.NewTextHandler(&logs[i], &slog.HandlerOptions{Level: slog.LevelWarn}))
		})
		defer w.stop()
		steps := []chain.Step{{Action: chain.SetOrdererThreshold, Value: 3}}
		for _, c := range w.configs[1:] {
			steps = append(steps, chain.Step{Action: chain.AddOrderer, Key: c.Key.Public()})
		}
		time.Sleep(15 * time.Second) // virtual: all have caught up
		w.commit(0, w.change(0, steps...), time.Minute)
		for _, name := range []string{"ledger", "journal", "orderer.wal"} {
			w.commit(0, w.tx("before "+name), time.Minute)
			leader := w.producer()
			logged := len(logs[leader].String())
			w.hangLeader(leader, name)
			lines := strings.Split(strings.TrimSpace(logs[leader].String()[logged:]), "\n")
			if len(lines) != 1 || !strings.Contains(lines[0], "the disk does not answer") || !strings.Contains(lines[0], name) {
				t.Errorf("%s: the leader's warnings are\n%s\nwant one, with the cause", name, strings.Join(lines, "\n"))
			}
		}
		for key, count := range w.counters() {
			if strings.Contains(key, "offences") && count > 0 {
				t.Errorf("%s is %v", key, count)
			}
		}
	})
}

// hangLeader lets a part of the leader's data directory hang for half a minute, while another node gets transactions.
func (w *testNetwork) hangLeader(leader int, name string) {
	t, hung, other := w.t, w.nodes[leader], (leader+1)%len(w.nodes)
	answer := hang(filepath.Join(w.configs[leader].Dir, name))
	own := w.tx("to the leader " + name)
	go hung.Submit(t.Context(), []*block.Tx{own})
	w.submit(other, w.tx("first "+name))
	time.Sleep(10 * time.Second)
	if err := hung.Ready(); err == nil || !strings.Contains(err.Error(), name) || !strings.Contains(hung.DegradedReason(), name) {
		t.Errorf("%s: after 10 s Ready returns %v, and the note is %q", name, err, hung.DegradedReason())
	} else if _, err := hung.Submit(t.Context(), []*block.Tx{w.tx("refused")}); !errors.Is(err, mempool.ErrJournal) {
		t.Errorf("%s: a submission returns %v, want an error after which clients retry", name, err)
	}
	for i := range 10 {
		height := w.nodes[other].Tip().Height
		w.submit(other, w.tx(fmt.Sprint(name, i)))
		time.Sleep(2 * time.Second)
		if b, err := w.nodes[other].Block(height + 1); err != nil || b.Producer == w.configs[leader].Key.Public() {
			t.Errorf("%s: after %d s no other orderer makes blocks: %v", name, 12+2*i, err)
			break
		}
	}
	answer()
	w.waitFor(10*time.Second, "the node is ready again, and has all blocks", func() bool {
		return hung.Ready() == nil && hung.Tip() == w.nodes[other].Tip() && w.committedEverywhere([]*block.Tx{own})
	})
}
