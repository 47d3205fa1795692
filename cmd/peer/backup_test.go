package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"grapevine/api"
	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/cmd/internal/cli"
	"grapevine/cmd/internal/cli/clitest"
	"grapevine/internal/files/homefile"
	"grapevine/internal/test/testkit"
)

// load submits transactions until stop is called, which returns the IDs of those that were acknowledged, in this order.
func (n *runningNode) load(t *testing.T) (acknowledged func() []string, stop func()) {
	t.Helper()
	client := api.Dial(n.api)
	status, err := client.Status(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	signer, err := signerFor(sig.NewKey([32]byte{7}), status)
	if err != nil {
		t.Fatal(err)
	}
	signer.Expiry = 9000
	ctx, cancel := context.WithCancel(t.Context())
	ids, done := make(chan []string, 1), make(chan struct{})
	ids <- nil
	go func() {
		defer close(done)
		defer client.Close()
		for i := 0; ctx.Err() == nil; i++ {
			txs := []*block.Tx{signer.Sign(fmt.Appendf(nil, "payload %d", i)), signer.Sign(fmt.Appendf(nil, "other %d", i))}
			verdicts, err := client.Submit(ctx, txs...)
			if err != nil {
				return // the node was killed
			}
			so := <-ids
			for _, v := range verdicts {
				if v.Status == api.StatusAccepted {
					so = append(so, v.Id)
				}
			}
			ids <- so
		}
	}()
	return func() []string { so := <-ids; ids <- so; return so }, func() { cancel(); <-done }
}

// The orderer of a network of one is backed up while it works, and destroyed. The restored one goes on by itself, and has all
// transactions that were acknowledged before the backup.
func TestBackupOfARunningPeer(t *testing.T) {
	testkit.Slow(t)
	n := started(t, "--block-timeout", "1ms", "--block-max-txs", "3")
	acknowledged, stop := n.load(t)
	dir := t.TempDir()
	backup := filepath.Join(dir, "backup")
	var before []string
	for range 3 { // the later backups add to the first one
		clitest.Eventually(t, func() bool { return len(acknowledged()) > len(before)+200 }, "the node takes transactions")
		before = acknowledged()
		printed(t, peer(t, "backup", backup, "--home", n.home), "peer restore "+cli.ShellQuoted(backup))
	}
	clitest.Eventually(t, func() bool { return len(acknowledged()) > len(before)+50 }, "the node takes transactions")
	printed(t, peer(t, "ledger", "export", backup, "--api", n.api), "new files") // an interrupted backup leaves such later blocks
	n.cmd.Process.Kill()
	n.cmd.Wait()
	stop()
	if info, err := os.Stat(filepath.Join(backup, homefile.BackupTar)); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("the file with the secret key has the mode %v, %v", info.Mode(), err)
	}
	peer(t, "restore", backup, "--home", n.home).Want(t, cli.ExitRefused, "already belongs to a peer")
	peer(t, "restore", dir, "--home", filepath.Join(dir, "none")).Want(t, cli.ExitNotFound, "is no backup")

	restored := &runningNode{home: filepath.Join(dir, "restored"), api: n.api}
	printed(t, peer(t, "restore", backup, "--home", restored.home), "peer start --home "+cli.ShellQuoted(restored.home))
	printed(t, peer(t, "ledger", "verify", "--home", restored.home), "no damage found")
	restored.start(t)
	client := api.Dial(n.api)
	defer client.Close()
	for _, text := range before {
		id, err := block.ParseID(text)
		if err != nil {
			t.Fatal(err)
		}
		clitest.Eventually(t, func() bool {
			got, err := client.Tx(t.Context(), id)
			if err != nil || got.Status == api.StatusUnknown {
				t.Fatalf("transaction %s was acknowledged before the backup, and now it is %s, %v", text, got.GetStatus(), err)
			}
			return got.Status == api.StatusCommitted
		}, "transaction %s is committed", text)
	}
	if strings.Contains(restored.log.String(), "level=ERROR") {
		t.Errorf("the restored peer logged %s", restored.log)
	}
	restored.stop(t)
}

// A transaction that was acknowledged and is in no block yet belongs to the backup.
func TestBackupHasPendingTransactions(t *testing.T) {
	n := started(t, "--block-timeout", "1h")
	dir := t.TempDir()
	backup := filepath.Join(dir, "backup")
	r := peer(t, "tx", "submit", "pending", "--api", n.api, "--key", filepath.Join(dir, "client.key")).Want(t, cli.ExitOK)
	id := strings.Fields(r.Out)[0]
	peer(t, "backup", backup, "--home", n.home).Want(t, cli.ExitOK)
	n.cmd.Process.Kill()
	n.cmd.Wait()
	restored := &runningNode{home: filepath.Join(dir, "restored"), api: n.api}
	settings := filepath.Join(dir, "etc.toml") // where the package would have them
	if err := errors.Join(os.Mkdir(restored.home, 0o700), os.Symlink(settings, filepath.Join(restored.home, configFile))); err != nil {
		t.Fatal(err)
	}
	peer(t, "restore", backup, "--home", restored.home).Want(t, cli.ExitOK)
	if err := os.Remove(filepath.Join(restored.home, keyFile)); err != nil { // as if the command had been interrupted
		t.Fatal(err)
	}
	peer(t, "start", "--home", restored.home).Want(t, cli.ExitNotFound, "has no identity.key")
	peer(t, "restore", backup, "--home", restored.home).Want(t, cli.ExitOK)
	if clitest.Read(t, settings) != clitest.Read(t, n.home, configFile) {
		t.Error("the settings are not where the link points")
	}
	restored.start(t, "--block-timeout", "1ms")
	restored.until(t, "transaction "+id+" is committed", func(bool, string) bool {
		return strings.Contains(peer(t, "tx", "get", id, "--api", n.api).Out, "committed")
	})
}
