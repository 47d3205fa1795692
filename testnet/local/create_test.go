package local

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"grapevine/block/sig"
	"grapevine/genesis"
	"grapevine/internal/files/homefile"
)

func TestGatewaysAreAmongTheWriters(t *testing.T) {
	binary := filepath.Join(t.TempDir(), "peer") // it gets init --home HOME --genesis FILE
	if err := os.WriteFile(binary, []byte("#!/bin/sh\nmkdir \"$3\" && cp \"$5\" \"$3\"\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	n, err := create(Config{Dir: t.TempDir(), Binary: binary, Peers: 2, Writers: 1, Settings: map[string]string{"gateway": "true"}})
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range n.Peers {
		key, err := sig.LoadOrCreateKey(filepath.Join(p.Home, homefile.GatewayKey))
		text, _ := os.ReadFile(filepath.Join(p.Home, "genesis.json"))
		if err != nil || !strings.Contains(string(text), genesis.PeerID(key.Public())) {
			t.Errorf("the gateway of %s is not in %s: %v", p.Name(), text, err)
		}
	}
}
