package ordering

import (
	"fmt"
	"log/slog"
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/dissemination/deadline"
	"grapevine/genesis"
	"grapevine/internal/ordering/cutting"
	"grapevine/mempool"
)

// schedule decides when a drafter makes a block.
type schedule interface {
	// follow records the state of the chain. It is called whenever the chain grows, whoever makes the blocks.
	follow(now time.Time, state *chain.State)
	// due reports whether to cut a block now, and the latest arrival of its transactions; zero: any. Unless decided is nil, the new block
	// follows that one, whose transactions are still in the pool.
	due(now time.Time, cfg CutterConfig, decided *block.Block) (arrivedBy time.Time, ok bool)
	// limit returns the limit on the next block: see cutting.Growth.
	limit(full, largest cutting.Size) cutting.Size
	// peersLag reports whether lagging peers have held the next block back.
	peersLag() bool
	// made records the outcome after due has returned true. The block is nil if no transaction was eligible.
	made(now time.Time, b *block.Block)
	// deadline returns when due may return true although nothing has changed; zero: never.
	deadline() time.Time
	// peersChanged returns a channel that is closed when due may return true because of other peers; nil: it does not wait for them.
	peersChanged() <-chan struct{}
	// pause makes deadline return zero, and peersChanged nil, until the next call of due.
	pause()
}

// newSchedule returns the schedule for the operator's settings. Peers may be nil.
func newSchedule(settings CutterConfig, pool *mempool.Pool, peers cutting.Peers, log *slog.Logger) schedule {
	if settings.Timeout != 0 || settings.Settle != 0 {
		return &timedSchedule{pool: pool}
	}
	if peers == nil {
		peers = noPeers{}
	}
	return &adaptiveSchedule{pool: pool, peers: peers, log: log}
}

// adaptiveSchedule cuts a block when the network is ready for one.
type adaptiveSchedule struct {
	pool      *mempool.Pool
	peers     cutting.Peers
	core      cutting.Core
	next      time.Time
	settledAt time.Time // when more of the pending transactions will have settled; zero: all have
	changed   <-chan struct{}

	log            *slog.Logger
	maxLifetime    uint64 // of the current rules
	loggedLifetime uint64 // the last one that logRationed has named
}

func (s *adaptiveSchedule) follow(now time.Time, state *chain.State) {
	s.maxLifetime = state.Rules().Limits.MaxLifetime
	s.core.Appended(now, state.Tip, s.maxLifetime)
}

func (s *adaptiveSchedule) due(now time.Time, cfg CutterConfig, decided *block.Block) (time.Time, bool) {
	changed := s.peers.Changed() // before the view is read, so that no change is missed
	network := s.peers.Network()
	total, bytes, oldest := s.pool.Selectable(time.Time{})
	count, arrivedBy := total, time.Time{}
	s.settledAt = time.Time{}
	if settle := s.core.Settle(oldest, network); settle > 0 && !cfg.clockSetBack(now, oldest) {
		arrivedBy = now.Add(-settle)
		count, bytes, _ = s.pool.Selectable(arrivedBy)
		s.settledAt = cutting.NextSettled(now, oldest, settle, count, total)
	}
	if decided != nil {
		count, bytes = count-len(decided.Txs), bytes-int(decided.BodySize)
	}
	// The gas of a decided block counts too, since the pool selects its transactions again for an early block.
	isFull := cfg.isFull(count, bytes) || s.pool.ExceedsMaxGas(arrivedBy)
	d := s.core.Decide(now, cutting.Pending{Txs: count, Bytes: bytes, Full: isFull, Early: decided != nil}, network)
	if !d.Cut {
		d.Next = deadline.Earliest(d.Next, s.settledAt)
	}
	if d.Poll {
		s.peers.Poll()
	}
	if d.Rationed {
		s.logRationed()
	}
	if s.pause(); !d.Next.IsZero() {
		s.next, s.changed = d.Next, changed
	}
	return arrivedBy, d.Cut
}

