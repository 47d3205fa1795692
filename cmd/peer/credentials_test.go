package main

import (
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/spf13/cobra"

	"grapevine/cmd/internal/cli"
	"grapevine/cmd/internal/cli/clitest"
	"grapevine/internal/api/access"
	"grapevine/internal/client/apiconn"
	"grapevine/internal/test/testkit"
)

// A server with Bob's certificate must not get the token for Alice's node, whichever command asks.
func TestFingerprintOfOneNodeIsNotValidForAnother(t *testing.T) {
	var tokens atomic.Int32
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "" {
			tokens.Add(1)
		}
		w.WriteHeader(http.StatusUnauthorized)
	}))
	defer server.Close()
	alice, bob := strings.Repeat("a", 64), apiconn.Fingerprint(server.Certificate().Raw)
	ask := func(inFile, inFlag string) error {
		path := filepath.Join(t.TempDir(), "tokens")
		clitest.Write(t, server.URL+" s3cret "+inFile+"\n", path)
		cmd := new(cobra.Command)
		c := credentialFlags(cmd)
		if err := cmd.ParseFlags([]string{"--token-file", path, "--tls-fingerprint", inFlag}); err != nil {
			t.Fatal(err)
		}
		client, err := c.dial(server.URL)
		if err != nil {
			return err
		}
		defer client.Close()
		_, err = client.Status(t.Context())
		return err
	}
	if err := ask("", alice+","+bob); cli.ExitCode(err) != cli.ExitUsage || tokens.Load() > 0 {
		t.Fatalf("with both fingerprints in the flag, Bob has got %d tokens: %v", tokens.Load(), err)
	}
	if err := ask(alice, bob); !errors.Is(err, apiconn.ErrTLS) || tokens.Load() > 0 {
		t.Fatalf("with Alice's fingerprint in the file, Bob has got %d tokens: %v", tokens.Load(), err)
	}
	if err := errors.Join(ask(bob, alice), ask("", bob)); tokens.Load() != 2 {
		t.Errorf("the pinned server has got %d of 2 tokens: %v", tokens.Load(), err)
	}
}

// Bob answers at the address of Alice's node.
func TestCredentialOfOneListedNodeDoesNotReachAnother(t *testing.T) {
	var got atomic.Int32
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.URL.Path, "/alice/") && r.Header.Get("Authorization") != "" {
			got.Add(1)
		}
		w.WriteHeader(http.StatusUnauthorized)
	}))
	defer server.Close()
	dir := t.TempDir()
	file := func(name string) string { return filepath.Join(dir, name) }
	alicePin := apiconn.Fingerprint(testkit.Must(access.CreateCertificate(file("alice"), file("key"), access.Subject{Hosts: []string{"127.0.0.1"}, Days: 1})).Raw)
	pins, alice, bob := alicePin+","+apiconn.Fingerprint(server.Certificate().Raw), server.URL+"/alice", server.URL+"/bob"
	clitest.Write(t, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})), file("bob"))
	clitest.Write(t, clitest.Read(t, file("alice"))+clitest.Read(t, file("bob")), file("both"))
	clitest.Write(t, alice+" s3cret\n", file("tokens"))
	clitest.Write(t, alice+" s3cret "+alicePin+"\n", file("pinned"))
	with := func(password, addr string) string { return strings.Replace(addr, "://", "://user:"+password+"@", 1) }
	nodes, passwords := alice+","+bob, with("s3cret", alice)+","+with("other", bob)
	for _, c := range []struct {
		flags            []string
		refused, reaches bool
	}{
		{flags: []string{"--api", passwords, "--tls-fingerprint", pins}, refused: true},
		{flags: []string{"--api", passwords, "--tls-ca", file("both")}, refused: true},
		{flags: []string{"--api", nodes, "--token-file", file("tokens"), "--tls-ca", file("both")}, refused: true},
		{flags: []string{"--api", nodes, "--token-file", file("pinned"), "--tls-ca", file("both")}},
		{flags: []string{"--api", nodes, "--token-file", file("tokens"), "--tls-ca", file("bob")}, reaches: true},
		{flags: []string{"--api", with("s3cret", alice) + "," + with("s3cret", bob), "--tls-ca", file("both")}, reaches: true},
	} {
		got.Store(0)
		cmd := new(cobra.Command)
		list := peerListFlags(cmd)
		if err := cmd.ParseFlags(c.flags); err != nil {
			t.Fatal(err)
		}
		peers, err := list.dial()
		if err == nil {
			peers.Status(t.Context())
			peers.Close()
		}
		if (cli.ExitCode(err) == cli.ExitUsage) != c.refused || (got.Load() > 0) != c.reaches || err != nil && strings.Contains(err.Error(), "s3cret") {
			t.Errorf("%s: Bob has got the credential %d times: %v", c.flags, got.Load(), err)
		}
		// The same holds for a recovery, and for a list in the variable, of which peer status takes the first.
		for _, args := range [][]string{{"chain", "recover", "--api", c.flags[1]}, {"chain", "recover"}, {"block", "watch"}, {"status"}} {
			got.Store(0)
			t.Setenv("GRAPEVINE_API", c.flags[1])
			if slices.Contains(args, "--api") {
				t.Setenv("GRAPEVINE_API", bob)
			}
			root := newRoot()
			root.SetArgs(append(args, c.flags[2:]...))
			root.SetErr(io.Discard)
			text := fmt.Sprint(root.ExecuteContext(t.Context()))
			if strings.Contains(text, "pose as") != c.refused || (got.Load() > 0) != c.reaches || strings.Contains(text, "s3cret") {
				t.Errorf("%s with %s: Bob has got the credential %d times: %s", args, c.flags, got.Load(), text)
			}
		}
	}
}
