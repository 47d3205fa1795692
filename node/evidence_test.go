package node

import (
	"errors"
	"path/filepath"
	"strings"
	"testing"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/genesis"
	"grapevine/ordering"
)

func TestStoredEvidenceHaltsAfterRestart(t *testing.T) {
	orderer, dir := sig.NewKey([32]byte{1}), t.TempDir()
	g, err := genesis.New(genesis.Genesis{
		ChainID: "test", Admission: genesis.Admission{Type: "open"},
		Ordering: genesis.Ordering{Type: "solo", Orderer: genesis.PeerID(orderer.Public())},
	})
	if err != nil {
		t.Fatal(err)
	}
	signed := func(nonce uint64) block.SignedHeader {
		tx := sig.NewKey([32]byte{2}).SignTx(g.ID(), block.TxFields{Nonce: nonce, Expiry: 5})
		return orderer.SignHeader(block.Draft(g.ID(), block.Limits{}, block.Tip{ID: g.ID()}, 1, orderer.Public(), []*block.Tx{tx}))
	}
	cfg := Config{Genesis: g, Key: sig.NewKey([32]byte{3}), Dir: dir}
	readyAfterStart := func() error {
		n, err := New(cfg)
		if err != nil {
			t.Fatal(err)
		}
		ready := n.Ready()
		if err := n.Close(); err != nil {
			t.Fatal(err)
		}
		return ready
	}
	if err := readyAfterStart(); err == nil || strings.Contains(err.Error(), "halted") {
		t.Fatalf("without evidence Ready returns %v", err)
	}
	proof := ordering.Equivocation(signed(1), signed(2)).Encode()
	if err := ordering.WriteEvidence(filepath.Join(dir, "evidence"), proof); err != nil {
		t.Fatal(err)
	}
	if err := readyAfterStart(); err == nil || !strings.Contains(err.Error(), "halted at height 1") {
		t.Errorf("with stored evidence Ready returns %v, want that the node halted at height 1", err)
	}
	if err := ordering.WriteEvidence(filepath.Join(dir, "evidence"), proof[:len(proof)-1]); err != nil {
		t.Fatal(err)
	}
	if n, err := New(cfg); err == nil {
		n.Close()
		t.Error("a node starts with damaged evidence")
	}
}

// A data directory belongs to one key. With another key the node does not start, and the error contains both peer
// IDs.
func TestDataDirectoryBelongsToOnePeer(t *testing.T) {
	orderer, other := sig.NewKey([32]byte{1}), sig.NewKey([32]byte{2})
	g, err := genesis.New(genesis.Genesis{
		ChainID: "test", Admission: genesis.Admission{Type: "open"},
		Ordering: genesis.Ordering{Type: "solo", Orderer: genesis.PeerID(orderer.Public())},
	})
	if err != nil {
		t.Fatal(err)
	}
	start := func(dir string, key sig.Key) error {
		n, err := New(Config{Genesis: g, Key: key, Dir: dir})
		if err != nil {
			return err
		}
		return n.Close()
	}
	dir := t.TempDir()
	if err := errors.Join(start(dir, other), start(dir, other)); err != nil {
		t.Fatal(err)
	}
	third := sig.NewKey([32]byte{3})
	if err := start(dir, third); err == nil || !strings.Contains(err.Error(), genesis.PeerID(other.Public())) || !strings.Contains(err.Error(), genesis.PeerID(third.Public())) {
		t.Errorf("with another key: %v", err)
	}
	dir = t.TempDir() // of an earlier release, which recorded no owner, with a lock
	if err := ordering.CreateLock(filepath.Join(dir, "orderer.lock"), g.ID()); err != nil {
		t.Fatal(err)
	}
	if err := start(dir, other); err == nil || !strings.Contains(err.Error(), "orderer's lock") {
		t.Errorf("with a lock and a key that is not the orderer's: %v", err)
	}
	if err := start(dir, orderer); err != nil {
		t.Error(err)
	}
}

// Verify does not report a halt because of evidence against an orderer that has been replaced.
func TestEvidenceAgainstAFormerOrdererIsDescribed(t *testing.T) {
	former, next := sig.NewKey([32]byte{1}).Public(), sig.NewKey([32]byte{2}).Public()
	e := &chain.Evidence{First: block.SignedHeader{Header: block.Header{Height: 1, Producer: former}}}
	for orderer, halts := range map[block.PublicKey]bool{former: true, next: false} {
		state := chain.New(&chain.Rules{Orderers: []block.PublicKey{orderer}, Threshold: 1})
		if text := describeEvidence(e, state); strings.Contains(text, "appends no more blocks") != halts {
			t.Errorf("halts: %v, and the text is %q", halts, text)
		}
	}
}
