package ledger

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"sync"
	"sync/atomic"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/genesis"
)

// Errors that callers distinguish.
var (
	// ErrNotFound is matched if the ledger does not have the requested block or transaction.
	ErrNotFound = errors.New("not in the ledger")
	// ErrAmbiguous is matched if several IDs have the requested prefix.
	ErrAmbiguous = errors.New("more than one ID in the ledger has this prefix")
	// ErrGap is matched if blocks are missing between the tip and a block.
	ErrGap = chain.ErrGap
	// ErrFork is matched if a block belongs to another branch than the ledger's chain.
	ErrFork = chain.ErrFork
	// ErrInvalid is matched if a block violates a rule that depends on the chain, or if its
	// body does not match its header.
	ErrInvalid = chain.ErrInvalid
	// ErrWrongNetwork is matched if the directory contains the ledger of another network.
	ErrWrongNetwork = errors.New("another network's ledger")
	// ErrHeld is matched if another process has locked the directory.
	ErrHeld = errors.New("held by another process")
	// ErrCorrupt is matched if the files in the directory are damaged.
	ErrCorrupt = errors.New("damaged")
	// ErrFailed is matched after a commit has failed. The state on disk is then unknown until
	// the ledger is opened again.
	ErrFailed = errors.New("the ledger accepts no more blocks until it is opened again")
	// ErrClosed is matched after the ledger was closed.
	ErrClosed = errors.New("ledger is closed")
)

// Config configures a ledger. Genesis is required.
type Config struct {
	// Dir is the directory of the ledger. It is created if it does not exist, and must contain
	// nothing else. If Dir is empty, the chain is stored in memory, and so is not durable.
	Dir string
	// Memory stores the chain if Dir is empty. A ledger can then be closed and opened again, as
	// with a directory. Only one ledger at a time may use it. Nil means that Close discards the
	// chain.
	Memory *Memory
	// Genesis is the genesis of the network.
	Genesis *genesis.Genesis
	// Start is the state of the chain before the ledger's first block. Nil means the state at the genesis, with rules that
	// never change.
	Start *chain.State
	// Keep says how much of the chain Prune keeps: see SetKeep. If the disk is full, Open deletes the rest, and need not fail.
	Keep Keep
	// MayBeFull makes Open neither prune nor fail if the disk has no room for a block. The caller then calls MakeRoom.
	MayBeFull bool
	// Logger receives each deletion of blocks, and Badger's log lines: errors and warnings at level WARN, and all others at
	// level DEBUG. Nil discards them.
	Logger *slog.Logger
}

func (c Config) withDefaults() Config {
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	if c.Start == nil && c.Genesis != nil {
		c.Start = chain.AtGenesis(c.Genesis)
	}
	return c
}

// Ledger is an open ledger. It is safe for concurrent use. The blocks that it returns are
// shared, and must not be modified.
type Ledger struct {
	start          *chain.State                  // the state before the first block
	equivalentFile func(block.ID) (string, bool) // method EquivalentFile of the network's genesis.Genesis
	db             database
	cache          blockCache
	recentTxs      txFilter // blocks are added before setState
	log            *slog.Logger

	unexpired atomic.Uint64 // transactions in blocks below this height have expired
	lifetime  atomic.Uint64 // the longest lifetime that the rules have ever allowed
	retained  atomic.Uint64 // see Retain
	isJoining atomic.Bool   // see SetJoining
	keep      atomic.Pointer[Keep]
	diskSize  atomic.Pointer[diskSize] // the last result of DiskBytes; nil: there is none, or it is outdated

	// commitLock is a mutex, which Append, Commit and Close hold. It is a channel with a buffer
	// for one value: sending a value locks it, and receiving the value unlocks it. It is not a
	// sync.Mutex because in a simulation with virtual time a goroutine that waits for a sync.Mutex
	// stops the clock, and a commit waits for other goroutines while it holds the lock.
	commitLock chan struct{}
	pruneLock  chan struct{}    // like commitLock, for Prune, Install and Close; it is locked before commitLock
	failed     error            // guarded by commitLock; error of a failed commit, after which no block is accepted
	unreleased unreleasedBodies // guarded by commitLock
	warmUp     warmUp           // guarded by commitLock
	measureAt  uint64           // guarded by commitLock; height at which beginSpanIfFull measures the newest span again

	advancedLock sync.Mutex
	advanced     chan struct{} // guarded by advancedLock; closed and replaced when the tip changes
}

