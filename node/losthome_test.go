package node_test

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"testing"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/genesis"
	"grapevine/internal/admin/repair"
	"grapevine/internal/files/dirglob"
	"grapevine/internal/files/diskwatch"
	"grapevine/internal/files/homefile"
	"grapevine/internal/test/testapp"
	"grapevine/internal/test/testkit"
	"grapevine/node"
)

// These tests use real time, since the goroutines of an abandoned ledger never end.

// openOnlyPeer opens the orderer of a network without other peers.
func openOnlyPeer(t *testing.T) (*node.Node, node.Config) {
	key := sig.NewKey([32]byte{1})
	g := testkit.Must(genesis.New(genesis.Genesis{
		ChainID:   "test",
		Ordering:  genesis.Ordering{Type: "solo", Orderer: genesis.PeerID(key.Public())},
		Admission: genesis.Admission{Type: "open"},
	}))
	cfg := node.Config{
		Key: key, Genesis: g, Dir: filepath.Join(t.TempDir(), "home"), NewChain: true, Alone: true,
		Listen: []string{"/ip4/127.0.0.1/tcp/0"}, API: "127.0.0.1:0", App: &testapp.App{}, Logger: testkit.Logger(t, "node"),
	}

	n, err := node.New(cfg)
	testkit.NoError(t, err)
	t.Cleanup(func() { n.Close() })
	return n, cfg
}

// submitOne returns nil if the node acknowledges a transaction. It gives a refusal instead of an error if its application has
// noticed a lost home before its journal.
func submitOne(ctx context.Context, n *node.Node, sender sig.Key) error {
	verdicts, err := n.Submit(ctx, []*block.Tx{n.NewTx(sender, []byte("payload"))})
	if err != nil {
		return err
	}
	return verdicts[0].Err
}

// entriesBelow returns the modification time of each file and directory.
func entriesBelow(dir string) map[string]int64 {
	entries := map[string]int64{}
	filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		if err == nil {
			entries[path] = info.ModTime().UnixNano()
		}
		return nil
	})
	return entries
}

// replaceByLookalike moves a directory away, and puts one with the same names in its place. It returns entriesBelow of the new one.
func replaceByLookalike(t *testing.T, dir string) map[string]int64 {
	testkit.NoError(t, os.Rename(dir, dir+".old"))
	testkit.NoError(t, fs.WalkDir(os.DirFS(dir+".old"), ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir():
			return os.Mkdir(filepath.Join(dir+".next", name), 0o700)
		}
		return os.WriteFile(filepath.Join(dir+".next", name), []byte("of another node"), 0o600)
	}))
	testkit.NoError(t, os.Rename(dir+".next", dir))
	return entriesBelow(dir)
}

func TestNodeWithAReplacedHomeEndsAndTouchesNothing(t *testing.T) {
	for name, c := range map[string]struct {
		replaced           string
		isStopped, submits bool
	}{
		"idle":        {},
		"stopped":     {isStopped: true},
		"in use":      {submits: true},
		"its ledger":  {replaced: homefile.Ledger, submits: true},
		"its journal": {replaced: homefile.Journal, submits: true},
	} {
		t.Run(name, func(t *testing.T) {
			n, cfg := openOnlyPeer(t)
			ctx, stop := context.WithCancel(t.Context())
			defer stop()
			ended := make(chan error, 1)
			go func() { ended <- n.Run(ctx) }()

			submit := func() error { return submitOne(ctx, n, cfg.Key) }
			testkit.WaitNoError(t, "the node accepts a transaction", submit)
			testkit.Wait(t, "the node has a block", func() bool { return n.Tip().Height > 0 })

			dir := filepath.Join(cfg.Dir, c.replaced)
			before := replaceByLookalike(t, dir)
			if c.submits && submit() == nil {
				t.Error("the node has acknowledged a transaction")
			}
			if c.isStopped {
				stop()
			}

			if err := <-ended; !errors.Is(err, diskwatch.ErrLost) {
				t.Errorf("the node has ended with %v", err)
			}
			if after := entriesBelow(dir); !maps.Equal(before, after) {
				t.Errorf("the files were\n%v\nand are\n%v", before, after)
			}
		})
	}
}

