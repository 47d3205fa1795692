package mempool

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"grapevine/block"
	"grapevine/durable"
	"grapevine/internal/dissemination/txorder"
	"grapevine/internal/files/homefile"
)

// Open opens a pool. All transactions in the journal that are neither committed nor expired are available again.
func Open(cfg Config) (*Pool, error) { return open(cfg, nil) }

func open(cfg Config, steps durable.Steps) (*Pool, error) {
	cfg = cfg.withDefaults()
	p := &Pool{
		cfg:     cfg,
		table:   newTxTable(cfg),
		waiting: txorder.New[Batch](cfg.MaxTxs, cfg.MaxBytes),
		recent:  newIDSet(maxRecent),
		wanted:  newIDSet(cfg.MaxWanted),
		writers: writerWatch{dropped: newIDSet(maxDropped)},
		freed:   make(map[*segment]int64),
	}
	if cfg.Journal == "" {
		return p, nil
	}
	p.journal = &journal{
		dir: cfg.Journal, genesis: cfg.Genesis, segmentBytes: int64(cfg.SegmentBytes),
		seed: 1 + seed(rand.Uint32N(math.MaxUint32)), // any number but 0, which means that there is no seed
		log:  cfg.Logger, steps: steps, next: newBatch(),
	}
	if err := p.replay(); err != nil {
		return nil, fmt.Errorf("journal %s: %w", cfg.Journal, err)
	}
	return p, nil
}

// Close closes the journal. Submit refuses all transactions afterwards; the other methods continue to work.
func (p *Pool) Close() error {
	if p.journal == nil {
		return nil
	}
	if err := p.journal.close(); err != nil {
		return fmt.Errorf("closing journal %s: %w", p.cfg.Journal, err)
	}
	return nil
}

// replay adds the pending transactions in the journal to the new pool, and writes them to a new segment. Then it deletes the
// old segments. So transactions from failed writes of the last run are synced again before Submit can acknowledge them. The
// pool's limits do not apply, since the transactions were already acknowledged. To save memory, replay keeps only the pending
// transactions, and only one copy of each.
func (p *Pool) replay() error {
	j := p.journal
	if err := j.steps.MkdirAll(j.dir, 0o700); err != nil { // also syncs the parent directories, since the journal must be durable
		return err
	}
	found, err := j.scanDir()
	if err != nil {
		return err
	}
	var pending []record
	err = j.read(&found, func(r record) error {
		isPending, err := p.isPending(r.tx)
		if isPending {
			pending = append(pending, r)
		}
		return err
	})
	if err != nil {
		return err
	}
	// Restore the order of arrival: compaction may have moved records to later segments.
	slices.SortStableFunc(pending, func(a, b record) int { return a.at.Compare(b.at) })
	for _, r := range pending {
		p.addReplayed(r)
		p.limits.replayedUntil = r.at
	}
	p.logDropped(p.dropOverLimit(), p.table.height)
	s := &segment{number: found.next}
	if j.file, s.size, err = j.create(head{genesis: j.genesis, number: s.number, base: s.number}, p.recorded()); err != nil {
		return err
	}
	s.live = s.size - headSize
	for e := range p.recorded() {
		e.segment = s
	}
	j.segments = []*segment{s}
	for _, path := range found.paths {
		j.deleteFile(path)
	}
	if found.Transactions > 0 {
		j.log.Info("journal replayed", "dir", j.dir, "transactions", found.Transactions, "still_pending", len(p.table.available))
	}
	return nil
}

// isPending reports whether a replayed transaction is neither committed nor expired.
func (p *Pool) isPending(t *block.Tx) (bool, error) {
	if p.table.hasExpired(t) {
		return false, nil
	}
	committed, err := p.cfg.TxCommitted(t)
	if err != nil {
		return false, fmt.Errorf("looking up transaction %s in the ledger: %w", t.ID().Short(), err)
	}
	return !committed, nil
}

// addReplayed makes a replayed transaction available, unless it is a duplicate.
func (p *Pool) addReplayed(r record) {
	if p.table.entries[r.tx.ID()] == nil {
		e := p.table.add(r.tx, r.at, "")
		e.local = true
		p.local.Pending += r.tx.Size()
		p.table.makeAvailable(e)
	}
}

// Contents describes the content of a journal.
type Contents struct {
	// Segments is the number of current segments. Transactions is the number of records in them, committed
	// transactions included.
	Segments, Transactions int
	// Dropped is the size of a torn write, which the next start drops. It was never acknowledged. Torn is the path of
	// the file that ends with the torn write. Both are zero if there is none.
	Dropped int64
	Torn    string
}

