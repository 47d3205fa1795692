package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/client"
	"grapevine/cmd/internal/cli"
	"grapevine/cmd/internal/cli/clitest"
	"grapevine/internal/test/testkit"
)

// TestClients runs the programs of docs/clients.md and the audit log against one network. internal/test/clientsuite tests the clients themselves.
func TestClients(t *testing.T) {
	if testing.Short() {
		t.Skip("-short: it starts a network, and needs Node.js and Python")
	}
	n := newClientNetwork(t)
	t.Setenv("GRAPEVINE_API", n.api)
	t.Setenv("PATH", filepath.Dir(program.Path(t))+":"+os.Getenv("PATH"))
	t.Setenv("PYTHONDONTWRITEBYTECODE", "1")
	t.Setenv("PYTHONPATH", inCheckout("clients/python"))
	t.Run("go", n.testGo)
	t.Run("sh", n.testShell)
	t.Run("streams", n.testStreamsPage)
	t.Run("js", n.testJavaScript)
	t.Run("python", n.testPython)
	t.Run("auditlog", n.testAuditLog)
}

// inCheckout returns the absolute path of a file of the repository.
func inCheckout(path string) string {
	return testkit.Must(filepath.Abs(filepath.Join("..", "..", path)))
}

// programIn joins a page's blocks of code in one language, with the address of the first peer.
func (n *clientNetwork) programIn(t *testing.T, page, language string) string {
	t.Helper()
	var program strings.Builder
	for _, block := range regexp.MustCompile("(?ms)^```"+language+"\n(.*?)^```$").FindAllStringSubmatch(clitest.Read(t, inCheckout(page)), -1) {
		program.WriteString(block[1])
	}
	if program.Len() == 0 {
		t.Fatalf("%s has no code in %s", page, language)
	}
	return strings.ReplaceAll(program.String(), "127.0.0.1:9700", n.api)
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

func findPython(t *testing.T) string {
	python := interpreter(t, "-c", "import cryptography, sys; assert sys.version_info >= (3, 10)", "python3", "/usr/bin/python3")
	return strings.TrimSpace(runIn(t, "", python, "-c", "import sys; print(sys.executable)").Out) // python3 may be a slow wrapper
}

func runIn(t *testing.T, dir string, args ...string) clitest.Result {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), hang)
	defer cancel()
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Dir = dir
	return clitest.Run(t, cmd)
}

// wantDoorOpen checks the output of a program of docs/clients.md, whose block may also have the payloads of the others.
func wantDoorOpen(t *testing.T, r clitest.Result) {
	t.Helper()
	m := regexp.MustCompile(`^[0-9a-f]{64} committed in block (\d+)\n(?:.*door=shut\n)*(?:block (\d+) has door=open\n)+(?:.*door=.*\n)*$`).FindStringSubmatch(r.Want(t, cli.ExitOK).Out)
	if m == nil || m[1] != m[2] {
		t.Errorf("it printed\n%s\nwant it committed, and in its block", r.Out)
	}
}

// goProgram is the program in Go of docs/clients.md.
func goProgram(ctx context.Context, peers []string) error {
	c, err := client.New(client.Config{Peers: peers, Key: sig.Generate()}) // or sig.LoadOrCreateKey
	if err != nil {
		return err
	}
	defer c.Close()
	receipt, err := c.Submit(ctx, []byte("door=open")) // with a random nonce and an expiry
	if err != nil {
		return err
	}
	fmt.Println(receipt.Tx.ID(), "committed in block", receipt.Height, "with code", receipt.Code)

	for batch, err := range c.Txs(ctx, client.Cursor{Height: receipt.Height}, client.Filter{Prefix: []byte("door=")}) {
		if err != nil {
			return err
		}
		for _, entry := range batch.Entries {
			fmt.Println("block", entry.Height, "has", string(entry.Payload))
		}
		break // or store batch.Checkpoint, and continue
	}
	return nil
}

func (n *clientNetwork) testGo(t *testing.T) {
	unindented := func(text string) string { return strings.ReplaceAll(text, "\t", "") }
	if !strings.Contains(unindented(clitest.Read(t, "clients_test.go")), unindented(n.programIn(t, "docs/clients.md", "go"))) {
		t.Error("goProgram is not the program of docs/clients.md")
	}
	ctx, cancel := context.WithTimeout(t.Context(), hang)
	defer cancel()
	if err := goProgram(ctx, []string{n.api}); err != nil {
		t.Fatal(err)
	}
}

func (n *clientNetwork) testShell(t *testing.T) {
	t.Parallel()
	interpreter(t, "--version", "", "curl")
	out := runIn(t, t.TempDir(), "sh", "-ec", n.programIn(t, "docs/clients.md", "sh")).Want(t, cli.ExitOK).Out
	if !regexp.MustCompile(`(?s)"status":"committed".*"door=shut"`).MatchString(out) {
		t.Errorf("it printed %s", out)
	}
}