// Open opens the ledger of a network, or creates it. The error matches ErrWrongNetwork if the
// directory belongs to another network, ErrHeld if another process has locked it, and
// ErrCorrupt if its files are damaged. Open checks only the tables, the ends of the logs and the
// last block, and large tables only in part: see Damaged. Verify checks everything.
func Open(cfg Config) (*Ledger, error) {
	l, err := openAndLoad(cfg, openDirectory)
	mayPrune := cfg.Keep != Keep{} || cfg.MayBeFull
	if errors.Is(err, errNoSpace) && mayPrune {
		l, err = openAndLoad(cfg, openFullDirectory(err))
	}
	if err != nil {
		return nil, err
	}

	if !cfg.MayBeFull {
		if err := l.MakeRoom(func() uint64 { return math.MaxUint64 }); err != nil {
			return nil, errors.Join(err, l.Close())
		}
	}

	l.db.readErrors.log, l.db.readErrors.logged = l.log, map[string]bool{}
	l.warmUpIfRecentlyLoaded()
	return l, nil
}

// openAndLoad opens a ledger, and completes what a crash has interrupted.
func openAndLoad(cfg Config, useDirectory func(Config) (storage, error)) (*Ledger, error) {
	l, err := open(cfg, useDirectory)
	if err != nil {
		return nil, err
	}

	l.SetKeep(cfg.Keep)
	err = l.load()
	if err == nil {
		err = l.finishPruning()
	}
	if err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return l, nil
}

// load checks that the database belongs to this network, and reads the tip.
func (l *Ledger) load() error {
	if err := l.checkNetwork(); err != nil {
		return err
	}
	if err := errors.Join(l.db.checkPrevious(), l.continuePrevious()); err != nil {
		return err
	}
	if err := l.loadTip(); err != nil {
		return err
	}
	if tip := l.Tip().Height; l.Base() > tip+1 {
		return l.db.corruptError("the blocks below height %d were pruned, and the tip has height %d", l.Base(), tip)
	}
	l.unexpired.Store(l.State().UnexpiredFrom())
	l.lifetime.Store(l.State().LongestLifetime())
	l.resetFilter(l.State())
	if err := l.loadUnindexed(); err != nil {
		return err
	}
	return l.db.resize()
}

// open opens the store of the newest span, and does not read from it. If the ledger is in a directory, open calls useDirectory, such as
// openDirectory.
func open(cfg Config, useDirectory func(Config) (storage, error)) (*Ledger, error) {
	cfg = cfg.withDefaults()
	if cfg.Genesis == nil {
		return nil, errors.New("opening ledger: no genesis given")
	}
	l := newLedger(cfg.Start, cfg.Genesis.EquivalentFile, cfg.Dir, nil)
	l.log = cfg.Logger
	if cfg.Dir == "" {
		l.db.name = "in memory"
		if cfg.Memory == nil {
			cfg.Memory = NewMemory()
		}
		l.db.storage = memoryStorage{cfg.Memory, l.start.Tip.Height + 1}
	} else {
		var err error
		if l.db.storage, err = useDirectory(cfg); err != nil {
			return nil, err
		}
	}
	if err := l.db.openSpans(); err != nil {
		return nil, errors.Join(err, l.db.storage.unlock())
	}
	return l, nil
}

// newLedger returns a ledger whose stores are not open yet.
func newLedger(start *chain.State, equivalentFile func(block.ID) (string, bool), name string, s storage) *Ledger {
	l := &Ledger{
		start: start, equivalentFile: equivalentFile, db: database{name: name, storage: s},
		commitLock: make(chan struct{}, 1), pruneLock: make(chan struct{}, 1), advanced: make(chan struct{}),
	}
	l.db.state.Store(l.start)
	l.recentTxs.reset(math.MaxUint64) // the filter answers nothing until load
	l.keep.Store(&Keep{})
	return l
}

// checkNetwork checks that the database belongs to this network. If the database is new, it
// writes the metadata.
func (l *Ledger) checkNetwork() error {
	meta, err := l.db.get([]byte(keyMeta))
	if errors.Is(err, ErrNotFound) {
		return l.initMetadata()
	}
	if err != nil {
		return l.db.corruptError("%w", err)
	}
	return l.checkMeta(meta)
}

