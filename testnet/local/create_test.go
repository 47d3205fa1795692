package local

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"grapevine/block/sig"
	"grapevine/genesis"
	"grapevine/internal/files/homefile"
	"grapevine/internal/p2p/emulation"
)

// initProgram returns a program that makes a home with only a genesis.
func initProgram(t *testing.T) string {
	binary := filepath.Join(t.TempDir(), "peer") // it gets init --home HOME --genesis FILE
	if err := os.WriteFile(binary, []byte("#!/bin/sh\nmkdir \"$3\" && cp \"$5\" \"$3\"\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	return binary
}

func TestGatewaysAreAmongTheWriters(t *testing.T) {
	n, err := create(Config{Dir: t.TempDir(), Binary: initProgram(t), Peers: 2, Writers: 1, Settings: map[string]string{"gateway": "true"}})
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

func TestANewTestnetInheritsNoLinks(t *testing.T) {
	dir := t.TempDir()
	links := emulation.Dir(dir)
	describe := func(int) (id, listen string) { return "removed", "/ip4/127.0.0.1/udp/9701/quic-v1" }
	if err := links.Create(1, describe); err != nil {
		t.Fatal(err)
	}

	if _, err := create(Config{Dir: dir, Binary: initProgram(t), Peers: 2}); err != nil {
		t.Fatal(err)
	}
	if table, err := links.Read(); !errors.Is(err, emulation.ErrNoLinks) {
		t.Errorf("got the links %+v and the error %v: want no links", table, err)
	}
}