func TestDeletedHomeStaysDeletedAndItsPathCanBeUsedAgain(t *testing.T) {
	n, cfg := openOnlyPeer(t)
	testkit.NoError(t, os.RemoveAll(cfg.Dir))
	if err := n.Run(t.Context()); !errors.Is(err, diskwatch.ErrLost) {
		t.Errorf("the node has ended with %v", err)
	}
	if left := entriesBelow(cfg.Dir); len(left) > 0 {
		t.Errorf("the node has created %v", left)
	}

	next, err := node.New(cfg)
	testkit.NoError(t, err)
	testkit.NoError(t, next.Close())
}

func TestRestoreInPlaceNoticesAPeerWhoseLedgerWasMoved(t *testing.T) {
	n, cfg := openOnlyPeer(t)
	testkit.NoError(t, os.Rename(filepath.Join(cfg.Dir, homefile.Ledger), filepath.Join(cfg.Dir, "moved")))
	if _, err := repair.MarkRestored(cfg.Dir, cfg.Genesis.ID()); err == nil {
		t.Error("the home of an open node was changed")
	}

	n.Close()
	_, err := repair.MarkRestored(cfg.Dir, cfg.Genesis.ID())
	testkit.NoError(t, err)
}

// A journal on a volume of its own can only be emptied.
func TestNodeWithAnEmptiedJournalAcknowledgesNothing(t *testing.T) {
	n, cfg := openOnlyPeer(t)
	ended := make(chan error, 1)
	go func() { ended <- n.Run(t.Context()) }()
	testkit.WaitNoError(t, "the node is ready", n.Ready)

	dir := filepath.Join(cfg.Dir, homefile.Journal)
	for _, entry := range testkit.Must(os.ReadDir(dir)) {
		testkit.NoError(t, os.Remove(filepath.Join(dir, entry.Name())))
	}
	if submitOne(t.Context(), n, cfg.Key) == nil {
		t.Fatal("the node has acknowledged a transaction")
	}
	if err := <-ended; !errors.Is(err, diskwatch.ErrLost) {
		t.Errorf("the node has ended with %v", err)
	}
}

// Results on a volume of their own can only be emptied, which the next block shows.
func TestNodeWhoseResultsAreDeletedEnds(t *testing.T) {
	testkit.Slow(t)
	for name, c := range map[string]struct {
		deleted string
		submits bool
	}{
		"the directory": {deleted: homefile.Results},
		"its files":     {deleted: homefile.Results + "/*", submits: true},
	} {
		t.Run(name, func(t *testing.T) {
			n, cfg := openOnlyPeer(t)
			ended := make(chan error, 1)
			go func() { ended <- n.Run(t.Context()) }()
			testkit.WaitNoError(t, "the node is ready", n.Ready)

			execute := func() error {
				tx := n.NewTx(cfg.Key, []byte("payload"))
				testkit.Must(n.Submit(t.Context(), []*block.Tx{tx}))
				_, _, err := n.Result(t.Context(), tx)
				return err
			}
			testkit.NoError(t, execute())

			for _, path := range testkit.Must(dirglob.Match(cfg.Dir, c.deleted)) {
				testkit.NoError(t, os.RemoveAll(path))
			}
			if c.submits && execute() == nil {
				t.Fatal("the node has served a result that it has not stored")
			}

			testkit.Wait(t, "the node ends", func() bool { return len(ended) > 0 })
			if err := <-ended; !errors.Is(err, diskwatch.ErrLost) {
				t.Errorf("the node has ended with %v", err)
			}
		})
	}
}

func TestRelativeHomeIsLostWithARenamedWorkingDirectory(t *testing.T) {
	first, cfg := openOnlyPeer(t)
	testkit.NoError(t, first.Close())
	working := t.TempDir()
	t.Chdir(working)

	cfg.Dir = "another"
	n := testkit.Must(node.New(cfg))
	testkit.NoError(t, os.Rename(working, working+".renamed"))
	if err := n.Run(t.Context()); !errors.Is(err, diskwatch.ErrLost) {
		t.Errorf("the node has ended with %v", err)
	}
}

func TestRelativeHomeDoesNotDependOnALinkToTheWorkingDirectory(t *testing.T) {
	first, cfg := openOnlyPeer(t)
	testkit.NoError(t, first.Close())
	release, link := filepath.Join(cfg.Dir, "..", "release"), filepath.Join(t.TempDir(), "current")
	testkit.NoError(t, errors.Join(os.Mkdir(release, 0o755), os.Symlink(release, link)))
	t.Chdir(link)

	cfg.Dir = filepath.Join("..", "another")
	n, err := node.New(cfg)
	testkit.NoError(t, err)
	testkit.NoError(t, errors.Join(os.Remove(link), diskwatch.Check(cfg.Dir), n.Close()))
}
