package ordering

import (
	"errors"
	"fmt"
	"io/fs"
	"os"

	"grapevine/block"
	"grapevine/durable"
	"grapevine/ordering/internal/logfile"
)

// Lock stores the last block that the orderer has signed. The file is beside the key and not in
// the ledger. So even an orderer that has lost its ledger does not sign a second block at the same
// height. A Lock is not safe for concurrent use.
type Lock struct {
	path  string        // path of the file; empty: the lock is only in memory
	steps durable.Steps // for fault injection by tests
	log   *logfile.File // the open file; nil: the file has version 1, or does not exist
	state lockState
	err   error // the error of a failed write; the file then has either the old or the new state
}

// ErrNoLock is matched if there is no lock file.
var ErrNoLock = errors.New("no orderer lock")

// CreateLock creates the lock file of an orderer that has signed nothing, at the start of a new
// chain. Only the operator can know that the chain is new. If the file exists, CreateLock does not
// change it, and the error matches fs.ErrExist.
func CreateLock(path string, genesisID block.ID) error {
	return createLock(path, genesisID, nil)
}

func createLock(path string, genesisID block.ID, steps durable.Steps) error {
	s := lockState{genesis: genesisID, id: genesisID}
	if err := steps.Create(path, s.bytes(), 0o600); err != nil {
		return fmt.Errorf("creating orderer lock %s: %w", path, err)
	}
	return nil
}

// LostLock returns a lock at height 0, for an orderer whose lock file is lost. The file is written
// when the orderer signs a block or resets the lock.
func LostLock(path string, genesisID block.ID) *Lock {
	return &Lock{path: path, state: lockState{genesis: genesisID, id: genesisID}}
}

// OpenLock reads the lock file and writes it again. This is necessary because the last process may
// have been killed between a write and its sync: a power failure could then still undo the
// write. If there is no file, the error matches ErrNoLock.
func OpenLock(path string) (*Lock, error) { return openLock(path, nil) }

func openLock(path string, steps durable.Steps) (*Lock, error) {
	s, err := readLockFile(path)
	if err != nil {
		return nil, err
	}
	if err := steps.Replace(path, s.bytes(), 0o600); err != nil {
		return nil, fmt.Errorf("writing orderer lock %s: %w", path, err)
	}
	return &Lock{path: path, steps: steps, state: s}, nil
}

func readLockFile(path string) (lockState, error) {
	raw, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return lockState{}, fmt.Errorf("%w at %s: without it this key signs nothing. If it has never signed a block in this network, run peer start --new-chain; "+
			"else put the lock file back, or, if no other node has the key, start with --reset-lock, which catches up from peers first", ErrNoLock, path)
	}
	if err != nil {
		return lockState{}, fmt.Errorf("reading orderer lock: %w", err)
	}
	s, err := decodeLockFile(raw)
	if err != nil {
		return lockState{}, fmt.Errorf("orderer lock %s: %w: put back an undamaged copy of the latest lock, or, if no other node has the key, move the file away with peer restore --in-place, and start with --reset-lock, which catches up from peers first", path, err)
	}
	return s, nil
}

// VerifyLock checks a lock file without changing it, and returns the height of the lock. It returns
// an error if the file is damaged, belongs to another network, or contradicts a ledger with the given
// tip. If there is no file, the error matches ErrNoLock.
func VerifyLock(path string, genesisID block.ID, tip block.Tip) (height uint64, err error) {
	s, err := readLockFile(path)
	if err != nil {
		return 0, err
	}
	if err := s.checkNetwork(path, genesisID); err != nil {
		return s.height, err
	}
	switch (&Lock{state: s}).statusAt(tip) {
	case lockBehind:
		return s.height, fmt.Errorf("orderer lock %s is at height %d, behind the ledger's %d: it is an old copy, or another node has this key: make sure that no other node has the key, then start with --reset-lock", path, s.height, tip.Height)
	case lockConflict:
		return s.height, fmt.Errorf("orderer lock %s and the ledger have different blocks at height %d: stop the other node that has this key, or put back the lock of this chain", path, min(s.height, tip.Height))
	}
	return s.height, nil
}

func (s lockState) checkNetwork(path string, genesisID block.ID) error {
	if s.genesis != genesisID {
		return fmt.Errorf("orderer lock %s belongs to network %s, not %s: either the file is beside the wrong key, or the genesis has changed: put back the original key or genesis", path, s.genesis, genesisID)
	}
	return nil
}

// MemoryLock returns a lock without a file, for an orderer whose ledger is in memory too.
func MemoryLock(genesisID block.ID) *Lock { return LostLock("", genesisID) }

// Height returns the height of the last signed block.
func (l *Lock) Height() uint64 { return l.state.height }

// ID returns the ID of the last signed block. At height 0 it returns the genesis ID.
func (l *Lock) ID() block.ID { return l.state.id }

// Block returns the last signed block. It returns nil at height 0 and after a reset.
func (l *Lock) Block() *block.Block { return l.state.block }

// advance stores b as the last signed block, first in the file and then in memory. The parent of b
// must be the last signed block. After a failed write, advance refuses all blocks, since the content of
// the file is unknown until the lock is opened again.
func (l *Lock) advance(b *block.Block) error {
	if l.err != nil {
		return l.err
	}
	if b.Genesis != l.state.genesis || b.Height != l.state.height+1 || b.Parent != l.state.id {
		return fmt.Errorf("orderer lock %s is at height %d, block %s: block %s at height %d does not follow it", l.path, l.state.height, l.state.id.Short(), b.ID().Short(), b.Height)
	}
	next := lockState{genesis: l.state.genesis, height: b.Height, id: b.ID(), block: b}
	if l.path == "" {
		l.state = next
		return nil
	}
	if l.log == nil {
		l.log = logfile.New(l.path, lockLogMagic, l.state.genesis)
		l.log.Steps = l.steps
	}
	if err := l.log.Save(next, next); err != nil {
		l.err = fmt.Errorf("writing orderer lock %s: %w; nothing more is signed until the node is started again", l.path, errors.Unwrap(err))
		return l.err
	}
	l.state = next
	return nil
}

// closeLog closes the log, and replaces it by a file of version 1, which is smaller, and which earlier releases can read. After a failed
// write it leaves the file as it is. The lock remains usable.
func (l *Lock) closeLog() error {
	if l.log == nil {
		return nil
	}
	err := l.log.Close()
	if l.log = nil; err != nil || l.err != nil {
		return err
	}
	return l.steps.Replace(l.path, l.state.bytes(), 0o600)
}

// reset sets the lock to the ledger's tip, which must be higher than the lock. Before that, the operator
// must have confirmed that the chain up to the tip is correct, and that this key has signed no block
// above the tip. No confirmation is necessary if the key becomes an orderer's with the next block.
func (l *Lock) reset(tip block.Tip) error {
	next := lockState{genesis: l.state.genesis, height: tip.Height, id: tip.ID}
	if l.path == "" {
		l.state = next
		return nil
	}
	err := l.closeLog()
	if err == nil {
		err = l.steps.Replace(l.path, next.bytes(), 0o600)
	}
	if err != nil {
		return fmt.Errorf("resetting orderer lock %s: %w", l.path, err)
	}
	l.state = next
	return nil
}
