package recovery

import (
	"crypto/ed25519"
	"net"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"golang.org/x/crypto/ssh"
	"golang.org/x/crypto/ssh/agent"

	"grapevine/internal/admin/change"
)

// serveAgent serves a key ring as ssh-agent does. It must run outside a bubble.
func serveAgent(t *testing.T) agent.Agent {
	t.Helper()
	t.Chdir(t.TempDir()) // the path of a socket must be short
	t.Setenv("SSH_AUTH_SOCK", "agent")
	listener, err := net.Listen("unix", "agent")
	if err != nil {
		t.Fatal(err)
	}
	ring := agent.NewKeyring()
	var serving sync.WaitGroup
	t.Cleanup(func() { listener.Close(); serving.Wait() })
	serving.Go(func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			agent.ServeAgent(ring, conn)
			conn.Close()
		}
	})
	return ring
}

func TestAdministratorRecoversThroughAnAgent(t *testing.T) {
	ring := serveAgent(t)
	inNetwork(t, 1, func(n *network) {
		seed := n.administrators[0].Key.Seed()
		private := ed25519.NewKeyFromSeed(seed[:])
		public, _ := ssh.NewPublicKey(private.Public())
		path := filepath.Join(t.TempDir(), "id_ed25519.pub")
		if err := os.WriteFile(path, ssh.MarshalAuthorizedKey(public), 0o644); err != nil {
			t.Fatal(err)
		}
		if err := ring.Add(agent.AddedKey{PrivateKey: private}); err != nil {
			t.Fatal(err)
		}
		key, err := change.LoadKey(path)
		if err != nil {
			t.Fatal(err)
		}
		ring.Lock([]byte("away"))
		if _, err := n.run(Options{Keys: []change.Key{key}}); err == nil || n.member(2).frozen {
			t.Errorf("with a locked agent: got the error %v, want one before an orderer is frozen", err)
		}
		ring.Unlock([]byte("away"))
		n.recovers(Options{Keys: []change.Key{key}})
	})
}
