package home

import (
	"crypto/ed25519"
	"crypto/x509"
	"encoding/pem"
	"net"
	"os"
	"path/filepath"
	"testing"

	"grapevine/api"
	"grapevine/block/sig"
	"grapevine/genesis"
	"grapevine/internal/files/homefile"
)

// Tools that renew certificates keep them behind links, and so does Kubernetes.
func TestBackupFollowsLinksToTheFilesOfTheAPI(t *testing.T) {
	peer, dir, elsewhere, restored := newOrderer(t), t.TempDir(), t.TempDir(), t.TempDir()
	names := []string{homefile.TLSCert, homefile.TLSKey, homefile.ClientCA, homefile.Tokens}
	for _, name := range names {
		must(t, os.WriteFile(filepath.Join(elsewhere, name), []byte(name), 0o600))
		must(t, os.Symlink(filepath.Join(elsewhere, name), filepath.Join(peer.Dir, name)))
	}
	_, err := Backup(t.Context(), peer, dir, BackupOptions{})
	must(t, err)
	_, err = Restore(t.Context(), dir, restored, RestoreOptions{})
	must(t, err)
	for _, name := range names {
		if got, err := os.ReadFile(filepath.Join(restored, name)); string(got) != name {
			t.Errorf("%s has %q, %v", name, got, err)
		}
	}
}

// Root gives a backup to the owner of the home only if it recognizes the key there.
func TestIdentityInPEMIsRecognized(t *testing.T) {
	seed := [32]byte{1}
	der, err := x509.MarshalPKCS8PrivateKey(ed25519.NewKeyFromSeed(seed[:]))
	must(t, err)
	if got := peerIDOfKey(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})); got != genesis.PeerID(sig.NewKey(seed).Public()) {
		t.Errorf("the peer ID is %s", got)
	}
}

// The setting api is an address to listen on, which need not have a host.
func TestBackupReachesAnAPIOnAllInterfaces(t *testing.T) {
	peer := newOrderer(t)
	peer.API, peer.APIPublic = "127.0.0.1:0", true
	_, err := api.CreateToken(filepath.Join(peer.Dir, homefile.Tokens), "", "read")
	must(t, err)
	_, port, err := net.SplitHostPort(start(t, peer).APIAddr())
	must(t, err)
	peer.API = ":" + port
	_, err = Backup(t.Context(), peer, t.TempDir(), BackupOptions{})
	must(t, err)
}
