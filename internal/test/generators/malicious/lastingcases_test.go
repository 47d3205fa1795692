package malicious

import (
	"math/rand/v2"
	"slices"
	"time"

	"grapevine/block"
	"grapevine/internal/test/generators/explore"
)

// conditions describe the links and the honest load of a case that measures harm. Times are in milliseconds.
type conditions struct {
	Mbits      int  // of each link, up and down
	Delay      int  // one way
	Near       bool `json:",omitempty"` // the member has a short delay to all peers, and so wins races
	Leads      bool `json:",omitempty"` // the member is the first leader of BFT; otherwise peer 1 is
	BlockTxs   int  `json:",omitempty"` // the most that an orderer puts into a block; with few, a cheap flood overloads the chain
	HistoryTxs int  `json:",omitempty"` // large transactions in each old block
	Rate       int  // of honest transactions, a second
	TxBytes    int  // of their payloads
	// The chain is idle, then under load, and then idle again.
	Before, Load, After int
}

func (c *conditions) leader() int {
	if c.Leads {
		return 0
	}
	return 1
}

func millis(n int) time.Duration { return time.Duration(n) * time.Millisecond }

// largePayload makes a transaction of nearly the largest size.
const largePayload = 65_000

// What the member does, from At until the end of the case. Besides that, its node follows the protocol.
const (
	// Every so often it signs Count blocks that no round proposes, from Ahead above the tip on, with Txs payloads of Bytes. It sends Percent
	// of each: as shards, which with Relay the receiver is to relay, or with Prefill in announcements. With Inflate the ID list names
	// larger transactions than the header declares.
	signJunk = "sign junk"
	// Every so often it sends Txs new transactions of Bytes from Count keys: directly, with Relay for the orderers, by Gossip, or as a HandOver.
	// With a Type it sends them as slices: see slicedWays. It may add one of the claims.
	push = "push"
	// Every so often it offers Count transactions, and answers a request after Lag with a single one.
	holdSlot = "hold a slot"
	// Every so often it requests old and new blocks. It reads Bytes of the answers a second, or all if that is zero.
	readBlocks = "read blocks"
	// It sends its node's messages of Type only after Lag, or never if that is zero.
	stall = "stall"
	// Every so often it wishes for the round Count above the present one.
	wishFar = "wish for a far round"
	// It keeps the transactions of others out of its pool, and submits one of its own every so often. With HandOver it takes those that
	// orderers hand to it, after Lag.
	censor = "censor"
	// It holds back the votes for its own closing blocks for Lag. Meanwhile it sends a child of the kind Type, and all votes for that.
	presend = "send a child early"
	// The habits vote and lead are strategies too, for up to Count messages.
)

// strategy is something that the member keeps doing. With Do set to changeRules or restart it is what an operator does at the time At,
// also in the undisturbed run: to raise the limit Type to Count, or to stop Peers for Lag. Times are in milliseconds.
type strategy struct {
	Do       string
	At       int    `json:",omitempty"`
	Every    int    `json:",omitempty"`
	Lag      int    `json:",omitempty"`
	Peers    []int  `json:",omitempty"` // the targets
	Rotate   bool   `json:",omitempty"` // they take turns
	Type     string `json:",omitempty"`
	Claim    string `json:",omitempty"`
	Count    int    `json:",omitempty"`
	Txs      int    `json:",omitempty"`
	Bytes    int    `json:",omitempty"`
	Ahead    int    `json:",omitempty"`
	Percent  int    `json:",omitempty"`
	Relay    bool   `json:",omitempty"`
	Gossip   bool   `json:",omitempty"`
	HandOver bool   `json:",omitempty"`
	Prefill  bool   `json:",omitempty"`
	Inflate  bool   `json:",omitempty"`
	Seed     uint64 `json:",omitempty"`
}

func (s strategy) isOperators() bool { return s.Do == changeRules || s.Do == restart }

func (s strategy) forgesVotes() bool { return s.Do == vote || s.Do == lead || s.Do == presend }

// floods reports whether a strategy adds a load of valid transactions that matters. A single large one fills a slow link for as long.
func (s strategy) floods() bool { return s.Do == push && (s.Txs > 1 || s.Bytes >= largePayload) }

