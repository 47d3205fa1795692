package fresh

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"grapevine/block"
	"grapevine/dissemination/deadline"
	"grapevine/dissemination/effect"
	"grapevine/dissemination/message"
	"grapevine/internal/dissemination/tuning"
	"grapevine/p2p/wire"
)

// Mode is the way in which announcements of fresh blocks spread.
type Mode uint8

// The modes. PushPull is the default. The other modes exist for comparison.
const (
	PushPull Mode = iota
	PushOnly
	PullOnly
)

var modeNames = []string{PushPull: "push-pull", PushOnly: "push", PullOnly: "pull"}

// Modes returns the modes' names, the default first.
func Modes() []string { return slices.Clone(modeNames) }

// String returns the name that settings use.
func (m Mode) String() string { return modeNames[m] }

// MarshalText implements encoding.TextMarshaler, for logs in JSON.
func (m Mode) MarshalText() ([]byte, error) { return []byte(m.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler; "" is the default.
func (m *Mode) UnmarshalText(text []byte) error {
	i := slices.Index(modeNames, cmp.Or(string(text), modeNames[PushPull]))
	if i < 0 {
		return fmt.Errorf("want one of %s", strings.Join(modeNames, ", "))
	}
	*m = Mode(i)
	return nil
}

// ParseMode parses the name of a mode; "" is the default.
func ParseMode(s string) (m Mode, err error) {
	if err := m.UnmarshalText([]byte(s)); err != nil {
		return 0, fmt.Errorf("mode is %q: %w", s, err)
	}
	return m, nil
}

// Config configures an Engine. The zero value of a field means its default.
type Config struct {
	Mode Mode
	// Fanout is the number of random neighbours to which an announcement is relayed. Zero means the default. In a full
	// mesh, the producer then tells all neighbours, and each of them three more. Elsewhere it is usually ⌈ln members⌉ + 7:
	// a fan-out of f misses members·e^−f peers on average, so about one announcement in a thousand misses a peer, whatever
	// the size of the network. The specification has all cases.
	Fanout int
	// PullEvery is the mean interval between periodic pulls. Zero means DefaultPullEvery.
	PullEvery time.Duration
	// FetchTimeout is the initial time-out of requests. Zero means DefaultFetchTimeout, and the maximum is
	// MaxFetchTimeout. Later time-outs are three times the average response time, in which late answers count, too: on
	// a congested link another request would only add load.
	FetchTimeout time.Duration
	// FullMeshMax is the largest number of members that form a full mesh; zero means wire.FullMeshMax.
	FullMeshMax int
	// CatchupGap is the number of blocks by which a peer may be behind its neighbours. Package catchup closes a
	// larger gap. Zero means that this package closes every gap.
	CatchupGap uint64

	// Deprecated: use FullMeshMax, which takes precedence.
	Full int
	// PullHeaders is the initial value of Engine.SetPullHeaders.
	//
	// Deprecated: call that method.
	PullHeaders bool
	// Producer has no effect. The driver takes the orderers from the chain.
	//
	// Deprecated: call Engine.SetOrderers.
	Producer wire.PeerID
}

// Defaults and bounds of Config.
const (
	// DefaultPullEvery is a guess. A known gap is pulled at once. The interval matters only for a gap that neither an
	// announcement nor a neighbour's height reveals.
	DefaultPullEvery = 2 * time.Second
	// DefaultFetchTimeout is several round-trip times of a wide-area link (a guess).
	DefaultFetchTimeout = 500 * time.Millisecond
	// MaxFetchTimeout is the maximum time-out that a Fetch message can carry.
	MaxFetchTimeout = message.MaxWait
	// MaxFanout is larger than the number of neighbours of any peer.
	MaxFanout = 1024
)

// Validate returns an error that names the invalid setting.
func (c Config) Validate() error {
	switch {
	case int(c.Mode) >= len(modeNames):
		return fmt.Errorf("mode is %d: want one of %d", c.Mode, len(modeNames))
	case c.Fanout < 0 || c.Fanout > MaxFanout:
		return fmt.Errorf("fanout is %d: want 0 for the default, or up to %d", c.Fanout, MaxFanout)
	case c.PullEvery < 0:
		return fmt.Errorf("pull_every is %v: want 0 for the default, or more", c.PullEvery)
	case c.FetchTimeout < 0 || c.FetchTimeout > MaxFetchTimeout:
		return fmt.Errorf("fetch_timeout is %v: want 0 for the default, or up to %v", c.FetchTimeout, MaxFetchTimeout)
	}
	return nil
}

// Bounds that no setting changes.
const (
	// Window is the maximum distance of an announced block above the tip. The orderer stays within a third of it from
	// most peers. A pull can list all known blocks above the tip.
	Window = message.MaxKnown
	// keptBlocks is the number of accepted blocks that are kept to answer pulls: a few windows (a guess).
	keptBlocks = 256
	// gapDelay is the time between the discovery of a gap and the pull for it (a guess). On wide-area links, an
	// announcement that is out of order usually arrives within this time.
	gapDelay = tuning.RoundTrip
	// pullSpan is the maximum number of announcements that answer a pull. The largest announcement has 60 kB of short
	// IDs, and 16 such announcements have a megabyte.
	pullSpan = 16
	// pullSpacing is the minimum interval between two answered pulls of one peer, since an answer is much larger than
	// a pull.
	pullSpacing = 20 * time.Millisecond
	// avoidFor is how long a neighbour is avoided after it did not answer (a guess). An avoided neighbour is asked
	// only if there is no other source. So a peer that always announces first and never answers causes one time-out
	// per avoidFor instead of one per block.
	avoidFor = 30 * time.Second
	// maxSources is the maximum number of sources kept for a block. A source that has failed is replaced by a new
	// one.
	maxSources = 32
	// minRate is the minimum rate, in bytes per second, of an answer that takes longer than two time-outs (a guess).
	// It is a third of the rate that each of ten peers gets on a shared link of 4 Mbit/s. The minimum prevents a peer
	// from blocking a request by sending a few bytes now and then.
	minRate = 16 << 10
)

// maxTimeout returns the maximum time-out.
func (c Config) maxTimeout() time.Duration {
	return min(tuning.MaxTimeoutGrowth*c.FetchTimeout, MaxFetchTimeout)
}

// Engine is one peer's protocol state for fresh blocks. It is not safe for concurrent use, starts no goroutine, and
// gets the current time as an argument.
type Engine struct {
	*view
	announcer      announcer
	fetcher        fetcher
	puller         *puller
	heights        heightTimes
	wasInSync      bool     // this peer has been in sync at least once since it started
	room           int      // see room.go
	accepted       []*entry // accepted blocks, ascending by height, at most keptBlocks
	listing        listing
	duplicateBytes int // bytes of received transactions that this peer already had
}

// New returns the engine of a peer whose chain ends at tip.
func New(cfg Config, seed uint64, now time.Time, tip block.Tip) *Engine {
	cfg.FullMeshMax = cmp.Or(cfg.FullMeshMax, cfg.Full)
	cfg.PullEvery = cmp.Or(cfg.PullEvery, DefaultPullEvery)
	cfg.FetchTimeout = min(cmp.Or(cfg.FetchTimeout, DefaultFetchTimeout), MaxFetchTimeout)

	v := &view{
		cfg:         cfg,
		rng:         rand.New(rand.NewPCG(seed, 0x6672657368)), // "fresh" in ASCII
		pullHeaders: cfg.PullHeaders,
		tip:         tip,
		blocks:      map[block.ID]*entry{},
		seals:       map[block.ID]*message.Seal{},
		peers:       make([]*neighbour, 0, wire.UsualNeighbours),
		byID:        make(map[wire.PeerID]*neighbour, wire.UsualNeighbours),
	}
	p := &puller{view: v}
	p.schedulePull(now)

	return &Engine{
		view:      v,
		announcer: announcer{view: v},
		fetcher:   fetcher{view: v, puller: p, timeout: cfg.FetchTimeout},
		puller:    p,
		room:      minRoom,
	}
}

// Effects returns the effects since the last call, in order.
func (e *Engine) Effects() []effect.Effect { return e.effects.Drain() }

// Stats returns the counts so far.
func (e *Engine) Stats() Stats { return e.stats }

// DuplicateBytes returns how many bytes of received transactions this peer already had.
func (e *Engine) DuplicateBytes() int { return e.duplicateBytes }

// Tip returns the last accepted block.
func (e *Engine) Tip() block.Tip { return e.tip }

// Pending returns the number of known blocks that the chain has not accepted yet.
func (e *Engine) Pending() int { return len(e.above) }

// SetPullHeaders sets whether pulls also request blocks of which the neighbour has only the header, and whether every
// new neighbour is sent a pull at once. An orderer needs both, since it has to know every block that was signed with
// its key.
func (e *Engine) SetPullHeaders(on bool) { e.pullHeaders = on }

// SetGossip replaces the settings Mode, Fanout and PullEvery of the Config.
func (e *Engine) SetGossip(now time.Time, mode Mode, fanout int, pullEvery time.Duration) {
	e.cfg.Mode = mode
	e.cfg.Fanout = fanout
	e.cfg.PullEvery = cmp.Or(pullEvery, DefaultPullEvery)

	e.puller.schedulePull(now)
	e.puller.watchGap(now)
}

// SetOrderers sets the network's orderers.
func (e *Engine) SetOrderers(o message.Orderers) { e.orderers = o }

// PeerUp adds an active neighbour. Tip is the height of its chain.
func (e *Engine) PeerUp(now time.Time, p wire.PeerID, tip uint64) {
	i, found := e.find(p)
	if found {
		return
	}

	n := &neighbour{id: p, tip: tip}
	e.peers = slices.Insert(e.peers, i, n)
	e.byID[p] = n

	if e.pullHeaders { // an orderer has to know every block that was signed with its key
		e.puller.pullFrom(now, n)
	}
	e.puller.watchGap(now)
	e.proveHeight(p, tip)
}

// PeerDown removes a neighbour.
func (e *Engine) PeerDown(now time.Time, p wire.PeerID) {
	i, found := e.find(p)
	if !found {
		return
	}

	if e.peers[i].preferred {
		e.preferred--
	}
	e.peers = slices.Delete(e.peers, i, i+1)
	delete(e.byID, p)

	// The requests in both directions end with the connection. A block that loses its last source becomes a gap.
	for _, b := range e.above {
		b.pending = slices.DeleteFunc(b.pending, func(waiting pendingRequest) bool { return waiting.peer == p })
		e.fetcher.dropSource(now, b, p)
	}
	e.puller.watchGap(now)
}

// SetDead sets whether the failure detector holds a neighbour for dead. Random choices then pass it over. The verdict
// may be wrong, so the neighbour still gets answers and whatever goes to all, and is pulled from as a last resort.
func (e *Engine) SetDead(p wire.PeerID, isDead bool) {
	if n := e.byID[p]; n != nil {
		n.isDead = isDead
	}
}

// PeerTip records the height of a neighbour's chain. Any message may contain the height.
func (e *Engine) PeerTip(now time.Time, p wire.PeerID, height uint64) {
	if n := e.byID[p]; n != nil && height > n.tip {
		n.tip = height
		e.puller.watchGap(now)
	}
}

// SetMembers sets the number of the network's members, on which the fan-out depends.
func (e *Engine) SetMembers(n int) { e.members = n }

// Preferred reports whether a neighbour is preferred. The other protocol cores of the peer use this method, too.
func (e *Engine) Preferred(p wire.PeerID) bool {
	n := e.byID[p]
	return n != nil && n.preferred
}

// Prefer marks a neighbour as preferred. The caller prefers neighbours that this peer has selected itself, and
// neighbours that have delivered a valid block or transaction.
func (e *Engine) Prefer(p wire.PeerID) {
	if n := e.byID[p]; n != nil && !n.preferred {
		n.preferred = true
		e.preferred++
	}
}

// Deadline returns when Tick is due next; the zero time means never.
func (e *Engine) Deadline() time.Time {
	at := deadline.Earliest(e.puller.pullAt, e.puller.gapAt, e.announcer.deadline())
	for _, b := range e.above {
		at = deadline.Earliest(at, b.deadline())
	}
	return at
}

// Tick handles the deadlines that have passed: time-outs, retries and pulls.
func (e *Engine) Tick(now time.Time) {
	e.announcer.announceDue(now)
	for _, b := range slices.Clone(e.above) {
		e.refusePending(b, func(waiting pendingRequest) bool { return deadline.Due(waiting.deadline, now) })
		e.fetcher.tickBlock(now, b)
	}
	e.puller.tick(now)
}

// Stats counts the engine's events since New.
type Stats struct {
	Announced     uint64 // announcements received
	Duplicates    uint64 // received announcements of known blocks
	Ignored       uint64 // received announcements outside the window, or of a second block at a height
	Relayed       uint64 // announcements relayed
	Fetches       uint64 // requests sent
	FetchTimeouts uint64 // requests not answered in time
	FetchRefusals uint64 // requests that the neighbour refused
	Mismatches    uint64 // bodies that did not match the header, since a short ID matched another transaction
	Served        uint64 // neighbours' requests answered with transactions
	Refused       uint64 // neighbours' requests refused
	Pulls         uint64 // pulls sent
	PullsAnswered uint64 // neighbours' pulls answered with announcements
	PullsIgnored  uint64 // neighbours' pulls ignored because they followed an answered pull too soon
}
