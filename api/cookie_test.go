package api

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	"connectrpc.com/connect"

	"grapevine/api/apipb/apipbconnect"
	"grapevine/internal/client/apiconn"
	"grapevine/ledger"
)

// The API is on loopback, behind a proxy. A client of the proxy cannot delete blocks.
func TestProxyClientCannotDeleteBlocks(t *testing.T) {
	var kept []ledger.Keep
	w := newWorld(t, func(c *Config) {
		c.Hosts, c.Dir = []string{"chain.example"}, t.TempDir()
		c.Prune = func(k ledger.Keep) error { kept = append(kept, k); return nil }
	})
	r := w.request(http.MethodPost, apipbconnect.NodePruneLedgerProcedure, `{"keep":"1"}`)
	r.Host = "chain.example"
	r.Header.Set("Content-Type", "application/json")
	r.Header.Set("X-Forwarded-For", "192.0.2.1")
	if status, answer := w.do(r); len(kept) > 0 {
		t.Errorf("status %d, %s: the ledger was told to keep %v", status, answer, kept)
	}
}

// With Restricted, profiles and events need the token. With OpenPrune, pruning does not.
func TestWhatNeedsTheCookie(t *testing.T) {
	for _, changed := range []bool{false, true} {
		dir := t.TempDir()
		w := newWorld(t, func(c *Config) {
			c.Dir, c.Restricted, c.OpenPrune = dir, changed, changed
			c.Prune, c.Tell = func(ledger.Keep) error { return nil }, func(string, []byte) error { return nil }
		})
		path := filepath.Join(dir, cookieFile)
		if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o600 {
			t.Fatalf("the cookie file: %v, %v", info, err)
		}
		for _, c := range []struct {
			method, path, body string
			needsToken         bool
		}{
			{http.MethodPost, apipbconnect.NodePruneLedgerProcedure, `{"keep":"1"}`, !changed},
			{http.MethodPost, apipbconnect.NodeSendEventProcedure, `{"name":"a"}`, changed},
			{http.MethodPost, "/v1/events", `{"name":"a"}`, changed},
			{http.MethodGet, "/debug/pprof/goroutine", "", changed},
			{http.MethodGet, "/v1/status", "", false},
		} {
			right := w.server.cookie.token
			for _, token := range []string{"", "wrong", right} {
				r := w.request(c.method, c.path, c.body)
				r.Header.Set("Content-Type", "application/json")
				r.Header.Set("Authorization", "Bearer "+token)
				if status, answer := w.do(r); (status == http.StatusOK) != (token == right || !c.needsToken) {
					t.Errorf("settings %v, %s with the token %q: status %d, %s", changed, c.path, token, status, answer)
				}
			}
		}
	}
}

// Another server names the cookie file of a node. The client does not send it the token.
func TestCookieGoesOnlyToItsNode(t *testing.T) {
	dir := t.TempDir()
	newWorld(t, func(c *Config) { c.Dir = dir })
	other := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if token := r.Header.Get("Authorization"); token != "" {
			t.Errorf("the other server got %q", token)
		}
		w.Header().Set(apiconn.CookieHeader, filepath.Join(dir, cookieFile))
		w.WriteHeader(http.StatusForbidden)
	}))
	defer other.Close()
	client := Dial(other.URL)
	defer client.Close()
	if _, err := client.PruneLedger(t.Context(), "5"); connect.CodeOf(err) != connect.CodePermissionDenied {
		t.Errorf("the error is %v", err)
	}
}
