package main

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/spf13/cobra"

	"grapevine/cmd/internal/cli"
	"grapevine/cmd/internal/cli/clitest"
	"grapevine/internal/api/access"
	"grapevine/testnet/local"
)

func TestEveryCommandThatConnectsTakesCredentials(t *testing.T) {
	clitest.ForEachCommand(newRoot(), func(words []string, c *cobra.Command) {
		connects := c.Flags().Lookup("api") != nil && c.Flags().Lookup("api-public") == nil // otherwise --api is the setting
		if connects && c.Flags().Lookup("token-file") == nil {
			t.Errorf("peer %s has --api, and no credentials: use targetFlags", strings.Join(words, " "))
		}
	})
}

func TestTokenFileForSeveralNodes(t *testing.T) {
	path := filepath.Join(t.TempDir(), "tokens")
	clitest.Write(t, "a.example:1 first\r\nhttps://b.example:1/ second\n", path)
	for addr, want := range map[string]string{"https://a.example:1": "first", "b.example:1": "second", "b.example:2": ""} {
		if got, err := access.ReadClientToken(path, addr); got.Token != want || err != nil {
			t.Errorf("%s: %q, %v, want %q", addr, got.Token, err, want)
		}
	}
	for _, text := range []string{"", "s3cret\ns3cret\n"} {
		clitest.Write(t, text, path)
		if _, err := access.ReadClientToken(path, "a.example:1"); err == nil || strings.Contains(err.Error(), "s3cret") {
			t.Errorf("%q: %v", text, err)
		}
	}
}

// The nodes of a recovery have several operators, each of whom could use the token at its own node.
func TestRecoverySendsNoTokenToSeveralNodes(t *testing.T) {
	var withToken atomic.Int32
	var addrs []string
	for range 2 {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Header.Get("Authorization") != "" {
				withToken.Add(1)
			}
			w.WriteHeader(http.StatusUnauthorized)
		}))
		defer server.Close()
		addrs = append(addrs, server.Listener.Addr().String())
	}
	run := func(variable, value string) clitest.Result {
		cmd := program.Command(t, "chain", "recover", "--api", strings.Join(addrs, ","))
		cmd.Env = append(os.Environ(), variable+"="+value)
		return clitest.Run(t, cmd)
	}
	path := filepath.Join(t.TempDir(), "tokens")
	clitest.Write(t, "s3cret\n", path)
	for variable, value := range map[string]string{"GRAPEVINE_TOKEN": "s3cret", "GRAPEVINE_TOKEN_FILE": path} {
		r := run(variable, value)
		if got := withToken.Load(); got > 0 {
			t.Fatalf("%s: %d nodes have got the token", variable, got)
		}
		r.Want(t, cli.ExitUsage, "ADDRESS TOKEN")
	}
	clitest.Write(t, addrs[0]+" s3cret\n", path)
	if run("GRAPEVINE_TOKEN_FILE", path).Want(t, cli.ExitRefused, addrs[0], addrs[1]); withToken.Load() != 1 {
		t.Errorf("%d nodes have got the token of one", withToken.Load())
	}
}

func TestSecureTestnet(t *testing.T) {
	n := newTestnet(t, 2, "--secure")
	net, err := local.Open(n.dir)
	if err != nil {
		t.Fatal(err)
	}
	addr, home, files := net.Peers[1].API, net.Peers[1].Home, t.TempDir()
	key := "--key=" + net.KeyPath()

	// The operator gives no credentials.
	for _, args := range [][]string{
		{"health", "--ready", "--api", addr}, {"tx", "submit", "hello", key, "--wait", "--api", addr}, {"event", "send", "a", "--api", addr},
		{"ledger", "verify", "--api", addr}, {"backup", filepath.Join(files, "backup"), "--home", home}, {"testnet", "check", "--dir", n.dir},
	} {
		peer(t, args...).Want(t, cli.ExitOK)
	}

	token := strings.TrimSpace(peer(t, "token", "create", "--home", home, "--name", "app", "--scope", "read").Want(t, cli.ExitOK).Out)
	peer(t, "token", "create", "--home", home, "--name", "app", "--scope", "read").Want(t, cli.ExitRefused, "already")
	if list := peer(t, "token", "list", "--home", home).Want(t, cli.ExitOK).Out; !strings.Contains(list, "app") || access.IsToken(list) {
		t.Errorf("the list is\n%s", list)
	}
	var cert certResult
	if err := json.Unmarshal([]byte(peer(t, "cert", "show", "--home", home, "-o", "json").Want(t, cli.ExitOK).Out), &cert); err != nil {
		t.Fatal(err)
	}
	client := func(code int, text string, args ...string) {
		t.Helper()
		cmd := program.Command(t, args...)
		cmd.Env = append(os.Environ(), "GRAPEVINE_TOKEN="+token, "GRAPEVINE_API="+addr)
		if r := clitest.Run(t, cmd).Want(t, code, text); access.IsToken(r.Out + r.Err) {
			t.Errorf("peer %s prints a token: %s%s", args[0], r.Out, r.Err)
		}
	}
	ca, pin := "--tls-ca="+net.CertPath(), "--tls-fingerprint="+cert.Fingerprint
	client(cli.ExitOK, "", "status", ca)
	client(cli.ExitOK, "", "status", "--dir", n.dir, "--peer", "0") // which does not know the variable's token
	client(cli.ExitOK, "", "tx", "submit", "hello", key, pin, "--token-file", net.TokenPath("submit"))
	client(cli.ExitFailed, "needs the scope submit", "tx", "submit", "hello", key, pin)
	client(cli.ExitFailed, "use https://", "status")
	client(cli.ExitUnreachable, "--tls-ca", "status", "--api", "https://"+addr)
	client(cli.ExitUsage, "has a token", "status", "--token-file", token)
	client(cli.ExitUsage, "not its name", "token", "revoke", token, "--home", home)
	client(cli.ExitOK, "", "token", "revoke", "app", "--home", home)
	client(cli.ExitNotFound, "has no token app", "token", "revoke", "app", "--home", home)
	client(cli.ExitRefused, "wrong, revoked", "status", ca)
	client(cli.ExitRefused, "--replace", "cert", "create", "--home", home)
	client(cli.ExitOK, "", "cert", "create", "--home", home, "--replace")
	clitest.Eventually(t, func() bool {
		return strings.Contains(peer(t, "status", "--api", addr, pin).Err, "not the pinned one")
	}, "the peer serves its old certificate")
	if access.IsToken(clitest.Read(t, net.Peers[1].Log())) {
		t.Error("the log has a token")
	}
	n.do(t, "down", "--remove").Want(t, cli.ExitOK)
	if left, _ := os.ReadDir(n.dir); len(left) > 0 {
		t.Errorf("the testnet has left %v", left)
	}
}
