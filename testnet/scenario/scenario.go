// Package scenario describes networks of peers: their links, their load of blocks and transactions,
// the faults, and the checks of the result. A scenario can run in every world. Plan turns it into
// peers and events, with all random choices from its seed, so that every world has the same network.
//
// This package is for people who test networks or study gossip protocols.
//
// Times count from the moment at which the initial peers are connected. Peer 0 is the orderer. If there are several
// orderers, they are the first peers.
package scenario

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"
	"unicode"

	"grapevine/block"
	"grapevine/dissemination/fresh"
	"grapevine/dissemination/protocol"
	"grapevine/internal/text/suggest"
)

// Scenario is the content of a TOML file. Missing keys have the values of Defaults. Go code should
// start from Defaults too, because a zero field means zero unless its comment says otherwise.
type Scenario struct {
	Name      string   `toml:"name,omitempty"`     // by default the file's name without .toml
	About     string   `toml:"about,omitempty"`    // a description in one line
	Seed      uint64   `toml:"seed"`               // determines all random choices
	Peers     int      `toml:"peers"`              // including peers that join later
	Orderers  int      `toml:"orderers"`           // number of orderers; only Grapevine supports several
	Ordering  string   `toml:"ordering,omitempty"` // how several orderers agree: bft or raft; "" means raft
	World     string   `toml:"world"`              // the default world: events, packets or processes
	Protocols []string `toml:"protocols"`          // the default protocols
	// Membership is how peers learn of each other. Live runs the membership core, static
	// draws random neighbours before the run, and auto selects live for small networks.
	Membership string `toml:"membership"`
	// Accepting is the number of peers that accept connections: the first ones, which include the orderers. The others are
	// behind firewalls, and only dial out. Zero means all.
	Accepting int `toml:"accepting,omitzero"`
	// Leaders are the orderers that lead first with BFT, in turn; the others follow by number. By default their keys decide.
	Leaders []int `toml:"leaders,omitempty"`
	// Duration is the maximum duration of a run. Zero means that the run can last until
	// Checks.Reach after the last block and the last fault.
	Duration Duration `toml:"duration,omitzero"`

	Settings Settings       `toml:"settings,omitempty"`
	Fabric   FabricSettings `toml:"fabric,omitempty"`
	Load     Load           `toml:"load"`
	Link     Link           `toml:"link,omitempty"` // for every peer; classes and regions override it
	Classes  []Class        `toml:"class,omitempty"`
	Regions  []Region       `toml:"region,omitempty"`
	// Uneven is the largest relative difference between the latency of a pair of peers and the
	// latency from links and regions. Each pair has a fixed difference, drawn uniformly.
	Uneven float64 `toml:"uneven,omitzero"`
	Faults []Fault `toml:"fault,omitempty"`
	Checks Checks  `toml:"checks"`

	file string // path of the scenario's file; "": the scenario is from the library
}

// Settings are Grapevine's settings; the other protocols ignore them.
type Settings struct {
	Mode         string   `toml:"mode,omitempty"`         // push-pull, push or pull; "" means push-pull
	Fanout       int      `toml:"fanout,omitzero"`        // 0 means ⌈ln N⌉ + 7
	NoCatchup    bool     `toml:"no_catchup,omitempty"`   // disables catch-up
	PullEvery    Duration `toml:"pull_every,omitzero"`    // 0 means the core's default
	FetchTimeout Duration `toml:"fetch_timeout,omitzero"` // 0 means the core's default
	// Neighbours is the number of neighbours that a peer selects in a network with more than twice as many members; a
	// smaller network is a full mesh. 0 means the nodes' default, 64. With live membership about as many other peers
	// select this peer, too. With static membership Neighbours is about the total number of a peer's neighbours.
	Neighbours int `toml:"neighbours,omitzero"`
	// KeepFirst and KeepNear are shares of the drawn neighbours. Each minute a peer replaces one neighbour, but
	// never one of those that most often delivered blocks first (KeepFirst) or that are nearest (KeepNear).
	KeepFirst float64 `toml:"keep_first,omitzero"`
	KeepNear  float64 `toml:"keep_near,omitzero"`
	// BlockTimeout is the nodes' block_timeout, for users' transactions. 0 means that the orderers cut blocks as they do by default.
	BlockTimeout Duration `toml:"block_timeout,omitzero"`
	GossipTxs    bool     `toml:"gossip_txs,omitempty"` // the nodes' gossip_txs: transactions go to all pools, also in a large network
	// MinBlockInterval is the network's min_block_interval, for users' transactions.
	MinBlockInterval Duration `toml:"min_block_interval,omitzero"`
}

