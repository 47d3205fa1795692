package life

import (
	"errors"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing/synctest"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/internal/files/homefile"
	"grapevine/ledger"
)

// home is a peer's data. The ledger is in memory, where it is pruned block by block. All other files are real.
type home struct {
	dir       string
	ledger    *ledger.Memory
	leastKeep uint64      // the fewest blocks that this ledger ever had to keep
	isLost    atomic.Bool // and with it the journal
}

func (w *network) newHome() *home {
	h := &home{dir: w.t.TempDir()}
	h.newLedger()
	return h
}

func (h *home) newLedger() { h.ledger, h.leastKeep = ledger.NewMemory(), math.MaxUint64 }

func (h *home) noteKeep(k ledger.Keep) {
	if k != (ledger.Keep{}) {
		h.leastKeep = min(h.leastKeep, k.Blocks)
	}
}

// backup has what peer backup writes.
type backup struct {
	dir    string          // the files of home.tar
	before *chain.Snapshot // of the block below blocks; nil: they begin at height 1
	blocks []chain.Sealed
}

// backUp makes a backup of a running peer.
func (p *peer) backUp() { p.backup = p.save() }

// copyHome copies the home of a running peer, including orderer.wal, as a snapshot of its machine would.
func (p *peer) copyHome() { p.image = p.save(ordererLog) }

// save returns what a backup has of a running peer, and further files.
func (p *peer) save(files ...string) *backup {
	synctest.Wait()
	w, l, b := p.w, p.ledger(), &backup{dir: p.w.t.TempDir()}
	w.must(os.CopyFS(filepath.Join(b.dir, "journal"), os.DirFS(filepath.Join(p.home.dir, "journal"))))
	for _, name := range append(files, "orderer.lock", "neighbours", "evidence") {
		content, err := os.ReadFile(filepath.Join(p.home.dir, name))
		if !errors.Is(err, fs.ErrNotExist) {
			w.must(errors.Join(err, os.WriteFile(filepath.Join(b.dir, name), content, 0o600)))
		}
	}
	first := l.Base()
	if first > 1 {
		if p.height() < first+w.setup.MaxLifetime { // too few blocks: the restored peer fetches the chain
			return b
		}
		var err error
		b.before, err = l.Snapshot(first)
		w.must(err)
		first++
	}
	for height := first; height <= p.height(); height++ {
		body, err := l.Block(height)
		seal, sealErr := l.Seal(height)
		w.must(errors.Join(err, sealErr))
		b.blocks = append(b.blocks, chain.Sealed{Block: body, Seal: seal})
	}
	return b
}

// replaceHome gives a stopped peer a home from a backup, as peer restore does. Without a backup only the key remains.
func (p *peer) replaceHome(b *backup) {
	w := p.w
	p.home.isLost.Store(true)
	p.hasForgot.Store(true)
	p.home = w.newHome()
	if b == nil {
		return
	}
	w.must(os.CopyFS(p.home.dir, os.DirFS(b.dir)))
	if _, err := os.Stat(filepath.Join(p.home.dir, homefile.VoteLog)); err != nil { // a copy with that file is an operator's mistake, and has no mark
		w.must(os.WriteFile(filepath.Join(p.home.dir, homefile.Restored), nil, 0o644))
	}
	p.fillLedger(b)
}

// fillLedger puts the blocks of a backup into the empty ledger of a stopped peer.
func (p *peer) fillLedger(b *backup) {
	w := p.w
	l, err := ledger.Open(ledger.Config{Genesis: w.genesis, Memory: p.home.ledger})
	w.must(err)
	if b.before != nil {
		state, err := l.State().Join(b.before)
		w.must(err)
		w.must(l.Install(b.before, state))
	}
	for _, s := range b.blocks {
		checked, err := l.State().Rules().CheckSealed(s.Block, s.Seal, chain.Verified{Header: true, Tx: func(*block.Tx) bool { return true }})
		w.must(err)
		w.must(l.CommitAll([]*chain.Checked{checked}))
	}
	w.must(l.Close())
}
