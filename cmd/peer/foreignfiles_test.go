package main

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"grapevine/cmd/internal/cli"
	"grapevine/cmd/internal/cli/clitest"
	"grapevine/internal/files/homefile"
	"grapevine/internal/test/testkit"
)

// A later format may have any content after its version.
func TestNewerFileAsksForAnUpgrade(t *testing.T) {
	testkit.Slow(t)
	const newerJSON = `{"future": {}, "version": 99, "peers": 1}`
	rest := "\x63" + strings.Repeat("x", 1000)

	for _, c := range []struct{ name, content, command string }{
		{homefile.Genesis, newerJSON, "ledger verify --home ."},
		{homefile.Lock, "GVL" + rest, "ledger verify --home ."},
		{homefile.VoteLog, "GVB" + rest, "ledger verify --home ."},
		{homefile.VoteLog, "GVR" + rest, "ledger verify --home ."},
		{homefile.Tokens, "grapevine tokens 99\n", "token list --home ."},
		{"blocks.gva", "GVA" + rest, "ledger verify blocks.gva"},
		{"testnet.json", newerJSON, "testnet status --dir ."},
	} {
		home := filepath.Join(t.TempDir(), "home")
		inited(t, "--home", home)
		grow(t, home, 0)
		clitest.Write(t, c.content, home, c.name)

		r := peerIn(t, home, c.command)
		asks := regexp.MustCompile(`version (is )?99: .*upgrade`).MatchString(r.Err)
		if r.Code == cli.ExitOK || !asks || strings.Contains(r.Err, "good copy") {
			t.Errorf("%s: %+v", c.name, r)
		}
		if clitest.Read(t, home, c.name) != c.content {
			t.Errorf("%s was changed", c.name)
		}
	}
}

func TestRefusalOfAGenesisNamesTheCause(t *testing.T) {
	const comet = `{"genesis_time": "2024-03-04T05:06:07Z", "chain_id": "trade-1"}`
	dir := t.TempDir()
	for _, c := range []struct {
		flag, content, cause string
		code                 int
	}{
		{"--genesis", comet, "--app-genesis", cli.ExitFailed},
		{"--app-genesis", `{"result": {"genesis": ` + comet + `}}`, "jq .result.genesis", cli.ExitUsage},
		{"--app-genesis", `{"genesis": ` + comet + `}`, "jq .genesis", cli.ExitUsage},
		{"--app-genesis", `{"genesis_time": "0001-01-01T00:00:00Z", "chain_id": "a"}`, "is 0001", cli.ExitUsage},
		{"--app-genesis", `{"chain_id": "a", "ordering": {}}`, "belongs in --genesis", cli.ExitUsage},
	} {
		clitest.Write(t, c.content, dir, "file.json")
		peerIn(t, dir, "init --home home "+c.flag+" file.json").Want(t, c.code, c.cause)
	}
}