// Protocol returns the configuration of the peers' protocol cores.
func (s Settings) Protocol() protocol.Config {
	mode, _ := fresh.ParseMode(s.Mode) // never fails for a valid scenario
	return protocol.Config{NoCatchup: s.NoCatchup, FullMeshMax: 2 * s.Neighbours, Fresh: fresh.Config{
		Mode: mode, Fanout: s.Fanout, PullEvery: s.PullEvery.D(), FetchTimeout: s.FetchTimeout.D(),
	}}
}

// Load describes the blocks, or the transactions that users submit.
type Load struct {
	Blocks     int      `toml:"blocks"`      // number of blocks; the orderer skips those that are due while it is down
	First      Duration `toml:"first"`       // when the first block is made
	Every      Duration `toml:"every"`       // time between blocks
	BlockSizes []Bytes  `toml:"block_sizes"` // body sizes, which the blocks have in turn; a body has whole transactions, at least one
	TxSize     Bytes    `toml:"tx_size"`     // size of an encoded transaction
	// Warm is the probability that a peer has a transaction in its pool before the block with the
	// transaction is made, independently for each transaction. The orderer has all of them. If
	// there are several values, the blocks have them in turn.
	Warm Cycle `toml:"warm,omitempty"`
	// Young is the probability that a transaction reached the orderer just before its block was
	// made. No other peer has a young transaction, however warm the pools are.
	Young float64 `toml:"young,omitzero"`
	// TxRate is the number of transactions per second that users submit, in 50 requests a second, each to a random peer. The
	// load starts at First and lasts for Blocks × Every. The orderer then cuts blocks by its own rules, and
	// BlockSizes, Warm and Young are ignored.
	TxRate  float64  `toml:"tx_rate,omitzero"`
	TxPeers []int    `toml:"tx_peers,omitempty"` // the peers to which users submit; by default all
	Extra   []TxLoad `toml:"extra,omitempty"`    // further users, beside those of TxRate
	// Arrivals is how the transactions of all loads are spread over time: even or random; "" means even.
	Arrivals string `toml:"arrivals,omitempty"`
}

// Link describes a peer's network connection.
type Link struct {
	Up   Rate `toml:"up,omitzero"`
	Down Rate `toml:"down,omitzero"`
	// Latency is the one-way latency between two peers, unless their regions set it. Between
	// peers with different values it is the mean.
	Latency Duration `toml:"latency,omitzero"`
	Jitter  Duration `toml:"jitter,omitzero"` // largest additional delay of a packet to the peer, drawn uniformly
	Loss    float64  `toml:"loss,omitzero"`   // probability that a packet to the peer is lost
	// Queue gives each direction one drop-tail queue, which drops a packet that would wait longer than this. Zero means a
	// queue for each connection, with FQ-CoDel. All links of a network have the same kind of queue.
	Queue Duration `toml:"queue,omitzero"`
}

// Class gives some peers a different link or different pools. A peer is in at most one class. Zero
// fields of the link keep the values of Scenario.Link. Each class has its own figures in the result.
type Class struct {
	Name  string  `toml:"name"`
	Share float64 `toml:"share,omitzero"`  // share of all peers; they are drawn from the peers in no class
	Peers []int   `toml:"peers,omitempty"` // the class's peers, in place of Share
	Warm  Cycle   `toml:"warm,omitempty"`  // replaces Load.Warm
	Link
}

// OtherClass is the name for the peers in no class, if the scenario has classes.
const OtherClass = "other"

// Region is a location of peers. Each peer is in one region, drawn by weight. Latency has the latencies
// to other regions by name, and replaces the links' latency. It is symmetric: one of two regions may
// omit it.
type Region struct {
	Name    string              `toml:"name"`
	Weight  float64             `toml:"weight"` // relative to the other regions' weights
	Latency map[string]Duration `toml:"latency,omitempty"`
	Orderer bool                `toml:"orderer,omitempty"` // the orderers are here; otherwise their regions are drawn too
	Peers   []int               `toml:"peers,omitempty"`   // these peers are here, whatever Weight and Orderer say
}

