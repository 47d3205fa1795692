package api

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"grapevine/internal/api/access"
	"grapevine/internal/files/homefile"
)

// A browser presents its certificate for every page, and sends a simple POST without asking the server first.
func TestOtherPagesDoNotGetTheBrowsersCertificate(t *testing.T) {
	const named = "https://app.example"
	w := newSecuredWorld(t, func(c *Config) {
		newCertificate(t, c.Dir+"/admin")
		copyFile(t, c.Dir+"/admin.crt", c.Dir+"/"+homefile.ClientCA)
		c.Access.ClientCAFile, c.Access.ClientScopes = homefile.ClientCA, []string{"admin=operate"}
		c.Access.Origins, c.Access.Anonymous = []string{"*", named}, "read"
	})
	cert, err := tls.LoadX509KeyPair(w.path("admin.crt"), w.path("admin.key"))
	check(t, err)
	w.client = w.tlsClient(false, cert)
	for origin, counts := range map[string]bool{"": true, w.url(""): true, named: true, "https://other.example": false, "null": false, w.world.url(""): false} {
		res := w.open("POST /v1/events", "", "Origin", origin, "Content-Type", "text/plain")
		if res.Body.Close(); (res.StatusCode != 401) != counts {
			t.Errorf("from %q: %s", origin, res.Status)
		}
	}
}

func TestStreamEndsWithItsCertificate(t *testing.T) {
	for _, name := range []string{"expired", "removed"} {
		dir := t.TempDir()
		inBubble(t, func(c *Config) {
			newCertificate(t, dir+"/api", "localhost")
			newCertificate(t, dir+"/app")
			c.Access = Access{CertFile: dir + "/api.crt", KeyFile: dir + "/api.key", ClientCAFile: dir + "/app.crt", ClientScopes: []string{"app=read"}}
		}, func(w *world) {
			cert, err := tls.LoadX509KeyPair(dir+"/app.crt", dir+"/app.key")
			check(w.t, err)
			if name == "expired" { // the server sleeps through the hours until then
				w.stop()
				time.Sleep(time.Until(cert.Leaf.NotAfter) - time.Minute)
				w.cfg.Listener = NewMemory()
				w.dial = w.cfg.Listener.(*Memory).DialContext
				w.run()
			}
			transport := &http.Transport{DialContext: w.dial, TLSClientConfig: &tls.Config{InsecureSkipVerify: true, Certificates: []tls.Certificate{cert}}}
			defer transport.CloseIdleConnections()
			res, err := (&http.Client{Transport: transport, Timeout: 2 * time.Minute}).Get("https://localhost/v1/blocks")
			check(w.t, err)
			defer res.Body.Close()
			if name == "removed" {
				check(w.t, os.Truncate(w.cfg.Access.ClientCAFile, 0))
			}
			if rest, err := io.ReadAll(res.Body); res.StatusCode != http.StatusOK || !strings.Contains(string(rest), `"unauthenticated"`) {
				w.t.Errorf("%s: %s, and ends with %q, %v", name, res.Status, rest, err)
			}
		})
	}
}

func TestInvalidCertificatesAreThrottledOnOpenRoutes(t *testing.T) {
	dir := t.TempDir()
	inBubble(t, func(c *Config) {
		newCertificate(t, dir+"/api", "localhost")
		newCertificate(t, dir+"/app")
		newCertificate(t, dir+"/stranger")
		c.Access = Access{CertFile: dir + "/api.crt", KeyFile: dir + "/api.key", ClientCAFile: dir + "/app.crt", ClientScopes: []string{"app=read"}}
	}, func(w *world) {
		for _, name := range []string{"stranger", "app"} {
			cert, err := tls.LoadX509KeyPair(dir+"/"+name+".crt", dir+"/"+name+".key")
			check(w.t, err)
			transport := &http.Transport{DialContext: w.dial, TLSClientConfig: &tls.Config{InsecureSkipVerify: true, Certificates: []tls.Certificate{cert}}}
			defer transport.CloseIdleConnections()
			for i := range access.GuessBurst + 1 {
				res, err := (&http.Client{Transport: transport}).Get("https://localhost/healthz")
				check(w.t, err)
				io.Copy(io.Discard, res.Body)
				if res.Body.Close(); res.StatusCode != http.StatusOK || res.Close != (name == "stranger" && i == access.GuessBurst) {
					w.t.Errorf("request %d of %s: %s, closed: %t", i, name, res.Status, res.Close)
				}
			}
		}
	})
}

