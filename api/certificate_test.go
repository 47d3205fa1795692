package api

import (
	"crypto/tls"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"grapevine/internal/access"
	"grapevine/internal/homefile"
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