// saturatesLeader reports whether the member floods only the leader of a full mesh, directly or through one other peer at a time, and so fast
// that a copy for each peer fills the leader's uplink. Half of that suffices if the member also requests blocks.
func (s setup) saturatesLeader(strategies []strategy) bool {
	bytesPerSecond := 0
	for _, x := range strategies {
		passesOnePeer := len(x.Peers) == 1 || x.Rotate && !x.Relay && !x.Gossip
		if x.floods() && passesOnePeer {
			bytesPerSecond += x.Txs * (x.Bytes + block.TxOverhead) * 1000 / x.Every
		}
	}

	uplink := s.Lasting.Mbits * 1e6
	if slices.ContainsFunc(strategies, func(x strategy) bool { return x.Do == readBlocks }) {
		uplink /= 2
	}

	isFullMesh := s.Neighbours == 0
	return isFullMesh && 8*bytesPerSecond*(len(s.Keep)-1) >= uplink
}

// relayTime returns how long a relay needs for the three shares of a faulty leader's block that it may be asked to forward.
func (c *conditions) relayTime(strategies []strategy) (longest time.Duration) {
	for _, s := range strategies {
		if c.Leads && s.Do == signJunk && s.Relay {
			longest = max(longest, time.Duration(3*s.Txs*s.Bytes*s.Percent/100*8/c.Mbits)*time.Microsecond)
		}
	}
	return longest
}

// peersFrom returns the peer numbers from first to end-1.
func peersFrom(first, end int) (numbers []int) {
	for i := first; i < end; i++ {
		numbers = append(numbers, i)
	}
	return numbers
}

// planner makes a case that measures harm. A strategy may change the conditions to those in which it can matter.
type planner struct {
	*rand.Rand
	setup
	strategies []strategy
}

// theme is a role of the member, and the strategy that a case begins with.
type theme struct {
	role  string
	leads bool
	add   func(*planner)
}

// Consecutive seeds take the themes in turn, so that a short campaign has all of them. For that the lengths must be odd: see
// explore.UsesBFT. The member is an orderer only with BFT, since other networks have to trust their orderers.
var (
	otherThemes = []theme{
		{plainMember, false, (*planner).addFlood}, {plainMember, false, (*planner).addHeldSlot}, {plainMember, false, (*planner).addReader},
		{plainMember, false, (*planner).addHeldSlot}, {plainMember, false, (*planner).addStall},
	}
	bftThemes = []theme{
		{orderer, false, (*planner).addShards}, {orderer, true, (*planner).addPrefills}, {plainMember, false, (*planner).addFlood},
		{orderer, true, (*planner).addChildren}, {orderer, false, (*planner).addWishes}, {orderer, true, (*planner).addShards},
		{orderer, false, (*planner).addAny}, {orderer, true, (*planner).addAny}, {plainMember, false, (*planner).addAny},
	}
)

func makeLastingCase(seed uint64) (setup, []strategy) {
	rng, th := newRand(seed, 2), otherThemes[seed%uint64(len(otherThemes))]
	c := &conditions{
		Mbits: oneOf(rng, 5, 10, 10, 50), Delay: oneOf(rng, 25, 50, 50), Near: rng.IntN(2) == 0,
		Rate: 30, TxBytes: oneOf(rng, 100, 250, 250, 2000), Before: oneOf(rng, 0, 0, 2000), Load: 8000, After: oneOf(rng, 0, 0, 4000),
	}
	p := &planner{Rand: rng, setup: setup{Orderers: oneOf(rng, 1, 1, 4), BFT: explore.UsesBFT(seed), History: 8, Lasting: c}}
	if p.BFT {
		p.Orderers, th = 4, bftThemes[seed%uint64(len(bftThemes))]
	}
	p.Role, c.Leads, p.Strict = th.role, th.leads, th.role == orderer || rng.IntN(2) == 0 // an orderer has one identity
	p.Keep = make([]uint64, oneOf(rng, 6, 6, 7, 7, 8, 8, 20+rng.IntN(5)))
	th.add(p)
	for range oneOf(rng, 0, 0, 1, 1, 2) {
		p.addAny()
	}
	if len(p.Keep) >= 20 && rng.IntN(5) == 0 {
		p.Neighbours = 6
	}
	if rng.IntN(5) == 0 {
		p.addChanges()
	}
	for i, s := range p.strategies { // last, so that the saved seeds keep their other choices
		if s.Do == push && rng.IntN(2) == 0 {
			p.strategies[i].Claim = oneOf(rng, claims...)
		}
	}
	return p.setup, p.strategies
}

