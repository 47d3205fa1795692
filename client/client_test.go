package client_test

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"grapevine/client"
	"grapevine/internal/apiconn"
)

// A server with Bob's certificate must not get the token for Alice's peer.
func TestFingerprintOfOnePeerIsNotValidForAnother(t *testing.T) {
	var tokens atomic.Int32
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "" {
			tokens.Add(1)
		}
		w.WriteHeader(http.StatusUnauthorized)
	}))
	defer server.Close()
	alice, bob := strings.Repeat("a", 64), apiconn.Fingerprint(server.Certificate().Raw)
	ask := func(own string) error {
		c, err := client.New(client.Config{
			Peers: []string{server.URL}, Tokens: map[string]string{server.URL: "s3cret"},
			Fingerprint: alice + "," + bob, Fingerprints: map[string]string{server.URL: own},
		})
		if err != nil {
			return err
		}
		defer c.Close()
		_, err = c.Height(t.Context())
		return err
	}
	if err := ask(""); err == nil || !strings.Contains(err.Error(), "in Fingerprints") || tokens.Load() > 0 {
		t.Fatalf("with a list of fingerprints, Bob has got %d tokens: %v", tokens.Load(), err)
	}
	if err := ask(alice); !errors.Is(err, apiconn.ErrTLS) || tokens.Load() > 0 {
		t.Fatalf("with Alice's fingerprint, Bob has got %d tokens: %v", tokens.Load(), err)
	}
	if err := ask(bob); tokens.Load() == 0 {
		t.Errorf("the pinned server has got no token: %v", err)
	}
}
