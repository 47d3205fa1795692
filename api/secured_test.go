package api

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"io"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"grapevine/internal/api/access"
	"grapevine/internal/files/homefile"
	"grapevine/internal/test/testkit"
	"grapevine/ledger"
)

// securedWorld is a world with a directory, TLS, and a token for each scope.
type securedWorld struct {
	*world
	tokens map[string]string // by their names, which are their scopes
	roots  *x509.CertPool
	log    *testkit.Buffer
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// newCertificate writes PREFIX.crt and PREFIX.key.
func newCertificate(t testing.TB, prefix string, hosts ...string) *x509.Certificate {
	t.Helper()
	cert, err := access.CreateCertificate(prefix+".crt", prefix+".key", access.Subject{Name: filepath.Base(prefix), Hosts: hosts, Days: 1})
	check(t, err)
	return cert
}

func newSecuredWorld(t *testing.T, edit func(*Config)) *securedWorld {
	t.Helper()
	dir := t.TempDir()
	w := &securedWorld{tokens: map[string]string{}, roots: x509.NewCertPool(), log: new(testkit.Buffer)}
	w.roots.AddCert(newCertificate(t, filepath.Join(dir, "api"), "127.0.0.1", "node.example"))
	for _, scope := range []string{"read", "submit", "operate"} {
		var err error
		w.tokens[scope], err = CreateToken(filepath.Join(dir, homefile.Tokens), scope, scope)
		check(t, err)
	}
	w.world = newWorld(t, func(c *Config) {
		c.Dir, c.Public, c.Access = dir, true, Access{CertFile: homefile.TLSCert, KeyFile: homefile.TLSKey}
		c.Prune, c.Tell = func(ledger.Keep) error { return nil }, func(string, []byte) error { return nil }
		c.Logger = slog.New(slog.NewTextHandler(w.log, &slog.HandlerOptions{Level: slog.LevelDebug}))
		if edit != nil {
			edit(c)
		}
	})
	w.client = w.tlsClient(false)
	t.Cleanup(func() {
		if log := w.log.String(); access.IsToken(log) || strings.Contains(log, w.server.cookie.token) {
			t.Errorf("the log has a token:\n%s", log)
		}
	})
	return w
}

func (w *securedWorld) path(name string) string { return filepath.Join(w.cfg.Dir, name) }

func (w *securedWorld) url(path string) string { return "https://" + w.server.Addr() + path }

// tlsClient returns a client that knows nothing of the cookie.
func (w *securedWorld) tlsClient(http2 bool, certs ...tls.Certificate) *http.Client {
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: w.roots, Certificates: certs}, ForceAttemptHTTP2: http2}
	w.t.Cleanup(transport.CloseIdleConnections)
	return &http.Client{Transport: transport}
}

// open sends a request for a route such as "GET /v1/status", with a token unless it is empty, and with pairs of headers and values.
func (w *securedWorld) open(route, token string, headers ...string) *http.Response {
	w.t.Helper()
	method, url, _ := strings.Cut(route, " ")
	if strings.HasPrefix(url, "/") {
		url = w.url(url)
	}
	r, err := http.NewRequest(method, url, nil)
	check(w.t, err)
	if token != "" {
		r.Header.Set("Authorization", "Bearer "+token)
	}
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	r.Host = cmp.Or(r.Header.Get("Host"), r.Host)
	res, err := w.client.Do(r)
	check(w.t, err)
	return res
}

// expect fails unless the answer to a request has a status, and contains all parts. It returns the body.
func (w *securedWorld) expect(route, token string, status int, parts ...string) string {
	w.t.Helper()
	res := w.open(route, token)
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	check(w.t, err)
	w.want(route, res.StatusCode, string(body), status, parts...)
	if access.IsToken(string(body)) {
		w.t.Errorf("%s: the answer has a token: %s", route, body)
	}
	return string(body)
}

// dialWith returns a client that trusts the node's certificate.
func (w *securedWorld) dialWith(c Credentials) *Client {
	c.CAFile = cmp.Or(c.CAFile, w.path(homefile.TLSCert))
	client, err := DialWith(w.server.Addr(), c)
	check(w.t, err)
	w.t.Cleanup(client.Close)
	return client
}

func (w *securedWorld) restart() {
	w.stop()
	w.run()
}

func copyFile(t testing.TB, from, to string) {
	t.Helper()
	content, err := os.ReadFile(from)
	check(t, err)
	check(t, os.WriteFile(to, content, 0o600))
}