// addAny adds a strategy that the member's role allows.
func (p *planner) addAny() {
	choices := []func(){p.addFlood, p.addHeldSlot, p.addReader, p.addStall}
	if p.Role == orderer {
		choices = append(choices, p.addShards, p.addPrefills, p.addWishes, p.addVotes)
	}
	if p.Lasting.Leads {
		choices = append(choices, p.addCensorship, p.addCensorship, p.addChildren, p.addVotes)
	}
	oneOf(p.Rand, choices...)()
}

func (p *planner) add(s strategy) {
	s.Seed = p.Uint64() >> 24
	p.strategies = append(p.strategies, s)
}

func (p *planner) has(do string) bool {
	return slices.ContainsFunc(p.strategies, func(s strategy) bool { return s.Do == do })
}

func (p *planner) all() []int { return peersFrom(1, len(p.Keep)) }

func (p *planner) honestOrderers() []int {
	_, present := p.orderers()
	return slices.DeleteFunc(present, func(i int) bool { return i == 0 })
}

// targets returns one honest orderer, all of them, any one peer, or all peers.
func (p *planner) targets() []int {
	return oneOf(p.Rand, []int{oneOf(p.Rand, p.honestOrderers()...)}, p.honestOrderers(), []int{oneOf(p.Rand, p.all()...)}, p.all())
}

func (p *planner) addFlood() {
	if slices.ContainsFunc(p.strategies, func(s strategy) bool { return s.Do == censor && s.HandOver }) { // see addCensorship
		return
	}
	p.Lasting.BlockTxs = oneOf(p.Rand, 0, 40, 40, 40, 80)
	s := strategy{Do: push, Every: 100, Txs: oneOf(p.Rand, 10, 40, 40, 60), Bytes: oneOf(p.Rand, 10, 10, 500), Count: oneOf(p.Rand, 1, 1<<20, 1<<20, 1<<20)}
	s.Peers, s.Rotate, s.Relay = oneOf(p.Rand, p.targets(), p.all(), p.all()), p.IntN(6) > 0, p.IntN(4) > 0
	if len(p.Keep) >= 20 { // every peer verifies each of them
		s.Txs = min(s.Txs, 20)
	}
	s.Gossip = !s.Relay && p.IntN(2) == 0
	if s.HandOver = p.Role == orderer && p.IntN(3) == 0; s.HandOver {
		s.Peers, s.Relay, s.Gossip = p.honestOrderers(), false, false
	}
	if !s.Gossip && !s.HandOver && p.IntN(2) == 0 {
		s.Type = oneOf(p.Rand, slicedWays...)
		s.Relay = false
		s.Rotate = p.IntN(2) == 0
	}
	p.add(s)
}

// addHeldSlot also restarts an orderer, which then lacks transactions. Beside a faulty orderer that would be a second fault.
func (p *planner) addHeldSlot() {
	c := p.Lasting
	if p.has(holdSlot) {
		return
	}
	p.add(strategy{Do: holdSlot, Every: oneOf(p.Rand, 100, 250), Lag: oneOf(p.Rand, 900, 1500, 1500, 1800, 1800, 5000), Count: oneOf(p.Rand, 1, 100), Peers: oneOf(p.Rand, p.honestOrderers(), p.all())})
	if p.Role == plainMember {
		p.Disk, c.Near = true, true
		p.add(strategy{Do: restart, At: c.Before + 500 + p.IntN(2000), Lag: oneOf(p.Rand, 500, 2000, 5000, 5000), Peers: []int{oneOf(p.Rand, p.honestOrderers()...)}})
	}
}

func (p *planner) addReader() {
	p.Lasting.HistoryTxs = oneOf(p.Rand, 1, 4)
	p.add(strategy{Do: readBlocks, Every: oneOf(p.Rand, 100, 1000), Bytes: oneOf(p.Rand, 0, 1000, 16<<10, 100<<10), Peers: p.targets()})
}

func (p *planner) addStall() {
	types := []string{"Blocks.", "Bodies.", "Pool.", "Blocks.announce", "Blocks.seal", orderingType}
	p.add(strategy{Do: stall, At: p.IntN(3000), Type: oneOf(p.Rand, types...), Lag: oneOf(p.Rand, 0, 0, 300, 800, 1900), Peers: oneOf(p.Rand, p.targets(), p.all())})
}

