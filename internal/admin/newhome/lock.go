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
	"grapevine/internal/home/origin"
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
	if err := os.RemoveAll(filepath.Join(cfg.Dir, homefile.Restored)); err != nil { // a start without the lock has left it
		return err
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
	if err := checkOrderer(cfg, state); err != nil && !isCopy(cfg, state) {
		return fmt.Errorf("%w; if this home is a copy, first run peer restore --in-place, which creates %s", err, filepath.Join(cfg.Dir, homefile.Restored))
	}
	return nil
}

// IsCopyWithPeers reports whether a home may be an old copy, and knows other peers. Its stored setting "alone" must then be ignored.
func IsCopyWithPeers(cfg node.Config) bool {
	isOther := func(address string) bool { return !strings.HasSuffix(address, genesis.PeerID(cfg.Key.Public())) }
	listed, _ := os.ReadFile(filepath.Join(cfg.Dir, homefile.Restored)) // the node reports an error
	hasPeers := strings.TrimSpace(string(listed)) != "" || homefile.Exists(cfg.Dir, homefile.Neighbours) || slices.ContainsFunc(cfg.Bootstrap, isOther)
	wasCopy := homefile.Exists(cfg.Dir, homefile.RestoredAt) // it still has the backup's settings
	return (cfg.ResetLock || wasCopy || isCopy(cfg, chain.AtGenesis(cfg.Genesis))) && (hasPeers || namesOthers(cfg))
}

// namesOthers reports whether the rules in a home's ledger name another peer. In doubt it returns true.
func namesOthers(cfg node.Config) bool {
	state, err := savedState(cfg)
	return err != nil || slices.ContainsFunc(state.Rules().Keys(), func(k block.PublicKey) bool { return k != cfg.Key.Public() })
}

// isCopy reports whether the node would treat a home as restored, with the ledger in a state, even without the operator's flags.
func isCopy(cfg node.Config, state *chain.State) bool {
	locked, err := ordering.VerifyLock(filepath.Join(cfg.Dir, homefile.Lock), cfg.Genesis.ID(), state.Tip)
	home, _ := origin.Of(origin.Start{ // the node reports errors
		Dir: cfg.Dir, Key: cfg.Key.Public(), IsFirst: !homefile.Exists(cfg.Dir, homefile.Incarnation), Height: state.Tip.Height,
		Locked: locked, HasValidLock: err == nil, IsAmendable: state.Rules().Amendable(),
	})
	return home.IsCopy()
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