// A browser presents a certificate to another origin only in the credentials mode "include". It then drops every answer that lacks
// Access-Control-Allow-Credentials.
func TestListedOriginCanUseTheBrowsersCertificate(t *testing.T) {
	const named = "https://app.example"
	w := newSecuredWorld(t, func(c *Config) {
		newCertificate(t, c.Dir+"/admin")
		copyFile(t, c.Dir+"/admin.crt", c.Dir+"/"+homefile.ClientCA)
		c.Access.ClientCAFile, c.Access.ClientScopes = homefile.ClientCA, []string{"admin=submit"}
		c.Access.Origins, c.Access.Anonymous = []string{"*", named}, "read"
	})
	cert, err := tls.LoadX509KeyPair(w.path("admin.crt"), w.path("admin.key"))
	check(t, err)
	w.client = w.tlsClient(false, cert)
	for origin, want := range map[string]string{named: "true", "https://other.example": ""} {
		for _, route := range []string{"GET /v1/status", "OPTIONS /v1/txs"} {
			res := w.open(route, "", "Origin", origin, "Access-Control-Request-Method", "POST")
			res.Body.Close()
			if got := res.Header.Get("Access-Control-Allow-Credentials"); got != want {
				t.Errorf("%s from %s: %s with Access-Control-Allow-Credentials %q, want %q", route, origin, res.Status, got, want)
			}
		}
	}
}

// A shell empties a file before it writes it again, and a request may arrive at any moment between.
func TestRewritingAFileEndsNoStream(t *testing.T) {
	for _, file := range []string{"app.crt", "tokens"} {
		dir, token := t.TempDir(), ""
		inBubble(t, func(c *Config) {
			newCertificate(t, dir+"/api", "localhost")
			newCertificate(t, dir+"/app")
			secret, err := CreateToken(dir+"/tokens", "app", "read")
			if check(t, err); file == "tokens" {
				token = secret
			}
			c.Access = Access{CertFile: dir + "/api.crt", KeyFile: dir + "/api.key", ClientCAFile: dir + "/app.crt", ClientScopes: []string{"app=read"}, TokenFile: dir + "/tokens"}
		}, func(w *world) {
			cert, err := tls.LoadX509KeyPair(dir+"/app.crt", dir+"/app.key")
			check(w.t, err)
			transport := &http.Transport{DialContext: w.dial, TLSClientConfig: &tls.Config{InsecureSkipVerify: true, Certificates: []tls.Certificate{cert}}}
			defer transport.CloseIdleConnections()
			get := func(path string, want int) *http.Response {
				r, _ := http.NewRequestWithContext(w.t.Context(), "GET", "https://localhost"+path, nil)
				r.Header.Set("Authorization", "Bearer "+token)
				res, err := transport.RoundTrip(r)
				if check(w.t, err); res.StatusCode != want {
					w.t.Errorf("%s: %s has %s, want %d", file, path, res.Status, want)
				}
				return res
			}
			stream := get("/v1/blocks?from=1", http.StatusOK)
			defer stream.Body.Close()
			whole, err := os.ReadFile(dir + "/" + file)
			check(w.t, err)
			for _, size := range []int{0, bytes.IndexByte(whole, '\n') + 1, len(whole) / 2} {
				check(w.t, os.WriteFile(dir+"/"+file, whole[:size], 0o600))
				get("/v1/status", http.StatusServiceUnavailable).Body.Close()
				time.Sleep(access.RewriteTime - access.PollInterval)
			}
			check(w.t, os.WriteFile(dir+"/"+file, whole, 0o600))
			get("/v1/status", http.StatusOK).Body.Close()
			time.Sleep(2 * access.RewriteTime)
			w.grow(w.tx("a"))
			if line, err := bufio.NewReader(stream.Body).ReadString('\n'); !strings.Contains(line, `"height":1`) {
				w.t.Errorf("%s: the stream continues with %q, %v", file, line, err)
			}
		})
	}
}