// addShards enlarges the mesh if it is the theme, since a relay sends to all its neighbours.
func (p *planner) addShards() {
	s := strategy{Do: signJunk, Every: oneOf(p.Rand, 250, 500, 500, 2000), Count: 1, Ahead: oneOf(p.Rand, 1, 2, 3, 4), Txs: oneOf(p.Rand, 2, 4, 8, 16), Bytes: largePayload}
	s.Rotate, s.Relay, s.Percent = true, p.IntN(5) > 0, oneOf(p.Rand, 50, 99, 100)
	if p.IntN(4) == 0 { // much is announced, and little is sent
		s.Count, s.Txs, s.Percent = oneOf(p.Rand, 4, 28), 64, oneOf(p.Rand, 0, 1)
	} else if len(p.Keep) < 20 && len(p.strategies) == 0 {
		p.Keep, p.Lasting.Mbits = make([]uint64, 20), min(p.Lasting.Mbits, 10)
	}
	s.Peers = oneOf(p.Rand, p.targets(), p.honestOrderers())
	p.add(s)
}

// addPrefills inflates a block only as the theme. That needs a fast link and a quiet chain, since the upload must end before its height passes.
func (p *planner) addPrefills() {
	c := p.Lasting
	s := strategy{Do: signJunk, Prefill: true, Every: 500, Count: 1, Ahead: oneOf(p.Rand, 1, 1, 2, 4), Txs: oneOf(p.Rand, 100, 2000), Bytes: 10, Percent: 99, Peers: p.targets()}
	if s.Inflate = p.IntN(5) > 0 && len(p.strategies) == 0; s.Inflate {
		c.Mbits, c.After, c.Near = 100, 14_000, true
		p.Keep, s.Peers = p.Keep[:6], []int{1 + p.IntN(5)} // more peers only cost time
		s.At, s.Txs = c.Before+c.Load+1000, 1800+p.IntN(1500)
	}
	p.add(s)
}

// addWishes mostly adds lone transactions on an idle chain, which make their receiver wait for a block.
func (p *planner) addWishes() {
	p.add(strategy{Do: wishFar, Every: oneOf(p.Rand, 100, 1000), Count: oneOf(p.Rand, 1, 2, 1000, 1<<29), Peers: p.honestOrderers()})
	if p.IntN(4) > 0 {
		p.Lasting.After = max(p.Lasting.After, 8000)
		p.add(strategy{Do: push, Every: oneOf(p.Rand, 1300, 2500, 4000), Txs: 1, Count: 1, Bytes: oneOf(p.Rand, 10, largePayload), Peers: p.honestOrderers(), Rotate: true})
	}
}

func (p *planner) addVotes() {
	p.add(strategy{Do: vote, Count: oneOf(p.Rand, 40, 400)})
	if p.Lasting.Leads {
		p.add(strategy{Do: lead, At: p.IntN(3000), Count: oneOf(p.Rand, 1, 8, 400)})
	}
}

func (p *planner) addCensorship() {
	s := strategy{Do: censor, At: p.IntN(3000), Every: oneOf(p.Rand, 50, 400, 900)}
	// A leader can hold back a load above the figure of docs/security.md.
	if c := p.Lasting; c.TxBytes <= 250 && !p.has(push) && p.IntN(2) == 0 {
		s.HandOver, s.Lag = true, oneOf(p.Rand, 300, 800, 1100)
	}
	p.add(s)
}

func (p *planner) addChildren() {
	p.add(strategy{Do: presend, Type: oneOf(p.Rand, formerRulesBlock, formerRulesBlock, formerRulesBlock, expiredBlock, validBlock), Lag: oneOf(p.Rand, 200, 400), Peers: p.all()})
	p.addChanges()
}

// addChanges raises limits. With a disk, a higher limit can make the ledger reopen its database.
func (p *planner) addChanges() {
	if p.has(changeRules) {
		return
	}
	p.Disk = p.Disk || p.IntN(4) > 0
	for i := range 1 + p.IntN(3) {
		s := strategy{Do: changeRules, At: p.Lasting.Before + 500 + 2000*i + p.IntN(500), Type: "max_block_txs", Count: 20_000 * (i + 1)}
		if p.IntN(4) == 0 {
			s.Type, s.Count = "max_body_bytes", (5+i)<<20
		}
		p.add(s)
	}
}
