package api

import (
	"crypto/tls"
	"testing"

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
