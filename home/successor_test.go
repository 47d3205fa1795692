package home

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"grapevine/archive"
	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/genesis"
	"grapevine/internal/files/homefile"
	"grapevine/ledger"
	"grapevine/node"
	"grapevine/ordering"
)

// succession is a network whose first block replaces its only orderer by another one.
type succession struct {
	founder, successor node.Config
	ledger             *ledger.Ledger
}

func newSuccession(t *testing.T) succession {
	t.Helper()
	founder, successor, administrator := sig.NewKey([32]byte{1}), sig.NewKey([32]byte{2}), sig.NewKey([32]byte{3})
	g, err := genesis.New(genesis.Genesis{
		ChainID: "backups", Ordering: genesis.Ordering{Type: "solo", Orderer: genesis.PeerID(founder.Public())}, Admission: genesis.Admission{Type: "open"},
		Administrators: genesis.Administrators{Keys: []string{genesis.PeerID(administrator.Public())}, Threshold: 1},
	})
	must(t, err)
	l, err := ledger.Open(ledger.Config{Genesis: g})
	must(t, err)
	t.Cleanup(func() { l.Close() })
	s := succession{newPeer(t, founder, g), newPeer(t, successor, g), l}
	change := chain.SignedChange{Change: chain.Change{Rules: l.State().Rules().Number, Steps: []chain.Step{
		{Action: chain.AddOrderer, Key: successor.Public()}, {Action: chain.RemoveOrderer, Key: founder.Public()},
	}}}
	change.Sign(administrator, g.ID())
	s.sign(t, s.founder, change.Tx(administrator, g.ID()))
	return s
}

// sign appends a block of an orderer, and advances its lock.
func (s succession) sign(t *testing.T, orderer node.Config, txs ...*block.Tx) {
	t.Helper()
	state, key, network := s.ledger.State(), orderer.Key, orderer.Genesis.ID()
	if len(txs) == 0 {
		txs = append(txs, key.SignTx(network, block.TxFields{Expiry: state.Tip.Height + 3, Payload: []byte("x")}))
	}
	must(t, s.ledger.Append(block.New(key.SignHeader(state.Draft(state.Tip.TimeNano+1, key.Public(), txs)), txs)))
	must(t, ordering.ResetLock(filepath.Join(orderer.Dir, homefile.Lock), network, s.ledger.Tip()))
}

// The rules of the chain, and not the genesis, say whose backup must keep its lock.
func TestLostLockAfterAChangeOfTheOrderer(t *testing.T) {
	s := newSuccession(t)
	s.sign(t, s.successor)
	afterLoss := func(peer node.Config) error {
		dir, o := t.TempDir(), BackupOptions{Chain: archive.FromLedger(s.ledger)}
		_, err := Backup(t.Context(), peer, dir, o)
		must(t, err)
		must(t, os.Remove(filepath.Join(peer.Dir, homefile.Lock)))
		_, err = Backup(t.Context(), peer, dir, o)
		return err
	}
	if err := afterLoss(s.founder); err != nil {
		t.Errorf("the former orderer needs no lock, but: %v", err)
	}
	wantError(t, afterLoss(s.successor), ErrInvalid, homefile.Lock)
}

// growingChain calls grow after its extent has been read for the first time, and before it is read again.
type growingChain struct {
	archive.Source
	wasRead bool
	grow    func()
}

func (c *growingChain) Extent(ctx context.Context) (network block.ID, base, last uint64, err error) {
	if c.wasRead {
		c.grow()
	}
	c.wasRead = true
	return c.Source.Extent(ctx)
}

// If a peer signs its first block as the only orderer during a backup, the backup does not have this block without its lock.
func TestFirstBlockOfAnOrdererDuringABackup(t *testing.T) {
	s, dir, home := newSuccession(t), t.TempDir(), t.TempDir()
	growing := &growingChain{Source: archive.FromLedger(s.ledger), grow: sync.OnceFunc(func() { s.sign(t, s.successor) })}
	_, err := Backup(t.Context(), s.successor, dir, BackupOptions{Chain: growing})
	must(t, err)
	info, err := Restore(t.Context(), dir, home, RestoreOptions{})
	must(t, err)
	if hasLock := partsOf(t, home)[homefile.Lock] != ""; info.Height != 1 || s.ledger.Tip().Height != 2 {
		t.Errorf("restored height %d of %d, with a lock: %t; want the height before the orderer's first block", info.Height, s.ledger.Tip().Height, hasLock)
	}
}

// The backup of the only orderer keeps its lock if the home has an older one or none. That holds also for the lock of its first block,
// which the ledger does not have yet.
func TestOlderLockDoesNotReplaceTheSavedOne(t *testing.T) {
	for blocks := range 3 {
		s, dir := newSuccession(t), t.TempDir()
		path, network := filepath.Join(s.successor.Dir, homefile.Lock), s.successor.Genesis.ID()
		for range blocks {
			s.sign(t, s.successor)
		}
		update := func() error {
			_, err := Backup(t.Context(), s.successor, dir, BackupOptions{Chain: archive.FromLedger(s.ledger)})
			return err
		}
		must(t, ordering.ResetLock(path, network, block.Tip{Height: s.ledger.Tip().Height + 1, ID: block.ID{1}}))
		must(t, errors.Join(update(), update()))
		before := tree(t, dir)
		must(t, ordering.ResetLock(path, network, s.ledger.Tip()))
		wantError(t, update(), ErrInvalid, homefile.Lock, "older")
		must(t, os.Remove(path))
		if wantError(t, update(), ErrInvalid, homefile.Lock, "missing"); tree(t, dir) != before {
			t.Error("the backup has changed")
		}
	}
}
