package main

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/spf13/cobra"

	"grapevine/cmd/internal/cli"
	"grapevine/cmd/internal/cli/clitest"
	"grapevine/internal/apiconn"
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
