package client_test

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"iter"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/api"
	"grapevine/block"
	"grapevine/client"
	"grapevine/internal/api/access"
	"grapevine/internal/test/testkit"
	"grapevine/mempool"
)

// renewingClient returns a client whose certificate expires after a minute, and was renewed in its file before that.
func renewingClient(t *testing.T, n *network) (running *client.Client, fresh func() *client.Client) {
	dir := t.TempDir()
	path := func(name string) string { return filepath.Join(dir, name) }
	write := func(name string, blocks ...*pem.Block) {
		var text []byte
		for _, b := range blocks {
			text = append(text, pem.EncodeToMemory(b)...)
		}
		if err := os.WriteFile(path(name), text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	caPublic, caKey, _ := ed25519.GenerateKey(nil)
	ca := &x509.Certificate{Subject: pkix.Name{CommonName: "CA"}, NotAfter: time.Now().Add(24 * time.Hour), IsCA: true, BasicConstraintsValid: true}
	write("ca.crt", &pem.Block{Type: "CERTIFICATE", Bytes: testkit.Must(x509.CreateCertificate(rand.Reader, ca, ca, caPublic, caKey))})
	issue := func(lasts time.Duration) {
		public, key, _ := ed25519.GenerateKey(nil)
		leaf := &x509.Certificate{Subject: pkix.Name{CommonName: "billing"}, NotAfter: time.Now().Add(lasts)}
		write("billing.pem", &pem.Block{Type: "CERTIFICATE", Bytes: testkit.Must(x509.CreateCertificate(rand.Reader, leaf, ca, public, caKey))},
			&pem.Block{Type: "PRIVATE KEY", Bytes: testkit.Must(x509.MarshalPKCS8PrivateKey(key))})
	}
	testkit.Must(access.CreateCertificate(path("api.crt"), path("api.key"), access.Subject{Name: "a", Hosts: []string{"localhost"}, Days: 2}))

	p, memory := n.peers["a"], api.NewMemory()
	server := testkit.Must(api.Listen(api.Config{
		Listener: memory, Genesis: n.genesis, Ledger: p.ledger, Pool: p.pool,
		Submit: func(_ context.Context, txs []*block.Tx) ([]mempool.Verdict, error) { return n.submit(p, txs), nil },
		Access: api.Access{CertFile: path("api.crt"), KeyFile: path("api.key"), ClientCAFile: path("ca.crt"), ClientScopes: []string{"CA/billing=submit"}},
	}))
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- server.Run(ctx) }()
	t.Cleanup(func() { cancel(); <-ended })

	fresh = func() *client.Client {
		c := testkit.Must(client.New(client.Config{Peers: []string{"localhost"}, CAFile: path("api.crt"), CertFile: path("billing.pem"), Dial: memory.DialContext}))
		t.Cleanup(c.Close)
		return c
	}
	issue(time.Minute)
	running = fresh()
	testkit.Must(running.Height(t.Context()))
	issue(12 * time.Hour)
	return running, fresh
}

// The peer checks the handshake's certificate at each request, and the client reads its file only for a handshake.
func TestRenewedCertificateServesCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, fresh := renewingClient(t, newNetwork(t, "test", "a"))
		const calls = 60
		failed, last := 0, error(nil)
		for range calls {
			time.Sleep(10 * time.Second)
			if _, last = c.Height(t.Context()); last != nil {
				failed++
			}
		}
		testkit.Must(fresh().Height(t.Context())) // the file is valid
		if failed > 0 {
			t.Errorf("%d of %d calls have failed, although the certificate was renewed in time; the last one: %v", failed, calls, last)
		}
	})
}

func TestRenewedCertificateServesStreams(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(t, "test", "a")
		c, _ := renewingClient(t, n)
		defer time.AfterFunc(2*time.Minute, func() { n.grow("1") }).Stop()
		next, stop := iter.Pull2(c.Blocks(t.Context(), 1))
		defer stop()
		if _, err, _ := next(); err != nil {
			t.Errorf("the stream has ended, although the certificate was renewed in time: %v", err)
		}
	})
}