// logRationed tells the operator once that a higher max_lifetime would shorten the wait for a block.
func (s *adaptiveSchedule) logRationed() {
	if s.maxLifetime < genesis.NewMaxLifetime && s.maxLifetime != s.loggedLifetime {
		s.loggedLifetime = s.maxLifetime
		interval, _ := cutting.Sustained(s.maxLifetime)
		s.log.Info("max_lifetime limits the rate of blocks", "max_lifetime", s.maxLifetime, "interval", interval.Round(time.Millisecond),
			"remedy", fmt.Sprint("peer chain propose --set max_lifetime=", genesis.NewMaxLifetime))
	}
}

func (s *adaptiveSchedule) limit(full, largest cutting.Size) cutting.Size {
	return s.core.Limit(full, largest)
}

func (s *adaptiveSchedule) made(now time.Time, b *block.Block) {
	if b != nil {
		s.core.Cut(now, b.Height, len(b.Txs), int(b.BodySize))
	} else {
		s.next = s.settledAt // no block can include the settled transactions
	}
}

func (s *adaptiveSchedule) peersLag() bool                { return s.core.PeersLag() }
func (s *adaptiveSchedule) deadline() time.Time           { return s.next }
func (s *adaptiveSchedule) peersChanged() <-chan struct{} { return s.changed }
func (s *adaptiveSchedule) pause()                        { s.next, s.changed = time.Time{}, nil }

// noPeers is the view of an orderer that knows nothing of other peers.
type noPeers struct{}

func (noPeers) Network() cutting.Network { return cutting.Network{} }
func (noPeers) Changed() <-chan struct{} { return nil }
func (noPeers) Poll()                    {}

// timedSchedule cuts a block as the Cutter says: when it is full, or after the time-out.
type timedSchedule struct {
	pool      *mempool.Pool
	cutter    Cutter
	growth    cutting.Growth
	unsettled bool      // at the last call of due, some pending transactions had not settled
	settledAt time.Time // when the pending transactions will have settled, if a block is due then; zero: none is
}

func (s *timedSchedule) follow(time.Time, *chain.State) {}
func (s *timedSchedule) peersLag() bool                 { return false }
func (s *timedSchedule) peersChanged() <-chan struct{}  { return nil }

func (s *timedSchedule) due(now time.Time, cfg CutterConfig, decided *block.Block) (time.Time, bool) {
	if decided != nil { // the operator's time-out sets the pace
		return time.Time{}, false
	}
	total, totalBytes, oldest := s.pool.Selectable(time.Time{})
	arrivedBy := now.Add(-cfg.Settle)
	if cfg.clockSetBack(now, oldest) { // a block may include the transactions whose arrival times seem to be in the future
		arrivedBy = oldest.Add(time.Hour)
	}
	count, bytes, _ := s.pool.Selectable(arrivedBy)
	s.cutter.cfg, s.unsettled = cfg, count < total
	s.cutter.SetPending(oldest, count, bytes)
	isDue := s.cutter.Cut(now) || s.pool.ExceedsMaxGas(arrivedBy)
	if !isDue && (cfg.isFull(total, totalBytes) || s.pool.ExceedsMaxGas(time.Time{})) {
		s.awaitSettled(now)
	}
	return arrivedBy, isDue
}

func (s *timedSchedule) limit(full, largest cutting.Size) cutting.Size {
	return s.growth.Limit(full, largest)
}

func (s *timedSchedule) made(now time.Time, b *block.Block) {
	if b != nil {
		s.growth.Cut(cutting.Size{Txs: len(b.Txs), Bytes: int(b.BodySize)})
	}
	if b == nil && s.unsettled { // no block can include the settled transactions, and their time-out has passed: wait for the others
		s.pause()
		s.awaitSettled(now)
	}
}

func (s *timedSchedule) awaitSettled(now time.Time) {
	s.settledAt = cutting.AllSettled(now, s.cutter.cfg.Settle)
}

func (s *timedSchedule) deadline() time.Time {
	return deadline.Earliest(s.cutter.Deadline(), s.settledAt)
}

func (s *timedSchedule) pause() {
	s.cutter.SetPending(time.Time{}, 0, 0)
	s.settledAt = time.Time{}
}
