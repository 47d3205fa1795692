package main

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"grapevine/api"
	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/cmd/internal/cli"
	"grapevine/cmd/internal/cli/clitest"
	"grapevine/testnet/local"
)

// clientsPage returns docs/clients.md with the node's address in its programs.
func clientsPage(t *testing.T, api string) string {
	t.Helper()
	return strings.ReplaceAll(clitest.Read(t, "..", "..", "docs", "clients.md"), "127.0.0.1:9700", api)
}

// programIn joins a page's blocks of code in one language, which build on each other.
func programIn(t *testing.T, page, language string) string {
	t.Helper()
	var program strings.Builder
	for _, block := range regexp.MustCompile("(?ms)^```"+language+"\n(.*?)^```$").FindAllStringSubmatch(page, -1) {
		program.WriteString(block[1])
	}
	if program.Len() == 0 {
		t.Fatalf("docs/clients.md has no code in %s", language)
	}
	return program.String()
}

// interpreter returns the first of these programs that can run a line of code, or skips the test.
func interpreter(t *testing.T, flag, line string, names ...string) string {
	t.Helper()
	for _, name := range names {
		if exec.CommandContext(t.Context(), name, flag, line).Run() == nil {
			return name
		}
	}
	t.Skipf("no %s here runs: %s", names[0], line)
	return ""
}

// TestClientsOfThePage runs the programs of docs/clients.md.
func TestClientsOfThePage(t *testing.T) {
	net, err := local.Open(newTestnet(t, 1).dir)
	if err != nil {
		t.Fatal(err)
	}
	page, dir := clientsPage(t, net.Peers[0].API), t.TempDir()
	t.Setenv("GRAPEVINE_API", net.Peers[0].API)
	t.Setenv("PATH", filepath.Dir(program.Path(t))+":"+os.Getenv("PATH"))
	run := func(t *testing.T, text, name string, args ...string) string {
		t.Helper()
		file := filepath.Join(t.TempDir(), name)
		clitest.Write(t, text, file)
		ctx, cancel := context.WithTimeout(t.Context(), hang)
		defer cancel()
		cmd := exec.CommandContext(ctx, args[0], append(args[1:], file)...)
		cmd.Dir = dir
		return clitest.Run(t, cmd).Want(t, cli.ExitOK).Out
	}
	committed := func(t *testing.T, out, payload string) {
		t.Helper()
		id, _, _ := strings.Cut(out, " committed")
		if want := regexp.MustCompile(`(?s)^` + id + ` committed in block (\d+)\nblock \d+ \[.*'` + payload + `'.*\]\n$`); len(id) != 64 || !want.MatchString(out) {
			t.Errorf("it printed\n%s\nwant it committed, and %s in its block", out, payload)
		}
	}
	t.Run("sh", func(t *testing.T) {
		interpreter(t, "--version", "", "curl")
		if out := run(t, programIn(t, page, "sh"), "a.sh", "sh"); !strings.Contains(out, `"status":"committed"`) {
			t.Errorf("it printed %s", out)
		}
	})
	t.Run("js", func(t *testing.T) {
		node := interpreter(t, "-e", "parseInt(process.versions.node) >= 20 || process.exit(1)", "node", "nodejs")
		committed(t, run(t, programIn(t, page, "js"), "a.mjs", node), "hello from JavaScript")
	})
	t.Run("python", func(t *testing.T) {
		python := interpreter(t, "-c", "import cryptography", "python3", "/usr/bin/python3")
		text := programIn(t, page, "python")
		committed(t, run(t, text, "a.py", python), "hello from Python")

		// With the key of peer tx submit.
		const generated = "Ed25519PrivateKey.generate()"
		loaded := regexp.MustCompile("`(Ed25519PrivateKey.from_private_bytes.*?)`").FindStringSubmatch(page)
		if loaded == nil || !strings.Contains(text, generated) {
			t.Fatal("docs/clients.md does not say how Python makes a key and reads one")
		}
		key, err := sig.LoadOrCreateKey(filepath.Join(dir, "client.key"))
		if err != nil {
			t.Fatal(err)
		}
		out := run(t, strings.Replace(text, generated, loaded[1], 1), "b.py", python)
		committed(t, out, "hello from Python")
		id, err := block.ParseID(out[:64])
		if err != nil {
			t.Fatal(err)
		}
		client := api.Dial(net.Peers[0].API)
		defer client.Close()
		if tx, err := client.Tx(t.Context(), id); err != nil || tx.Tx.GetSender() != key.Public().String() {
			t.Errorf("the sender is %s, %v: want %s", tx.GetTx().GetSender(), err, key.Public())
		}
	})
}
