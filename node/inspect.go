package node

import (
	"errors"
	"io/fs"
	"path/filepath"

	"grapevine/chain"
	"grapevine/internal/files/homefile"
	"grapevine/ledger"
	"grapevine/mempool"
	"grapevine/ordering"
	"grapevine/p2p"
)

// Inspect makes the checks of a start on a data directory, without changing it. In contrast to Verify, it reads no old
// blocks. It returns the state of the chain, which is nil if the ledger cannot be opened, and an error for each fault.
// One of them matches ledger.ErrHeld if a node has the directory open. The configuration must pass Check.
func Inspect(cfg Config) (state *chain.State, faults []error) {
	path := func(name string) string { return filepath.Join(cfg.Dir, name) }
	note := func(_ any, err error) {
		if err != nil {
			faults = append(faults, err)
		}
	}
	note(cfg.checkOwner())

	l, err := ledger.OpenReader(ledger.Config{Dir: path(ledgerDir), Genesis: cfg.Genesis, Start: cfg.initialState()})
	if err != nil {
		return nil, append(faults, err)
	}
	state = l.State()

	if hasHadSoloTurn(state, cfg.Key.Public()) { // without its lock, such an orderer starts and signs nothing
		note(ordering.VerifyLock(path(lockFile), cfg.Genesis.ID(), state.Tip))
	} else {
		note(cfg.verifyLock(path(lockFile), true, state))
	}
	if _, err := ordering.VerifyLog(path(homefile.VoteLog), cfg.Genesis.ID()); !errors.Is(err, fs.ErrNotExist) {
		note(nil, err)
	}
	if _, isSettled, err := readEvidence(path(homefile.Evidence), state); isSettled {
		note(nil, err)
	}
	note(mempool.Verify(path(journalDir), cfg.Genesis.ID()))
	note(p2p.SavedIncarnation(cfg.Dir))
	note(nil, l.Close())
	return state, faults
}
