package node

import (
	"context"
	"errors"
	"path/filepath"
	"strings"
	"testing"
	"time"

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

// A peer has stored evidence against an orderer that only an abandoned branch has named. After it has fetched the administrators' chain,
// it starts, does not halt, and Verify accepts the file. A wrong signature still counts as damage.
func TestEvidenceOfAnAbandonedBranch(t *testing.T) {
	orderer, other := sig.NewKey([32]byte{1}), sig.NewKey([32]byte{4})
	g, err := genesis.New(genesis.Genesis{
		ChainID: "test", Admission: genesis.Admission{Type: "open"},
		Ordering:       genesis.Ordering{Type: "solo", Orderer: genesis.PeerID(orderer.Public())},
		Administrators: genesis.Administrators{Keys: []string{genesis.PeerID(orderer.Public())}, Threshold: 1},
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, rules := range []uint32{0, 1} { // both branches may have had the same number of changes
		signed := func(nonce uint64) block.SignedHeader {
			tx := other.SignTx(g.ID(), block.TxFields{Nonce: nonce, Expiry: 5})
			h := chain.AtGenesis(g).Draft(1, other.Public(), []*block.Tx{tx})
			h.Params = rules
			return other.SignHeader(h)
		}
		cfg, e := Config{Genesis: g, Key: sig.NewKey([32]byte{3}), Dir: t.TempDir()}, chain.Equivocation(signed(1), signed(2))
		start := func() error {
			if err := ordering.WriteEvidence(filepath.Join(cfg.Dir, "evidence"), e.Encode()); err != nil {
				t.Fatal(err)
			}
			n, err := New(cfg)
			if err != nil {
				return err
			}
			return errors.Join(n.driver.Halted(), n.Close())
		}
		if err := start(); err != nil {
			t.Fatalf("rules %d: %v", rules, err)
		}
		if _, err := Verify(cfg, nil); err != nil {
			t.Errorf("rules %d: %v", rules, err)
		}
		e.Second.Signature[0]++
		if start() == nil {
			t.Errorf("rules %d: a node starts with damaged evidence", rules)
		}
	}
}

// An orderer that was written for release bc0ae02 drafts with block.Draft. In a network whose rules can change, its block is refused
// by an error that names the remedy, the node does not halt, and the remedy works.
func TestBlockOfAnEarlierOrdererDoesNotHalt(t *testing.T) {
	cfg := soloConfig(t)
	var err error
	cfg.Genesis, err = genesis.New(genesis.Genesis{
		ChainID: "test", Admission: cfg.Genesis.Admission, Ordering: cfg.Genesis.Ordering,
		Administrators: genesis.Administrators{Keys: []string{cfg.Genesis.Ordering.Orderer}, Threshold: 1},
	})
	if err != nil {
		t.Fatal(err)
	}
	proposers := make(manualOrderer)
	cfg.Orderer = proposers
	n, _ := startNode(t, cfg)
	propose, g := <-proposers, cfg.Genesis
	txs := []*block.Tx{cfg.Key.SignTx(g.ID(), block.TxFields{Expiry: 100})}
	for _, limits := range []block.Limits{{}, g.BlockLimits()} { // the first are those of a network before its upgrade
		h := block.Draft(g.ID(), limits, n.Tip(), time.Now().UnixNano(), cfg.Key.Public(), txs)
		if err := propose(t.Context(), block.New(cfg.Key.SignHeader(h), txs)); err == nil || !strings.Contains(err.Error(), "Node.Draft") {
			t.Errorf("the error for a header of version %d is %v", h.Version, err)
		}
	}
	h := n.Draft(time.Now(), cfg.Key.Public(), txs)
	if err := errors.Join(propose(t.Context(), block.New(cfg.Key.SignHeader(h), txs)), n.Ready()); err != nil || n.Tip().Height != 1 {
		t.Errorf("with Node.Draft the height is %d: %v", n.Tip().Height, err)
	}
}

// manualOrderer passes the function that proposes blocks to a test.
type manualOrderer chan func(context.Context, *block.Block) error

func (o manualOrderer) Run(ctx context.Context, propose func(context.Context, *block.Block) error) error {
	o <- propose
	<-ctx.Done()
	return nil
}
