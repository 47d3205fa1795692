package newhome

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/genesis"
	"grapevine/internal/files/homefile"
	"grapevine/internal/text/errkind"
	"grapevine/ledger"
	"grapevine/node"
	"grapevine/ordering"
)

// CreateLock creates the lock of an orderer whose key has signed no block yet.
func CreateLock(cfg node.Config) error {
	state, err := savedState(cfg)
	if err == nil {
		err = checkOrderer(cfg, state)
	}
	if err != nil {
		return err
	}
	path := filepath.Join(cfg.Dir, homefile.Lock)
	if _, err := os.Stat(path); err == nil {
		return errkind.Refusedf("%s exists, so this key may have signed blocks: start without --new-chain", path)
	}
	if height := state.Tip.Height; height > 0 {
		return errkind.Refusedf("the ledger in %s has %d blocks, so the chain is not new: start with --reset-lock if the key has signed no block above height %d", cfg.Dir, height, height)
	}
	for _, name := range []string{homefile.Restored, homefile.LogUsed} { // a start without the lock has left them
		if err := os.RemoveAll(filepath.Join(cfg.Dir, name)); err != nil {
			return err
		}
	}
	return ordering.CreateLock(path, cfg.Genesis.ID())
}

// savedState returns the state of the chain in the home's ledger, or the state at the genesis if the home has no ledger. It does
// not create a ledger, which would remain even if the node is not started.
func savedState(cfg node.Config) (*chain.State, error) {
	if _, err := os.Stat(filepath.Join(cfg.Dir, homefile.Ledger)); errors.Is(err, fs.ErrNotExist) {
		return chain.AtGenesis(cfg.Genesis), nil
	}
	l, err := ledger.Open(ledger.Config{Dir: filepath.Join(cfg.Dir, homefile.Ledger), Genesis: cfg.Genesis, Logger: cfg.Logger})
	if err != nil {
		return nil, err
	}
	return l.State(), l.Close()
}

// CheckResetLock returns an error if the peer has no lock to reset, since it is not an orderer. A copy may have become one in a
// block that it lacks.
func CheckResetLock(cfg node.Config) error {
	state, err := savedState(cfg)
	if err != nil {
		return err
	}
	if err := checkOrderer(cfg, state); err != nil && !isCopy(cfg) {
		return fmt.Errorf("%w; if this home is a copy, create the empty file %s first", err, filepath.Join(cfg.Dir, homefile.Restored))
	}
	return nil
}

// IsCopyWithPeers reports whether a home may be an old copy, and knows other peers. Its stored setting "alone" must then be ignored.
func IsCopyWithPeers(cfg node.Config) bool {
	isOther := func(address string) bool { return !strings.HasSuffix(address, genesis.PeerID(cfg.Key.Public())) }
	listed, _ := os.ReadFile(filepath.Join(cfg.Dir, homefile.Restored)) // the node reports an error
	wasCopy := hasFile(cfg, homefile.RestoredAt)                        // only the node knows whether its roll call still holds
	return (cfg.ResetLock || wasCopy || isCopy(cfg)) && (strings.TrimSpace(string(listed)) != "" || hasFile(cfg, homefile.Neighbours) || slices.ContainsFunc(cfg.Bootstrap, isOther))
}

// isCopy reports whether a home is marked as restored, has lost its lock, or has never run with its existing key.
func isCopy(cfg node.Config) bool {
	height, err := ordering.VerifyLock(filepath.Join(cfg.Dir, homefile.Lock), cfg.Genesis.ID(), block.Tip{ID: cfg.Genesis.ID()})
	isNew := hasFile(cfg, homefile.Witness) || err == nil && height == 0 && !hasFile(cfg, homefile.Neighbours)
	hasLostLock := hasFile(cfg, homefile.LockUsed) && !hasFile(cfg, homefile.Lock)
	return hasFile(cfg, homefile.Restored) || hasLostLock || !hasFile(cfg, homefile.Incarnation) && !isNew
}

func hasFile(cfg node.Config, name string) bool {
	_, err := os.Stat(filepath.Join(cfg.Dir, name))
	return err == nil
}

// checkOrderer returns an error unless the peer is an orderer in a state of the chain.
func checkOrderer(cfg node.Config, state *chain.State) error {
	rules := state.Rules()
	if rules.IsOrderer(cfg.Key.Public()) {
		return nil
	}
	return errkind.Refusedf("the peer in %s, %s, is not the orderer, which is %s at height %d of its ledger: only the orderer has a lock",
		cfg.Dir, genesis.PeerID(cfg.Key.Public()), rules.OrdererIDs(), state.Tip.Height)
}