// The kinds of faults.
const (
	Cut   = "cut"   // a partition: the peers reach each other, and no others
	Crash = "crash" // the peers crash; after For they restart with their ledgers
	Loss  = "loss"  // packets to and from the peers are lost with probability Loss
	Slow  = "slow"  // the peers send and receive at Rate
	Delay = "delay" // packets to and from the peers have Latency added to their latency
	Join  = "join"  // the peers start only now

	// The hostile kinds, which only the event world supports.
	Silent   = "silent"   // the peers receive messages and send none
	Hoard    = "hoard"    // the peers acknowledge shards and send nothing else
	Withhold = "withhold" // the peers announce their blocks and send no parts of bodies
	Lie      = "lie"      // the peers claim to have all blocks and answer no requests
	Forge    = "forge"    // the peers send forged shards
	Slander  = "slander"  // the peers lie about the membership
)

var hostile = []string{Silent, Withhold, Lie, Forge, Slander, Hoard}

// Hostile says whether the fault makes peers hostile.
func (f Fault) Hostile() bool { return slices.Contains(hostile, f.Kind) }

// Fault is a fault of some peers. At most one of Peers, Share, Region, Class, Leader and Between selects them; the default
// is all peers except the orderers. Share never draws an orderer. A peer has at most one fault of a kind at
// a time, and a peer that is down cannot crash. Share draws only peers without such a conflict; for
// the other selections a conflict is an error.
type Fault struct {
	Kind   string   `toml:"kind"`
	At     Duration `toml:"at"`
	For    Duration `toml:"for,omitzero"` // zero: the fault is permanent
	Peers  []int    `toml:"peers,omitempty"`
	Share  float64  `toml:"share,omitzero"` // of all peers
	Region string   `toml:"region,omitempty"`
	Class  string   `toml:"class,omitempty"`
	Leader bool     `toml:"leader,omitempty"` // the orderer that makes the blocks when the fault begins
	Loss   float64  `toml:"loss,omitzero"`
	Rate   Rate     `toml:"rate,omitzero"`
	// Latency is the additional latency of a delay fault. Between two affected peers the greater one counts.
	Latency Duration `toml:"latency,omitzero"`
	// Between names two peers. The fault then affects only the packets between them, in both directions. It may be a cut, a
	// loss or a delay. If it begins at 0s, it already holds while the peers connect.
	Between []int `toml:"between,omitempty"`

	Flag string `toml:"-"` // the command-line flag that added the fault, for errors
}

// Checks are the scenario's bounds on the figures of a run. Zero means no bound, except for Reach. The
// bounds apply to Grapevine; for other protocols only Reach applies. If there are classes, P99, Max,
// Coverage and Drift apply only to the peers in no class. They apply to each kind of blocks separately.
//
// Some invariants are checked in every run: no two peers have different blocks at a height, no peer's
// height decreases, and no honest peer is dropped.
type Checks struct {
	// Reach is how soon after the last block and the last fault all reachable peers must have
	// the tip; zero means 30 s.
	Reach      Duration `toml:"reach"`
	P99        Duration `toml:"p99,omitzero"`
	Max        Duration `toml:"max,omitzero"`
	Coverage   float64  `toml:"coverage,omitzero"`   // at least
	Redundancy float64  `toml:"redundancy,omitzero"` // at most
	// Drift is the largest allowed ratio of the p99 of the last quarter of the blocks to that of the first.
	Drift float64 `toml:"drift,omitzero"`
	Bytes Bytes   `toml:"bytes,omitzero"` // received per peer and block, at most
	// Noticed is how long the membership may take to converge after a crash, a join or the end of a partition.
	Noticed Duration `toml:"noticed,omitzero"`
	// Estimated is the largest allowed relative error of the peers' estimates of the network's size at the end.
	Estimated float64 `toml:"estimated,omitzero"`

	// The bounds on users' transactions: see outcome.TxFigures.
	AllP99  Duration `toml:"all_p99,omitzero"`   // from the request until durable at all peers
	OwnP99  Duration `toml:"own_p99,omitzero"`   // from the request until durable at the peer that got it
	TxDrift float64  `toml:"tx_drift,omitzero"`  // AllP99 of the last quarter over that of the first
	Copies  float64  `toml:"copies,omitzero"`    // bytes received per committed byte
	InOrder bool     `toml:"in_order,omitempty"` // no transaction overtakes an earlier one of its sender
	Rejoin  Duration `toml:"rejoin,omitzero"`    // from a peer's return until it keeps up with the load: see outcome.Rejoin
}

// Bounds that also apply to command-line flags.
const (
	MinPeers  = 2
	MaxPeers  = 100_000 // ten times the largest measured network
	MaxBlocks = 100_000
)