// Verify checks a network's journal. It reads the journal in the same way as Open, but changes nothing. If the directory
// does not exist, Verify returns the zero value and no error.
func Verify(dir string, genesis block.ID) (Contents, error) {
	j := &journal{dir: dir, genesis: genesis, log: slog.New(slog.DiscardHandler)}
	found, err := j.scanDir()
	if errors.Is(err, fs.ErrNotExist) {
		return Contents{}, nil
	}
	if err == nil {
		err = j.read(&found, func(record) error { return nil })
	}
	if err != nil {
		return found.Contents, fmt.Errorf("journal %s: %w", dir, err)
	}
	return found.Contents, nil
}

// scan is the result of scanDir.
type scan struct {
	Contents
	paths []string // paths of all segments, including superseded and unfinished ones
	next  uint64   // number of the next segment
	heads []head   // heads of the current segments
}

// scanDir reads the journal's directory and finds the current segments.
func (j *journal) scanDir() (scan, error) {
	f := scan{next: 1}
	files, err := os.ReadDir(j.dir) // sorted by name, and so by number
	if err != nil {
		return f, err
	}
	base := uint64(0) // number of the lowest current segment
	for _, file := range files {
		if homefile.IsLitter(file.Name()) {
			continue
		}
		path := filepath.Join(j.dir, file.Name())
		isSegment := strings.HasSuffix(path, ".journal")
		isUnfinished := strings.HasSuffix(path, ".journal"+durable.Unfinished) // a crash has interrupted the creation of the segment
		if isSegment || isUnfinished {
			f.paths = append(f.paths, path)
		}
		if !isSegment {
			continue
		}
		h, err := j.readHead(path)
		if err != nil {
			return f, err
		}
		f.heads = append(f.heads, h)
		base = max(base, h.base)
		f.next = h.number + 1
	}
	f.heads = slices.DeleteFunc(f.heads, func(h head) bool { return h.number < base }) // remove superseded segments
	f.Segments = len(f.heads)
	return f, nil
}

// read calls fn for each record in the current segments.
func (j *journal) read(f *scan, fn func(record) error) error {
	for i, h := range f.heads {
		isLast := i == len(f.heads)-1
		if err := j.readSegment(f, h, isLast, fn); err != nil {
			return err
		}
	}
	return nil
}

func (j *journal) readHead(path string) (head, error) {
	file, err := os.Open(path)
	if err != nil {
		return head{}, err
	}
	defer file.Close()
	h, err := readHead(file)
	switch {
	case err != nil:
		return head{}, damaged(path, 0, err)
	case h.genesis != j.genesis:
		return head{}, fmt.Errorf("%s belongs to network %s, not %s: give this network a directory of its own, or move the file away", path, h.genesis, j.genesis)
	case j.path(h.number) != path:
		return head{}, fmt.Errorf("%s is segment %d, and should have the name %s: rename the file, or move it away", path, h.number, j.path(h.number))
	}
	return h, nil
}

// readSegment calls fn for each record in a segment. If the segment is the last one, readSegment drops a torn write at its end.
func (j *journal) readSegment(f *scan, h head, isLast bool, fn func(record) error) error {
	path := j.path(h.number)
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	at := int64(headSize) // offset of the next record
	if h.seed == 0 {
		at -= 4 // heads of versions 1 and 2 have no seed
	}
	if _, err := file.Seek(at, io.SeekStart); err != nil {
		return err
	}
	r := bufio.NewReaderSize(file, 1<<20)
	for {
		rec, n, err := h.seed.readRecord(r)
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case errors.Is(err, errTorn) && isLast:
			f.Torn = path
			f.Dropped, err = j.dropTorn(h, file, at)
			return err
		case err != nil:
			return damaged(path, at, err)
		}
		if err := fn(rec); err != nil {
			return err
		}
		f.Transactions++
		at += int64(n)
	}
}

// dropTorn handles a damaged record in the last segment. If it is a torn write that was never acknowledged, dropTorn logs
// this and returns the size of the rest of the file, which the caller then ignores. Otherwise it returns an error.
func (j *journal) dropTorn(h head, file *os.File, at int64) (int64, error) {
	if _, err := file.Seek(at, io.SeekStart); err != nil {
		return 0, err
	}
	tail, err := io.ReadAll(file)
	if err != nil {
		return 0, err
	}
	if h.seed != 0 && h.seed.acknowledged(tail) {
		return 0, damaged(file.Name(), at, fmt.Errorf("%w, and later writes follow, so that its transactions may have been acknowledged", errTorn))
	}
	j.log.Warn("journal ends in a torn write, which was never acknowledged: dropped", "path", file.Name(), "offset", at, "bytes", len(tail))
	return int64(len(tail)), nil
}

// damaged returns the error for a damaged segment, with the remedy.
func damaged(path string, at int64, err error) error {
	return fmt.Errorf("%s, offset %d: %w: move the file away to start without the acknowledged transactions in it", path, at, err)
}
