package node_test

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/internal/test/testkit"
	"grapevine/node"
)

// If the disk fails, the node logs the failure before its consequences, and ends with that error, although Badger
// retries its writes forever. The test simulates the failure by moving the ledger's directory away.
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
		if err := os.Rename(dir, dir+"-gone"); err != nil {
			t.Fatal(err)
		}
		begun := time.Now()
		w.submit(0, w.tx("after"))
		err := <-w.processes[0].Ended
		if took := time.Since(begun); err == nil || !strings.Contains(err.Error(), "no such file") || took > 15*time.Second {
			t.Errorf("the node ended after %v with %v; want the missing directory, within 15 s", took, err)
		}
		logged := log.String()
		first, retries, end := strings.Index(logged, "node fails, and ends"), strings.Index(logged, "retrying"), strings.Index(logged, "node stopped")
		if first < 0 || end < first || retries >= 0 && retries < first || !strings.Contains(logged[first:], "committing height 2") {
			t.Errorf("the log is\n%s\nwant the cause before its consequences", logged)
		}
		if err := os.Rename(dir+"-gone", dir); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second) // virtual: Badger tries again, and comes to its end
	})
}
