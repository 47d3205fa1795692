package mempool

import (
	"fmt"
	"math"

	"golang.org/x/time/rate"

	"grapevine/block"
)

// copiesOnDisk is how often an acknowledged transaction has to fit on the disk: in the journal, and in the ledger. Segments are
// deleted as a whole, so the record may outlast the commit.
const copiesOnDisk = 2

var errNoDisk = fmt.Errorf("%w: this peer's disk is too full to store and commit more transactions", ErrBusy)

// diskGuard tells each request how much room the disk has for it.
type diskGuard struct {
	journal *journal // nil: there is none, and no limit
	room    func() int64
	warning rate.Sometimes
}

// newRequest begins a request, and reads the room on the disk. The caller must not hold Pool.mu.
func (g *diskGuard) newRequest() *request {
	r := &request{full: map[block.PublicKey]error{}, diskRoom: math.MaxInt64}
	if g.journal == nil {
		return r
	}

	g.journal.mu.Lock()
	r.flushed = g.journal.flushed
	g.journal.mu.Unlock()
	r.diskRoom = g.room()
	return r
}

// deductClaims subtracts from a request's room the disk space that the admitted transactions will need in the journal
// and in the ledger. The caller must hold Pool.mu from now until the request has joined its batch.
func (g *diskGuard) deductClaims(r *request, acknowledged LocalBytes) {
	if g.journal == nil {
		return
	}

	g.journal.mu.Lock()
	defer g.journal.mu.Unlock()
	unwritten := g.journal.joined - r.flushed
	r.diskRoom -= int64(acknowledged.Pending) + copiesOnDisk*unwritten
}

// warnIfFull tells the operator now and then that a request was refused for lack of disk space. The caller must not hold Pool.mu.
func (g *diskGuard) warnIfFull(r *request) {
	if !r.lacksDisk {
		return
	}

	g.warning.Do(func() {
		g.journal.log.Warn("the disk is nearly full, so transactions are refused", "journal", g.journal.dir,
			"remedy", "make room on the volume (see df and df -i), or limit the ledger with the setting keep")
	})
}