// Bounds of a scenario's values.
const (
	maxLive   = 5_000 // peers with live membership: each peer stores the records of all others
	maxRate   = 100e9 // bits per second
	minRate   = 1e3   // bits per second: a packet of 1,500 bytes takes 12 s
	maxDelay  = Duration(10 * time.Second)
	maxTime   = Duration(24 * time.Hour)
	maxItems  = 100 // faults, classes and regions, each
	maxSizes  = 1_000
	maxTxRate = 100_000 // transactions per second: ten times a network's intended load
	// minNeighbours is also the nodes' minimum: with fewer, some peers would soon have none.
	minNeighbours = 4

	// The default limits of a genesis, which all worlds use.
	maxTx   = 64 << 10
	maxBody = 4 << 20
	maxTxs  = 10_000
)

// validation collects the first error of a scenario's validation.
type validation struct{ err error }

// require records an error if a condition does not hold, unless there is an earlier error.
func (v *validation) require(ok bool, format string, args ...any) {
	if !ok && v.err == nil {
		v.err = fmt.Errorf(format, args...)
	}
}

// oneOf requires that value is one of the words.
func (v *validation) oneOf(value, what string, words []string) {
	if !slices.Contains(words, value) {
		v.require(false, "%s %q: %s", what, value, suggest.DidYouMean(value, words))
	}
}

// duration requires a duration from zero to most.
func (v *validation) duration(d Duration, what string, most Duration) {
	v.require(d >= 0 && d <= most, "%s %s: want 0s to %s", what, d, most)
}

// share requires a number from 0 to 1, and refuses NaN.
func (v *validation) share(f float64, what string) {
	v.require(f >= 0 && f <= 1, "%s %v: want 0 to 1", what, f)
}

// rate requires a rate from minRate to maxRate.
func (v *validation) rate(r Rate, what string) {
	v.require(r >= minRate && r <= maxRate, "%s %s: want %s to %s", what, r, Rate(minRate), Rate(maxRate))
}

// loss requires a loss rate of less than 1.
func (v *validation) loss(f float64, what string) {
	v.require(f >= 0 && f < 1, "%s %v: want 0 to less than 1; a fault of kind %q loses all", what, f, Cut)
}

// Validate returns an error for the first invalid value, with the valid values. Plan finds the errors
// that depend on random choices.
func (s Scenario) Validate() error {
	v := &validation{}
	s.validateHead(v)
	s.validateFirewalls(v)
	s.validateLeaders(v)
	s.Settings.validate(v)
	s.Fabric.validate(v)
	v.require(s.World == Events && s.Membership == Live || s.Settings.KeepFirst+s.Settings.KeepNear == 0,
		"settings.keep_first %v, keep_near %v: want world = %q and membership = %q, where neighbours are drawn by the settings", s.Settings.KeepFirst, s.Settings.KeepNear, Events, Live)
	s.Load.validate(v)
	s.validateUsers(v)
	s.Link.validate(v, "link")
	s.validateClasses(v)
	s.validateRegions(v)
	v.require(len(s.Faults) <= maxItems, "%d faults: want %d at most", len(s.Faults), maxItems)
	for i, f := range s.Faults {
		f.validate(v, fmt.Sprintf("fault[%d]", i), s)
	}
	s.Checks.validate(v)
	changesMembership := slices.ContainsFunc(s.Faults, func(f Fault) bool { return slices.Contains([]string{Crash, Cut, Join}, f.Kind) })
	v.require(s.Checks.Noticed == 0 || changesMembership && s.Membership == Live, "checks.noticed %s: want a fault of kind %q, %q or %q, and membership = %q",
		s.Checks.Noticed, Crash, Cut, Join, Live)
	v.require(s.Checks.Estimated == 0 || s.Membership == Live, "checks.estimated %v: want membership = %q", s.Checks.Estimated, Live)
	return v.err
}

