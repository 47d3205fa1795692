package wal

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"slices"

	"grapevine/block"
	"grapevine/durable"
	"grapevine/internal/diskwatch"
	"grapevine/ordering/raft"
)

// maxGrowth is how much a file grows before a new one replaces it. A new file has little more than the unsealed blocks, so
// that its write takes about as long as that of a block.
const maxGrowth = 64 << 20

// maxRecords is the number of records after which a new file replaces one, so that it can be read in a fraction of a second.
const maxRecords = 10_000

// ErrNone is matched if there is no log file. Such errors also match fs.ErrNotExist.
var ErrNone = fmt.Errorf("no log of an orderer: %w", fs.ErrNotExist)

// Log is an open log. It is not safe for concurrent use.
type Log struct {
	path   string        // empty: the log is only in memory
	steps  durable.Steps // for fault injection by tests
	head   head
	file   *os.File
	number uint64 // of the last record
	size   int64
	first  int64 // size of the file after its first record
	growth int64 // see maxGrowth
	err    error // of a failed write: the file then has either the old or the new state

	state  raft.State
	blocks []*block.Block // the proposed blocks in state, and maybe others; ascending by height
	torn   int
}

// Create creates a log with an orderer's first state, which has no entries. The zero state is that of an orderer that has sent no
// message yet. An existing file is replaced. The mode of the file lets only its owner read it, as for the orderer's lock. If path
// is empty, the log is only in memory.
func Create(path string, network block.ID, first raft.State) (*Log, error) {
	return create(path, network, first, nil)
}

func create(path string, network block.ID, first raft.State, steps durable.Steps) (*Log, error) {
	l := &Log{path: path, steps: steps, head: head{network: network, seed: rand.Uint32()}, growth: maxGrowth, state: first}
	return l, l.rewrite()
}

// Open opens an existing log. It writes the file again: the last process may have been killed after it had written a record,
// and before the record was synced. If there is no file, the error matches ErrNone.
func Open(path string, network block.ID) (*Log, error) { return open(path, network, nil) }

func open(path string, network block.ID, steps durable.Steps) (*Log, error) {
	l, err := read(path, network)
	if err != nil {
		return nil, err
	}
	l.steps, l.growth = steps, maxGrowth
	return l, l.rewrite()
}

// Verify checks a log file without changing it, and returns its state. If there is no file, the error matches ErrNone.
func Verify(path string, network block.ID) (raft.State, error) {
	l, err := read(path, network)
	if err != nil {
		return raft.State{}, err
	}
	return l.state, nil
}

func read(path string, network block.ID) (*Log, error) {
	raw, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%s: %w", path, ErrNone)
	}
	if err != nil {
		return nil, fmt.Errorf("reading the orderer's log: %w", err)
	}
	l, err := parse(raw)
	if err != nil {
		return nil, fmt.Errorf("orderer's log %s: %w: move the file away, and never put an older copy back; the other orderers then let this one take part again", path, err)
	}
	if l.head.network != network {
		return nil, fmt.Errorf("orderer's log %s belongs to network %s, not %s: put back the log or the genesis that was there before", path, l.head.network, network)
	}
	l.path = path
	return l, nil
}

// parse reads the content of a log file.
func parse(raw []byte) (*Log, error) {
	h, err := decodeHead(raw)
	if err != nil {
		return nil, err
	}
	l := &Log{head: h}
	for u, err := range h.readRecords(raw, &l.torn) {
		if err != nil {
			return nil, err
		}
		l.apply(0, u)
	}
	return l, nil
}

// State returns what has been saved. The caller must not modify the entries.
func (l *Log) State() raft.State { return l.state }

// Blocks returns the saved blocks above a height, in ascending order.
func (l *Log) Blocks(height uint64) []*block.Block {
	i := slices.IndexFunc(l.blocks, func(b *block.Block) bool { return b.Height > height })
	if i < 0 {
		return nil
	}
	return slices.Clone(l.blocks[i:])
}

// Drop deletes a block that the state no longer refers to. The file has the block until a new one replaces it.
func (l *Log) Drop(id block.ID) {
	l.blocks = slices.DeleteFunc(l.blocks, func(b *block.Block) bool { return b.ID() == id })
}

// Torn returns the size of the last write if a crash had interrupted it, and otherwise zero.
func (l *Log) Torn() int { return l.torn }

// Save stores a raft.Persist, and the blocks of its entries. Sealed is the height of the ledger, up to which the log needs no
// blocks. When Save returns nil, everything is synced. After an error nothing can be saved until the log is opened again.
func (l *Log) Save(sealed uint64, p raft.Persist, blocks []*block.Block) error {
	if l.err != nil {
		return l.err
	}
	u := update{p, blocks}
	l.apply(sealed, u)
	if l.path == "" {
		return nil
	}
	if l.size-l.first >= l.growth || l.number >= maxRecords {
		l.err = l.rewrite()
	} else {
		l.err = l.append(u)
	}
	return l.err
}

// Reset replaces the state by one without entries, and keeps the blocks. A crash leaves either the old file or the new one.
func (l *Log) Reset(first raft.State) error {
	if l.err == nil {
		l.state = first
		l.err = l.rewrite()
	}
	return l.err
}

// apply changes the state in memory.
func (l *Log) apply(sealed uint64, u update) {
	l.state = l.state.With(u.Persist)
	for _, b := range u.blocks { // a block may enter the log again in a later term
		if !slices.ContainsFunc(l.blocks, func(other *block.Block) bool { return other.ID() == b.ID() }) {
			l.blocks = append(l.blocks, b)
		}
	}
	l.blocks = slices.DeleteFunc(l.blocks, func(b *block.Block) bool { return b.Height <= sealed })
	slices.SortStableFunc(l.blocks, func(a, b *block.Block) int { return int(a.Height) - int(b.Height) })
}

func (l *Log) append(u update) error {
	l.number++
	r := l.head.record(l.number, u)
	defer diskwatch.Begin(l.path)()
	err := l.steps.Do("append", func() error { _, err := l.file.WriteAt(r, l.size); return err })
	if err == nil {
		err = l.steps.Do("sync appended", l.file.Sync)
	}
	l.size += int64(len(r))
	return l.failure(err)
}

// rewrite replaces the file by one that has the state in a single record.
func (l *Log) rewrite() error {
	if l.path == "" {
		return nil
	}
	u := update{raft.Persist{Update: l.state, Last: l.state.Base.Index + uint64(len(l.state.Entries))}, l.blocks}
	r := l.head.record(1, u)
	file, err := l.steps.OpenFilled(l.path, func(w io.Writer) error {
		if _, err := w.Write(l.head.bytes()); err != nil {
			return err
		}
		_, err := w.Write(r)
		return err
	}, 0o600)
	if err != nil {
		return l.failure(err)
	}
	old := l.file
	l.file, l.number, l.size = file, 1, int64(sector+len(r))
	l.first = l.size
	if old != nil {
		return l.failure(old.Close()) // everything in it has been synced
	}
	return nil
}

func (l *Log) failure(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("writing the orderer's log %s: %w; it signs nothing more until the node is started again", l.path, err)
}

// Close closes the file.
func (l *Log) Close() error {
	if l.file == nil {
		return nil
	}
	file := l.file
	l.file, l.err = nil, fmt.Errorf("the orderer's log %s is closed", l.path)
	return file.Close()
}