// checkMeta returns an error if the metadata belongs to another format or network.
func (l *Ledger) checkMeta(meta []byte) error {
	version, id, err := decodeMeta(meta)
	switch {
	case err != nil:
		return l.db.corruptError("%w", err)
	case version < formatVersion || version > spansVersion:
		return fmt.Errorf("ledger %s has format %d: this software reads formats %d to %d: upgrade this program", l.db.name, version, formatVersion, spansVersion)
	case id != l.network():
		remedy := "give the node the other genesis file, or another directory"
		if _, sameContent := l.equivalentFile(id); sameContent {
			remedy = "the two genesis files have the same content but different bytes, since an editor or a copy has changed one of them: put back the genesis.json with which this ledger was created, or if that is the changed file, create a new home with the original file"
		}
		return fmt.Errorf("ledger %s: %w: it belongs to genesis %s, this node's is %s: %s", l.db.name, ErrWrongNetwork, id, l.network(), remedy)
	}
	return nil
}

// initMetadata writes the metadata of a new ledger.
func (l *Ledger) initMetadata() error {
	empty := true
	if err := l.db.eachKey(nil, func([]byte) bool { empty = false; return false }); err != nil {
		return l.db.corruptError("%w", err)
	}
	if !empty {
		return l.db.corruptError("it holds a Badger database without a ledger's metadata")
	}
	if err := l.db.spans.commit([]write{{[]byte(keyMeta), metaValue(l.network(), formatVersion)}}); err != nil {
		return fmt.Errorf("creating ledger %s: %w", l.db.name, err)
	}
	return nil
}

// Close waits for current reads and appends, and closes the database. After that, other methods
// return ErrClosed, and Close returns nil. If the disk has failed, Close returns an error after
// some seconds. Then the directory stays locked until the process ends.
func (l *Ledger) Close() error {
	l.pruneLock <- struct{}{}
	defer func() { <-l.pruneLock }()
	l.commitLock <- struct{}{}
	defer func() { <-l.commitLock }()
	l.warmUp.stop()
	return l.db.close()
}

// Tip returns the tip of the chain, which is the last durable block. Before the first block, it has height 0 and the genesis
// ID.
func (l *Ledger) Tip() block.Tip { return l.State().Tip }

// State returns the state of the chain at the last durable block: the tip, and the rules for the next block.
func (l *Ledger) State() *chain.State { return l.db.state.Load() }

// StartState returns the state of the chain before its first block.
func (l *Ledger) StartState() *chain.State { return l.start }

// Base returns the lowest height whose block the ledger has, with all blocks from there to the tip. In an empty ledger it is the height of
// the first block that the ledger will get.
func (l *Ledger) Base() uint64 { return l.db.base.Load() }

func (l *Ledger) network() block.ID { return l.start.Rules().Network }

// Advanced returns a channel that is closed when the ledger appends the next block. Call
// Advanced before Tip, so that no block is missed.
func (l *Ledger) Advanced() <-chan struct{} {
	l.advancedLock.Lock()
	defer l.advancedLock.Unlock()
	return l.advanced
}

// errAwaitStopped is matched by Await's error if the channel stop was closed.
var errAwaitStopped = errors.New("the wait was stopped")

// Await waits until the tip has reached a height. It returns an error if ctx is done or the
// channel stop is closed before that. If ctx is done, the error is the cause of the cancellation.
// The channel stop may be nil.
func (l *Ledger) Await(ctx context.Context, height uint64, stop <-chan struct{}) error {
	for {
		advanced := l.Advanced()
		if l.Tip().Height >= height {
			return nil
		}
		select {
		case <-advanced:
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-stop:
			return fmt.Errorf("height %d: %w", height, errAwaitStopped)
		}
	}
}

// setState sets the state after a commit, and closes the channel of Advanced.
func (l *Ledger) setState(s *chain.State) {
	if s.Rules() != l.State().Rules() {
		l.lifetime.Store(s.LongestLifetime())
	}
	l.db.state.Store(s)
	l.unexpired.Store(s.UnexpiredFrom())
	l.advancedLock.Lock()
	defer l.advancedLock.Unlock()
	close(l.advanced)
	l.advanced = make(chan struct{})
}
