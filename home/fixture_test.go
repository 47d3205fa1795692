package home

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"grapevine/archive"
	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/genesis"
	"grapevine/internal/files/homefile"
	"grapevine/internal/test/testkit"
	"grapevine/ledger"
	"grapevine/node"
	"grapevine/ordering"
)

var must = testkit.NoError

// wantError checks the kind of an error, and parts of its text.
func wantError(t *testing.T, err, kind error, texts ...string) {
	t.Helper()
	if !errors.Is(err, kind) || slices.ContainsFunc(texts, func(s string) bool { return !strings.Contains(err.Error(), s) }) {
		t.Fatalf("the error is %v: want %v with %q", err, kind, texts)
	}
}

// newOrderer creates the home of the only orderer of a network.
func newOrderer(t *testing.T) node.Config {
	t.Helper()
	key := sig.NewKey([32]byte{1})
	g, err := genesis.New(genesis.Genesis{
		ChainID: "backups", Ordering: genesis.Ordering{Type: "solo", Orderer: genesis.PeerID(key.Public())},
		Admission: genesis.Admission{Type: "open"}, Limits: genesis.Limits{MaxLifetime: 10, MaxTxBytes: 1024, MaxBodyBytes: 8192, MaxBlockTxs: 10},
	})
	must(t, err)
	return newPeer(t, key, g)
}

func newPeer(t *testing.T, key sig.Key, g *genesis.Genesis) node.Config {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "peer [1]")
	must(t, Create(dir, key, g))
	must(t, os.WriteFile(filepath.Join(dir, homefile.Config), []byte("alone = true\n"), 0o644))
	cfg, err := Load(dir)
	must(t, err)
	return cfg
}

// running is an orderer that cuts a block of two transactions.
type running struct {
	*node.Node
	cfg  node.Config
	stop func()
	sent uint64
}

func start(t *testing.T, cfg node.Config) *running {
	t.Helper()
	cfg.Alone, cfg.Listen, cfg.Cutter = true, []string{"/ip4/127.0.0.1/udp/0/quic-v1"}, ordering.CutterConfig{MaxTxs: 2, Timeout: time.Hour}
	cfg.Logger = testkit.Logger(t, "the node")
	n, err := node.New(cfg)
	must(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		if err := n.Run(ctx); err != nil {
			t.Error(err)
		}
	}()
	r := &running{Node: n, cfg: cfg, stop: func() { cancel(); <-ended }}
	t.Cleanup(r.stop)
	return r
}

func (r *running) submit(t *testing.T, count int) {
	t.Helper()
	var txs []*block.Tx
	for range count {
		r.sent++
		txs = append(txs, r.cfg.Key.SignTx(r.cfg.Genesis.ID(), block.TxFields{Nonce: r.sent, Expiry: r.Tip().Height + 3, Payload: fmt.Append(nil, r.Tip().Height)}))
	}
	_, err := r.Submit(t.Context(), txs)
	must(t, err)
}

// grow commits blocks, and leaves one more transaction pending.
func (r *running) grow(t *testing.T, blocks int) {
	t.Helper()
	for range blocks {
		next := r.Tip().Height + 1
		r.submit(t, 2-int(r.sent%2))
		testkit.Wait(t, "the block is committed, and the pool is empty", func() bool {
			pending, _ := r.Pending()
			return r.Tip().Height >= next && pending == 0
		})
	}
	r.submit(t, 1)
}

// backUp backs up the running node.
func (r *running) backUp(t *testing.T, dir string) Info {
	t.Helper()
	info, err := Backup(t.Context(), r.cfg, dir, BackupOptions{Chain: r.Chain()})
	must(t, err)
	return info
}

// stoppedChain returns the chain in the home of a peer that does not run.
func stoppedChain(t *testing.T, cfg node.Config) (ledger.Reader, BackupOptions) {
	t.Helper()
	l, err := ledger.OpenReader(ledger.Config{Dir: filepath.Join(cfg.Dir, homefile.Ledger), Genesis: cfg.Genesis})
	must(t, err)
	t.Cleanup(func() { l.Close() })
	return l, BackupOptions{Chain: archive.FromLedger(l)}
}

// partsOf returns the content of the files of a home that a backup has, by name.
func partsOf(t *testing.T, home string) map[string]string {
	t.Helper()
	names, err := segments(home)
	must(t, err)
	parts := map[string]string{}
	for _, name := range append(names, singleParts()...) {
		if raw, err := os.ReadFile(filepath.Join(home, name)); !errors.Is(err, fs.ErrNotExist) {
			must(t, err)
			parts[name] = string(raw)
		}
	}
	return parts
}

// wantHome checks that a home has these parts, and a chain from height 1 to this tip.
func wantHome(t *testing.T, home string, parts map[string]string, tip block.Tip) {
	t.Helper()
	if got := partsOf(t, home); !maps.Equal(got, parts) {
		t.Fatalf("the home has %q: want %q", got, parts)
	}
	g, err := genesis.Parse([]byte(parts[homefile.Genesis]))
	must(t, err)
	r, err := ledger.Verify(filepath.Join(home, homefile.Ledger), g, nil)
	if err != nil || r.Tip != tip || r.Blocks != tip.Height {
		t.Fatalf("the ledger has %d blocks up to %v, %v: want the tip %v", r.Blocks, r.Tip, err, tip)
	}
}

func names(t *testing.T, dir string) (names []string) {
	t.Helper()
	entries, err := os.ReadDir(dir)
	must(t, err)
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names
}

func copyOf(t *testing.T, dir string) string {
	t.Helper()
	to := filepath.Join(t.TempDir(), "copy [2]")
	must(t, os.CopyFS(to, os.DirFS(dir)))
	return to
}

// tree describes each file below a directory, so that any change of one changes the result.
func tree(t *testing.T, dir string) (text string) {
	t.Helper()
	must(t, filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		if err == nil && !info.IsDir() {
			text += fmt.Sprintln(path, info.Size(), info.ModTime())
		}
		return err
	}))
	return text
}

func archiveName(first int) string { return fmt.Sprintf("blocks-%012d.gva", first) }