func (n *clientNetwork) testStreamsPage(t *testing.T) {
	t.Parallel()
	interpreter(t, "--version", "", "curl")
	interpreter(t, "--version", "", "jq")

	script := "SENDER=" + n.sender + "\n" + n.programIn(t, "docs/streams.md", "sh")
	out := runIn(t, t.TempDir(), "sh", "-ec", script).Want(t, cli.ExitOK).Out
	if !regexp.MustCompile(`(?s), code 0.*"end":true`).MatchString(out) {
		t.Errorf("it printed %s", out)
	}
}

func (n *clientNetwork) testJavaScript(t *testing.T) {
	t.Parallel()
	node := interpreter(t, "-e", "parseInt(process.versions.node) >= 20 || process.exit(1)", "node", "nodejs")
	interpreter(t, "--version", "", "npm")
	dir := t.TempDir()
	runIn(t, dir, "npm", "install", "--offline", "--no-audit", "--install-links", "--prefix", ".", inCheckout("clients/js")).Want(t, cli.ExitOK)
	wantDoorOpen(t, runIn(t, dir, node, "--input-type=module", "-e", n.programIn(t, "docs/clients.md", "js")))

	const withAllSettings = `import { Client, generateKey } from "grapevine-client";
		const settings = { keyFile: "client.key", tokenFile: "token" };
		await new Client([process.env.GRAPEVINE_API], { ...settings, key: await generateKey() }).height();`
	runIn(t, dir, node, "--input-type=module", "-e", withAllSettings).Want(t, cli.ExitOK, "no option keyFile", "no option tokenFile")
}

func (n *clientNetwork) testPython(t *testing.T) {
	t.Parallel()
	python := findPython(t)
	wantDoorOpen(t, runIn(t, filepath.Dir(n.keyFile), python, "-c", n.programIn(t, "docs/clients.md", "python")))

	const withText = `import grapevine, sys
client = grapevine.Client([sys.argv[1]], key=grapevine.load_key("client.key"))
client.submit("name=Zo\u00eb")
client.query("", "name")
batch = next(batch for batch in client.txs(prefix="name=") if batch.entries)
assert batch.entries[0].payload == b"name=Zo\xc3\xab"`
	runIn(t, filepath.Dir(n.keyFile), python, "-c", withText, n.api).Want(t, cli.ExitOK)
}

func (n *clientNetwork) testAuditLog(t *testing.T) {
	t.Parallel()
	python, dir := findPython(t), t.TempDir()
	clitest.Write(t, clitest.Read(t, inCheckout("examples/auditlog/auditlog.py")), dir, "auditlog.py")
	clitest.Write(t, string(n.genesis.Bytes()), dir, "genesis.json")
	script := strings.ReplaceAll(n.programIn(t, "examples/auditlog/README.md", "sh"), "python3", cli.ShellQuoted(python))
	lines := strings.Split(strings.TrimSpace(runIn(t, dir, "sh", "-ec", script).Want(t, cli.ExitOK).Out), "\n")
	if listed, proven := lines[len(lines)-2], lines[len(lines)-1]; listed != proven || !strings.Contains(proven, `"alice opened the vault"`) {
		t.Errorf("it has listed %s, and proven %s", listed, proven)
	}
	auditlog := func(args ...string) clitest.Result {
		return runIn(t, dir, append([]string{python, "auditlog.py"}, args...)...)
	}
	auditlog("--log", "other", "verify", "proof.json").Want(t, cli.ExitFailed, "no entry of the log other")
	auditlog("verify", "proof.json", "--writer", n.sender).Want(t, cli.ExitFailed, "is no --writer")
	forged := regexp.MustCompile(`.{12}(.{8}"})`).ReplaceAllString(clitest.Read(t, dir, "proof.json"), "AAAAAAAAAAAA$1")
	clitest.Write(t, forged, dir, "forged.json")
	auditlog("verify", "forged.json").Want(t, cli.ExitCheckFailed)

	// The outbox gets an entry that has expired, one that a crash has left after its commit, and one that no peer has taken.
	key := testkit.Must(sig.LoadKey(filepath.Join(dir, "client.key")))
	expired := key.SignTx(n.genesis.ID(), block.TxFields{Expiry: 1, Payload: []byte("audit/main/expired")})
	c := testkit.Must(client.New(client.Config{Peers: []string{n.api}, Key: key}))
	defer c.Close()
	clitest.Write(t, string(testkit.Must(c.Submit(t.Context(), []byte("audit/main/committed"))).Tx.Bytes()), dir, "outbox", fmt.Sprintf("%020d.tx", 1))
	clitest.Write(t, string(expired.Bytes()), dir, "outbox", fmt.Sprintf("%020d.tx", 2))
	auditlog("--api", n.halted, "append", "held back").Want(t, cli.ExitFailed, "stay in the outbox")
	auditlog("append").Want(t, cli.ExitOK)
	auditlog("append", "odd").Want(t, cli.ExitFailed, "too odd")
	auditlog("append", "last").Want(t, cli.ExitOK)
	texts := regexp.MustCompile(`"text": "(.*)"`).FindAllString(auditlog("list", "--writer", key.Public().String()).Want(t, cli.ExitOK).Out, -1)
	if got := strings.ReplaceAll(strings.Join(texts, ""), `"text":`, ""); got != ` "alice opened the vault" "committed" "expired" "held back" "last"` {
		t.Errorf("the log has%s", got)
	}
}