// validateHead checks the keys that are in no table.
func (s Scenario) validateHead(v *validation) {
	v.require(s.Name == "" || oneLine(s.Name), "name %q: want one line of printable characters", s.Name)
	v.require(s.About == "" || oneLine(s.About), "about %q: want one line of printable characters", s.About)
	v.require(s.Seed <= math.MaxInt64, "seed %d: want 0 to 2^63-1: TOML's integers have a sign", s.Seed)
	v.require(s.Peers >= MinPeers && s.Peers <= MaxPeers, "peers %d: want %d to %d", s.Peers, MinPeers, MaxPeers)
	v.require(s.Orderers >= 1 && s.Orderers <= min(s.Peers, MaxOrderers), "orderers %d: want 1 to %d", s.Orderers, min(s.Peers, MaxOrderers))
	v.oneOf(s.OrderingType(), "ordering", []string{BFT, Raft})
	v.require(s.Uneven >= 0 && s.Uneven < 1, "uneven %v: want 0 to less than 1", s.Uneven)
	v.oneOf(s.World, "world", worlds)
	v.oneOf(s.Membership, "membership", memberships)
	v.require(s.Membership != Live || s.Peers <= maxLive, "membership live with %d peers: want %d at most, or membership auto or static", s.Peers, maxLive)
	v.require(len(s.Protocols) > 0, "protocols []: want one at least of %s", strings.Join(protocols, ", "))
	for i, p := range s.Protocols {
		v.oneOf(p, "protocols:", protocols)
		v.require(!slices.Contains(s.Protocols[:i], p), "protocols: %q is listed twice: leave one out", p)
	}
	v.duration(s.Duration, "duration", maxTime)
}

// oneLine says whether a text is a single, printable line.
func oneLine(text string) bool {
	return strings.TrimSpace(text) != "" && !strings.ContainsFunc(text, func(r rune) bool { return !unicode.IsPrint(r) })
}

func (s Settings) validate(v *validation) {
	if s.Mode != "" {
		v.oneOf(s.Mode, "settings.mode", modes)
	}
	v.require(s.Fanout >= 0 && s.Fanout <= fresh.MaxFanout, "settings.fanout %d: want 0 to %d", s.Fanout, fresh.MaxFanout)
	v.require(s.Neighbours == 0 || s.Neighbours >= minNeighbours && s.Neighbours <= MaxPeers, "settings.neighbours %d: want 0, or %d to %d", s.Neighbours, minNeighbours, MaxPeers)
	v.share(s.KeepFirst, "settings.keep_first")
	v.share(s.KeepNear, "settings.keep_near")
	v.duration(s.PullEvery, "settings.pull_every", maxTime)
	v.duration(s.FetchTimeout, "settings.fetch_timeout", Duration(fresh.MaxFetchTimeout))
}

func (l Load) validate(v *validation) {
	v.require(l.Blocks >= 0 && l.Blocks <= MaxBlocks, "load.blocks %d: want 0 to %d", l.Blocks, MaxBlocks)
	v.duration(l.First, "load.first", maxTime)
	v.require(l.Every > 0 && l.Every <= maxTime, "load.every %s: want more than 0s, and %s at most", l.Every, maxTime)
	v.require(v.err != nil || Duration(l.Blocks) <= (maxTime-l.First)/l.Every, "load.blocks %d, one every %s: the last is later than %s: want fewer, or a shorter interval", l.Blocks, l.Every, maxTime)
	v.require(l.TxSize >= block.TxOverhead && l.TxSize <= maxTx, "load.tx_size %s: want %s (a transaction without payload) to %s", l.TxSize, Bytes(block.TxOverhead), Bytes(maxTx))
	v.require(len(l.BlockSizes) > 0 && len(l.BlockSizes) <= maxSizes, "load.block_sizes has %d sizes: want 1 to %d", len(l.BlockSizes), maxSizes)
	for _, b := range l.BlockSizes {
		v.require(b > 0 && b <= maxBody, "load.block_sizes: %s: want 1B to %s", b, Bytes(maxBody))
		v.require(v.err != nil || b/l.TxSize <= maxTxs, "load.block_sizes: %s in transactions of %s: a block has %d at most: want a larger tx_size", b, l.TxSize, maxTxs)
	}
	l.Warm.validate(v, "load.warm")
	v.share(l.Young, "load.young")
}

func (t Cycle) validate(v *validation, what string) {
	v.require(t == nil || len(t) > 0 && len(t) <= maxSizes, "%s has %d values: want 1 to %d, or leave it out", what, len(t), maxSizes)
	for _, f := range t {
		v.share(f, what)
	}
}

// any says whether any value is not 0.
func (t Cycle) any() bool { return slices.ContainsFunc(t, func(f float64) bool { return f != 0 }) }

func (l Link) validate(v *validation, what string) {
	v.rate(l.Up, what+".up")
	v.rate(l.Down, what+".down")
	v.duration(l.Latency, what+".latency", maxDelay)
	v.duration(l.Jitter, what+".jitter", maxDelay)
	v.loss(l.Loss, what+".loss")
	v.duration(l.Queue, what+".queue", maxDelay)
}

