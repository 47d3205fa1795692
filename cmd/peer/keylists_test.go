package main

import (
	"crypto/ed25519"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/pflag"
	"golang.org/x/crypto/ssh"

	"grapevine/block/sig"
	"grapevine/cmd/internal/cli"
	"grapevine/cmd/internal/cli/clitest"
	"grapevine/genesis"
	"grapevine/internal/admin/change"
)

// The comment of an OpenSSH key may have commas. It must not swallow the key after a comma, which would then remain a writer.
func TestListsWithOpenSSHKeys(t *testing.T) {
	var lines, ids []string
	second := sig.Generate().Public()
	for _, public := range [][32]byte{sig.Generate().Public(), second} {
		key, err := ssh.NewPublicKey(ed25519.PublicKey(public[:]))
		if err != nil {
			t.Fatal(err)
		}
		lines, ids = append(lines, strings.TrimSpace(string(ssh.MarshalAuthorizedKey(key)))+" me@host"), append(ids, genesis.PeerID(public))
	}
	for list, want := range map[string][]string{
		lines[0] + ", laptop":            ids[:1],
		lines[0] + "," + lines[1]:        ids,
		lines[0] + "," + ids[1]:          ids,
		lines[0] + "," + second.String(): ids,
		lines[0] + " " + ids[0]:          ids[:1],
		lines[0] + " " + ids[0][:14]:     ids[:1],
		lines[0] + " " + ids[1]:          ids[:1],
		lines[0] + second.String():       ids[:1],
		lines[0] + "," + ids[1][:40]:     nil,
		lines[0] + " " + lines[1]:        nil,
	} {
		for _, name := range []string{"admit", "writer"} {
			var d networkDefinition
			flags := pflag.NewFlagSet("", pflag.ContinueOnError)
			d.addFlags(flags)
			if err := flags.Set(name, list); err != nil {
				t.Fatal(err)
			}
			keys, err := change.ParseIDs(name, slices.Concat(d.admit, d.writers))
			if got := change.IDs(keys); (err != nil) != (want == nil) || err == nil && !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want))) {
				t.Errorf("--%s %q: got %v, %v, want %v", name, list, got, err, want)
			}
		}
	}
	if got, err := genesis.ParsePeers([]byte(lines[0] + lines[1])); err == nil {
		t.Errorf("a file with two keys in a line: got %v, want an error", got)
	}
}

func TestFlagNeverTakesASecretInSilence(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	secret := sig.Generate().Public() // a seed that is also a valid public key, as half of them are
	if err := sig.CreateKey(filepath.Join(dir, "shop.key"), sig.NewKey(secret)); err != nil {
		t.Fatal(err)
	}
	run := func(args ...string) clitest.Result {
		cmd := program.Command(t, args...)
		cmd.Dir = dir
		return clitest.Run(t, cmd)
	}
	run("init", "--home", "a", "--administrator", secret.String()).Want(t, cli.ExitUsage, "--administrator has the private key of shop.key")
	run("chain", "propose", "--dir", dir, "--add-writer", secret.String()).Want(t, cli.ExitUsage, "--add-writer has the private key of shop.key")
	for _, flag := range []string{"--add-orderer", "--remove-orderer", "--destroyed", "--ignore"} {
		run("chain", "recover", "--dir", dir, flag, secret.String()).Want(t, cli.ExitUsage, flag+" has the private key of shop.key")
	}
	for _, flag := range []string{"--writer", "--administrator"} {
		run("provision", "network", "net", flag, secret.String()).Want(t, cli.ExitUsage, flag+" has the private key of shop.key")
	}
	run("tx", "watch", "--dir", dir, "--sender", secret.String()).Want(t, cli.ExitUsage, "--sender has the private key of shop.key")
	// A peer ID contains its key, and no list could recognize the secret in it.
	run("key", "show", secret.String()).Want(t, cli.ExitUsage, "the argument has the private key of shop.key")
	if r := run("key", "show", sig.Generate().Public().String()).Want(t, cli.ExitOK); !strings.Contains(r.Err, "the argument has 64 hexadecimal digits") {
		t.Errorf("the warnings of key show are %q", r.Err)
	}
	const commented = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAINdamAGCsQq31Uv+08lkBzoO4XLz2qYjJa8CGmj3B1Ea replaces "
	if r := run("init", "--home", "c", "--admit", commented+genesis.PeerID(sig.Generate().Public())).Want(t, cli.ExitOK); !strings.Contains(r.Err, "--admit has an OpenSSH key whose comment") {
		t.Errorf("the warnings about a comment are %q", r.Err)
	}
	if r := run("init", "--home", "b", "--writer", sig.Generate().Public().String()).Want(t, cli.ExitOK); !strings.Contains(r.Err, "--writer has 64 hexadecimal digits") {
		t.Errorf("the warnings are %q", r.Err)
	}
}
