package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"grapevine/cmd/internal/cli"
	"grapevine/cmd/internal/cli/clitest"
)

// A network begins with a writer. Its administrator replaces the writer, and lifts the list.
func TestWriters(t *testing.T) {
	dir := t.TempDir()
	shop, bank, list := filepath.Join(dir, "shop.key"), filepath.Join(dir, "bank.key"), filepath.Join(dir, "writers.txt")
	shopID, bankID := newAdministrator(t, shop), newAdministrator(t, bank)
	if err := os.WriteFile(list, []byte("# the bank\n"+bankID+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	n := started(t, "--writer", shopID)
	run := func(args ...string) clitest.Result { t.Helper(); return peer(t, append(args, "--api", n.api)...) }
	prints := func(r clitest.Result, texts ...string) {
		t.Helper()
		for _, text := range texts {
			if out := strings.Join(strings.Fields(r.Want(t, cli.ExitOK).Out), " "); !strings.Contains(out, text) {
				t.Errorf("it printed %s\nwithout %q", r.Out, text)
			}
		}
	}
	isRefused := func(key, id string) {
		t.Helper()
		if r := run("tx", "submit", "no", "--key", key).Want(t, cli.ExitRefused); !strings.Contains(r.Out, "not a writer") || !strings.Contains(r.Out, id) {
			t.Errorf("it printed %s", r.Out)
		}
	}
	propose := []string{"chain", "propose", "--key", n.home + "-administrator.key", "--submit"}

	run("tx", "submit", "one", "--wait", "--key", shop).Want(t, cli.ExitOK)
	isRefused(bank, bankID)
	for _, command := range []string{"submit", "sign", "submit"} { // none of them leaves a key behind
		run("tx", command, "no", "--key", filepath.Join(dir, "mistyped.key")).Want(t, cli.ExitRefused, "mistyped.key does not exist")
	}
	prints(run(append(propose, "--add-writer-file", list, "--remove-writer", shopID)...), "add writer "+bankID, "only 1 key may then write")
	isRefused(shop, shopID)
	run("tx", "load", "--rate", "100", "--duration", "20ms", "--key", bank).Want(t, cli.ExitOK)
	prints(run("chain", "show"), "write_access list", "writer "+bankID, "remove writer "+shopID)
	prints(run(append(propose, "--set", "write_access=open")...), "it is list now", "every key may write")
	run(append(propose, "--remove-writer", shopID)...).Want(t, cli.ExitRefused, "--set write_access=list")
	run("tx", "submit", "two", "--wait", "--key", shop).Want(t, cli.ExitOK)
	run("ledger", "verify").Want(t, cli.ExitOK)
}

// No mistake creates a network in which everybody may write, although writers were asked for.
func TestNewNetworkWithWriters(t *testing.T) {
	dir, id := filepath.Join(t.TempDir(), "net"), newAdministrator(t, filepath.Join(t.TempDir(), "shop.key"))
	peer(t, "init", "--home", dir, "--writer", "").Want(t, cli.ExitUsage, "--writer is empty")
	peer(t, "init", "--home", dir, "--writer", id, "--fixed-rules").Want(t, cli.ExitUsage, "writers need administrators")
	peer(t, "provision", "network", dir, "--writer-file", "").Want(t, cli.ExitUsage, "--writer-file is empty")
	if got := outputOf[provisionedNetwork](t, "provision", "network", dir, "-n", "1", "--writer", id); got.Writers != 1 {
		t.Errorf("the network is %+v", got)
	}
	peer(t, "provision", "network", dir, "-n", "1", "--writer", id).Want(t, cli.ExitOK)
	other := newAdministrator(t, filepath.Join(t.TempDir(), "bank.key"))
	peer(t, "provision", "network", dir, "-n", "1", "--writer", other).Want(t, cli.ExitRefused, "does not have this list of writers")
}

func TestTestnetWithWriters(t *testing.T) {
	n := newTestnet(t, 1, "--writers", "3")
	n.do(t, "load", "--rate", "500", "--duration", "20ms").Want(t, cli.ExitOK)
	stranger := filepath.Join(t.TempDir(), "stranger.key")
	newAdministrator(t, stranger)
	n.do(t, "load", "--rate", "500", "--duration", "20ms", "--key", stranger).Want(t, cli.ExitRefused, "not a writer")
}