// override returns the link with the nonzero values of a class's link in place of its own.
func (l Link) override(c Link) Link {
	return Link{
		Up:      cmp.Or(c.Up, l.Up),
		Down:    cmp.Or(c.Down, l.Down),
		Latency: cmp.Or(c.Latency, l.Latency),
		Jitter:  cmp.Or(c.Jitter, l.Jitter),
		Loss:    cmp.Or(c.Loss, l.Loss),
		Queue:   cmp.Or(c.Queue, l.Queue),
	}
}

func (s Scenario) validateClasses(v *validation) {
	v.require(len(s.Classes) <= maxItems, "%d classes: want %d at most", len(s.Classes), maxItems)
	classOf := map[int]string{} // by peer, for classes that list their peers
	sum := 0.0
	for i, c := range s.Classes {
		what := fmt.Sprintf("class[%d]", i)
		v.require(oneLine(c.Name), "%s.name %q: want a name, on one line", what, c.Name)
		v.require(!slices.ContainsFunc(s.Classes[:i], func(o Class) bool { return o.Name == c.Name }), "%s.name %q: another class has this name: want a unique one", what, c.Name)
		v.require(c.Name != OtherClass, "%s.name %q: the peers in no class have this name: want another", what, c.Name)
		v.share(c.Share, what+".share")
		v.require((c.Share > 0) != (c.Peers != nil), "%s (%s): want either a share or peers", what, c.Name)
		s.validatePeers(v, what+".peers", c.Peers)
		for _, p := range c.Peers {
			v.require(classOf[p] == "", "%s.peers: peer %d is in class %q too: want one class per peer", what, p, classOf[p])
			classOf[p] = c.Name
		}
		sum += c.Share
		c.Warm.validate(v, what+".warm")
		v.require(!c.Warm.any() || s.Load.TxRate == 0, "%s.warm %v with a tx_rate: gossip brings users' transactions to the pools: leave one of them out", what, c.Warm)
		v.require(c.Queue == 0 || s.Link.Queue > 0, "%s.queue %s: all links have the same kind of queue: set link.queue too", what, c.Queue)
		s.Link.override(c.Link).validate(v, what)
	}
	const rounding = 1e-9 // the sum of shares such as 0.1, 0.2 and 0.7 is not exact
	v.require(sum <= 1+rounding, "the classes' shares are %v together: want 1 at most", sum)
}

// validatePeers requires that a list of peers is nil, or has distinct numbers of existing peers.
func (s Scenario) validatePeers(v *validation, what string, peers []int) {
	v.require(peers == nil || len(peers) > 0, "%s [] selects no peer: list some, or leave it out", what)
	seen := map[int]bool{}
	for _, p := range peers {
		v.require(p >= 0 && p < s.Peers, "%s: %d: want 0 (the orderer) to %d", what, p, s.Peers-1)
		v.require(!seen[p], "%s: %d is listed twice: leave one out", what, p)
		seen[p] = true
	}
}

// names returns the names of classes or regions.
func names[T any](list []T, name func(T) string) []string {
	out := make([]string, len(list))
	for i, item := range list {
		out[i] = name(item)
	}
	return out
}

func (s Scenario) regionNames() []string {
	return names(s.Regions, func(r Region) string { return r.Name })
}

func (s Scenario) classNames() []string {
	return names(s.Classes, func(c Class) string { return c.Name })
}

func (c Checks) validate(v *validation) {
	v.duration(c.Reach, "checks.reach", maxTime)
	v.duration(c.P99, "checks.p99", maxTime)
	v.duration(c.Max, "checks.max", maxTime)
	v.require(c.P99 == 0 || c.Max == 0 || c.P99 <= c.Max, "checks.p99 %s above checks.max %s: want it below, or leave it out", c.P99, c.Max)
	v.share(c.Coverage, "checks.coverage")
	v.require(c.Redundancy >= 0 && c.Redundancy <= MaxPeers, "checks.redundancy %v: want 0 (no bound) to %d", c.Redundancy, MaxPeers)
	v.require(c.Drift >= 0 && c.Drift <= MaxPeers, "checks.drift %v: want 0 (no bound) to %d", c.Drift, MaxPeers)
	v.duration(c.Noticed, "checks.noticed", maxTime)
	v.share(c.Estimated, "checks.estimated")
	v.require(c.Bytes >= 0, "checks.bytes %s: want 0B (no bound) or more", c.Bytes)
}
