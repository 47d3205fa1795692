// Package protocol combines the protocol cores for fresh blocks, shards and catch-up into one core, which makes all
// of a peer's decisions about blocks. It passes each message to the cores that need it, and makes the driver append
// blocks in order of height. The driver provides a network and a chain, which may be real or simulated.
//
//	    verified messages        Receive, RangeBlock
//	─────────────────────────────────┐
//	                                 ▼
//	    ┌── fresh: announcements, requests, pulls ──┐          ┌─ commit ─┐
//	    │   spread: shards, and requests for them   │ complete │  queue   │  Append
//	    │                                           ├─────────▶│by height ├─────────▶ the chain
//	    └── catchup: ranges ────────────────────────┘          └──────────┘
//	                                 ▲                                           │
//	                                 └──────────── Accepted, Durable, Refused ───┘
//
// In addition, package observe reports to subscribed peers how blocks arrived at this peer.
// The package is for the drivers. docs/spec/blocks.md and docs/spec/catch-up.md specify the protocol.
//
// The peer is sans-IO: one goroutine owns the peer, passes the current time to its methods, and calls Tick when
// Deadline is due. After each call the goroutine carries out the effects that Effects returns, until Effects returns
// none. The driver has verified all data that it passes in: signatures, hashes, and that each transaction matches the
// short ID at its index.
package protocol

import (
	"cmp"
	"maps"
	"time"

	"grapevine/block"
	"grapevine/dissemination/arrival"
	"grapevine/dissemination/catchup"
	"grapevine/dissemination/deadline"
	"grapevine/dissemination/effect"
	"grapevine/dissemination/fresh"
	"grapevine/dissemination/message"
	"grapevine/dissemination/observe"
	"grapevine/dissemination/spread"
	"grapevine/internal/ordering/cutting"
	"grapevine/p2p/wire"
)

// Peer is the state of one peer's protocol.
type Peer struct {
	self      wire.PeerID
	producers map[block.PublicKey]wire.PeerID // the orderers, by their keys
	fresh     *fresh.Engine
	spread    *spread.Spreader
	catchup   *catchup.Engine
	observe   *observe.Core
	commits   commitQueue
	seals     seals
	appends   effect.List

	noCatchup bool // catchup learns of no neighbour, and so requests nothing
}

// New returns a peer whose chain ends at tip.
func New(cfg Config, seed uint64, now time.Time, tip block.Tip) *Peer {
	cfg.FullMeshMax = cmp.Or(cfg.FullMeshMax, cfg.Full, wire.FullMeshMax)
	cfg.Fresh.FullMeshMax = cfg.FullMeshMax
	if !cfg.NoCatchup {
		cfg.Fresh.CatchupGap = cmp.Or(cfg.Fresh.CatchupGap, catchup.Gap) // package fresh leaves larger gaps to catch-up
	}

	p := &Peer{
		self:      cfg.Self,
		observe:   observe.New(cfg.Self, cfg.FullMeshMax, seed),
		commits:   commitQueue{next: tip.Height + 1, waiting: map[uint64]candidate{}},
		noCatchup: cfg.NoCatchup,
	}
	p.catchup = catchup.New(seed, tip.Height, p.Preferred)
	p.observe.Announced(tip.Height)
	p.fresh = fresh.New(cfg.Fresh, seed, now, tip)
	p.spread = spread.New(spread.Config{
		Self:        cfg.Self,
		PullOnly:    cfg.Fresh.Mode == fresh.PullOnly,
		Timeout:     cfg.Fresh.FetchTimeout,
		FullMeshMax: cfg.FullMeshMax,
	}, seed)

	// Neither of these cores requests a block that the other is about to get.
	if !cfg.NoCatchup {
		p.spread.SetCatchUp(p.catchup.Brings)
		p.fresh.SetCatchUp(p.catchup.Brings)
		p.catchup.SetAwaited(p.spread.AwaitsSlices)
	}

	// Announcements use the trees that package spread keeps for shards.
	p.fresh.SetTrees(p.spread.AnnouncementTargets)
	p.fresh.SetPushTrees(func(b message.Block, isOwn bool) (fresh.PushTree, bool) {
		tree, ok := p.spread.PushTree(b, isOwn)
		return fresh.PushTree(tree), ok
	})
	return p
}

// FirstAvailable returns the height of the oldest block that preferred neighbours still have, if this peer cannot catch
// up because its neighbours have deleted the next block. Otherwise it returns zero.
func (p *Peer) FirstAvailable() uint64 {
	return p.catchup.FirstAvailable()
}

// SetPullHeaders sets whether this peer also pulls blocks of which its neighbours have only the header. An orderer needs
// this: see fresh.Engine.SetPullHeaders.
func (p *Peer) SetPullHeaders(on bool) { p.fresh.SetPullHeaders(on) }

// SetGossip replaces the settings Mode, Fanout and PullEvery of Config.Fresh.
func (p *Peer) SetGossip(now time.Time, mode fresh.Mode, fanout int, pullEvery time.Duration) {
	p.fresh.SetGossip(now, mode, fanout, pullEvery)
	p.spread.SetPullOnly(mode == fresh.PullOnly)
}

// SetOrderers sets the network's orderers.
func (p *Peer) SetOrderers(o message.Orderers) {
	if o.NeedSeal != p.seals.needed { // the blocks that wait for a seal are forgotten
		p.seals = seals{needed: o.NeedSeal, unsealed: map[block.ID]candidate{}}
	}
	p.fresh.SetOrderers(o)
	p.spread.SetOrderers(o)
	p.producers = o.Peers
	p.catchup.SetOrderers(p.self, o.Has)
	if o.Has(p.self) { // the chain may be waiting for this peer
		p.catchup.SetFaulty((len(o.Peers) - 1) / 3)
	}
}

// PeerUp adds an active neighbour whose ledger has the blocks from base to tip.
func (p *Peer) PeerUp(now time.Time, id wire.PeerID, tip, base uint64) {
	p.fresh.PeerUp(now, id, tip)
	p.spread.PeerUp(now, id)
	p.observe.PeerUp(id)
	p.addSource(now, id, tip, base, false)
}

// SourceUp adds a neighbour that is used only for catch-up. A later PeerUp makes it an active neighbour.
func (p *Peer) SourceUp(now time.Time, id wire.PeerID, tip, base uint64) {
	p.addSource(now, id, tip, base, true)
}

func (p *Peer) addSource(now time.Time, id wire.PeerID, tip, base uint64, isUnadmitted bool) {
	if !p.noCatchup {
		p.catchup.PeerUp(now, id, tip, base)
		p.catchup.SetUnadmitted(now, id, isUnadmitted)
	}
}

// SupportsObserve records that a neighbour supports the messages Observe and Arrivals, which were added in protocol
// version 11.
func (p *Peer) SupportsObserve(now time.Time, id wire.PeerID) { p.observe.SupportsObserve(now, id) }

// SupportsArrivalDetails records that a neighbour reads the details of arrivals, as peers do since protocol version 23.
func (p *Peer) SupportsArrivalDetails(id wire.PeerID) { p.observe.SupportsDetails(id) }

// SupportsForests records that a neighbour keeps trees for each of several orderers, as peers do since protocol version
// 15.
func (p *Peer) SupportsForests(now time.Time, id wire.PeerID) { p.spread.SupportsForests(now, id) }

// Watch starts or ends the subscription to the arrivals of blocks at other peers.
func (p *Peer) Watch(now time.Time, on bool) { p.observe.Watch(now, on) }

// WatchTxs sets the transactions, at most message.MaxWatchedTxs, whose arrival in pools is watched.
func (p *Peer) WatchTxs(now time.Time, txs []block.ID) { p.observe.WatchTxs(now, txs) }

// Pooled is the answer to effect.WatchPool: a watched transaction entered the pool at a time.
func (p *Peer) Pooled(now time.Time, id block.ID, at time.Time) { p.observe.Pooled(now, id, at) }

// ReportArrival records how an accepted block arrived, for the reports to observers. The driver calls it after
// Accepted.
func (p *Peer) ReportArrival(now time.Time, a arrival.Accepted) { p.observe.Accepted(now, a) }

// Prefer marks a neighbour as preferred, because this peer has selected the neighbour, or because the neighbour has
// delivered something valid.
func (p *Peer) Prefer(id wire.PeerID) { p.fresh.Prefer(id) }

// Preferred reports whether a neighbour is preferred.
func (p *Peer) Preferred(id wire.PeerID) bool { return p.fresh.Preferred(id) }

// PeerLeaving reports that this peer will close the connection to a neighbour in some seconds.
func (p *Peer) PeerLeaving(now time.Time, id wire.PeerID) { p.spread.PeerLeaving(now, id) }

// SetDead sets whether the failure detector holds a neighbour for dead: see fresh.Engine.SetDead.
func (p *Peer) SetDead(id wire.PeerID, isDead bool) { p.fresh.SetDead(id, isDead) }

// PeerDown removes a neighbour.
func (p *Peer) PeerDown(now time.Time, id wire.PeerID) {
	p.fresh.PeerDown(now, id)
	p.spread.PeerDown(now, id)
	p.observe.PeerDown(id)
	p.catchup.PeerDown(now, id)
}

// PeerTip records the height of a neighbour's chain, as the neighbour has sent it.
func (p *Peer) PeerTip(now time.Time, id wire.PeerID, height uint64) {
	p.fresh.PeerTip(now, id, height)
	p.catchup.PeerTip(now, id, height)
}

// SetMembers sets the number of the network's members, on which the fan-out depends.
func (p *Peer) SetMembers(n int) {
	p.fresh.SetMembers(n)
	p.spread.SetMembers(n)
	p.observe.SetMembers(n)
}

// SetKnownMembers sets the number of members including unverified ones, which shows whether this peer reaches all of
// them.
func (p *Peer) SetKnownMembers(n int) { p.spread.SetKnownMembers(n) }

// SetMemberNames sets the members' peer IDs, by the short IDs that reports of arrivals contain (message.ShortPeerID).
func (p *Peer) SetMemberNames(names map[uint64]wire.PeerID) { p.observe.SetMemberNames(names) }

// SetPath sets the statistics of the connection to a neighbour.
func (p *Peer) SetPath(id wire.PeerID, path wire.Path) {
	p.fresh.SetPath(id, path)
	p.spread.SetPath(id, path)
	p.observe.SetLatency(id, path.Delay)
}

// Poll asks some neighbours for their heights, from which Lag is computed.
func (p *Peer) Poll(now time.Time) { p.fresh.Poll(now) }

// PollAll asks all neighbours that may be behind for their heights, from which Network is computed.
func (p *Peer) PollAll(now time.Time) { p.fresh.PollAll(now) }

// Network returns the view of the other peers by which an orderer paces its blocks.
func (p *Peer) Network(now time.Time) cutting.Network { return p.fresh.Network(now) }

// Lag returns how far behind the orderer this peer or the median neighbour is, whichever is further behind.
func (p *Peer) Lag(now time.Time) time.Duration { return p.fresh.Lag(now) }

// MatchLate completes blocks with transactions that have just entered the pool: see fresh.Engine.MatchLate.
func (p *Peer) MatchLate(now time.Time, match func(id block.ID, missing []uint32) fresh.PoolSize) (awaitsMore bool) {
	return p.fresh.MatchLate(now, match)
}

// RequestFailed ends a Fetch that was not sent, or whose answer was invalid.
func (p *Peer) RequestFailed(now time.Time, from wire.PeerID, requestID uint32, id block.ID) {
	p.fresh.RequestFailed(now, from, requestID, id)
}

// Unrequested records transactions of a block that were never requested, or are no longer requested.
func (p *Peer) Unrequested(id block.ID, bytes int) { p.fresh.Unrequested(id, bytes) }

// Dropped handles a message that was not sent because the neighbour's queue was full.
func (p *Peer) Dropped(now time.Time, to wire.PeerID, m message.Message) {
	switch m := m.(type) {
	case *message.Fetch:
		p.RequestFailed(now, to, m.RequestID, m.Block)
	case *message.GetShards:
		p.spread.RequestDropped(now, to, m)
	case *message.GetRange:
		p.RangeFailed(now, to, m.RequestID)
	case *message.Shards:
		p.spread.Dropped(to, m)
	case *message.Announce, *message.Pull, *message.Tip, *message.FetchReply, *message.Chunk, *message.BlockComplete,
		*message.ShardsAck, *message.Stripes, *message.Graft, *message.MissingShards, *message.AvailableShards,
		*message.Evidence, *message.Ordering, *message.Seal, *message.Observe, *message.Arrivals, *message.Inventory,
		*message.Want, *message.Txs, *message.Routes, *message.Manifest, *message.Slice, *message.GetSlices,
		*message.Relaying:
		// Pulls and time-outs repair the loss of these messages.
	}
}

// IDListDecoded is the answer to Rebuild for a valid list of short IDs. Missing is the number of transactions that
// the pool lacks. Pooled reports which symbols of the body the pool has.
func (p *Peer) IDListDecoded(now time.Time, id block.ID, missing int, pooled func(symbol int) bool) {
	p.fresh.SetMissing(id, missing)
	p.spread.IDListDecoded(now, id, pooled)
}

// BodyVerified is an answer to Assemble and Rebuild: the body matches the header.
func (p *Peer) BodyVerified(now time.Time, id block.ID) {
	p.fresh.BodyVerified(id)
	p.spread.Completed(now, id)
	if b, ok := p.fresh.Describe(id); ok {
		f, _ := p.fresh.Facts(id)
		p.completed(candidate{block: b, via: f.Via, from: f.From, completedAt: now})
	}
}

// BodyMismatched is an answer to Assemble and Rebuild: the body does not match the header.
func (p *Peer) BodyMismatched(now time.Time, id block.ID) {
	if p.fresh.ComesAsShards(id) {
		p.fresh.RebuildFailed(id)
		p.spread.BodyMismatched(now, id)
		return
	}
	p.fresh.BodyMismatched(now, id)
}

// Rejected is an answer to Assemble and Rebuild: the body matches the signed header, but the block is invalid.
func (p *Peer) Rejected(now time.Time, id block.ID) {
	delete(p.seals.unsealed, id)
	p.fresh.Rejected(now, id)
	p.spread.Forget(id)
}

// FullIDsVerified is an answer to VerifyFullIDs: the full IDs match the header. PoolSize tells which of these
// transactions this peer has.
func (p *Peer) FullIDsVerified(now time.Time, id block.ID, poolSize fresh.PoolSize) {
	p.fresh.FullIDsVerified(now, id, poolSize)
}

// FullIDsForged is an answer to VerifyFullIDs: the full IDs do not match the header.
func (p *Peer) FullIDsForged(now time.Time, x effect.VerifyFullIDs) {
	p.fresh.FullIDsForged(now, x.From, x.RequestID, x.Block)
}

// enqueue adds a candidate to the commit queue, and makes the driver append the blocks that can be appended now.
func (p *Peer) enqueue(c candidate) {
	if c.via != arrival.CatchUp {
		p.catchup.BlockPending(c.block.Height)
	}
	for _, c := range p.commits.push(c) {
		p.appends.Add(effect.Append{Block: c.block.ID, Height: c.block.Height})
	}
}

// Accepted is an answer to Append: the block is in the chain. Answers to Append arrive in order of height. Accepted
// returns how the block arrived.
func (p *Peer) Accepted(now time.Time, tip block.Tip) arrival.Facts {
	appended := p.commits.pop()
	facts := p.arrivalOf(tip.ID, appended)

	maps.DeleteFunc(p.seals.unsealed, func(_ block.ID, c candidate) bool { return c.block.Height <= tip.Height })
	p.fresh.Accepted(now, tip)
	p.spread.Accepted(now, tip)
	p.catchup.Accepted(now, tip.Height)
	return facts
}

// arrivalOf combines what the cores know about the arrival of a block.
func (p *Peer) arrivalOf(id block.ID, c candidate) arrival.Facts {
	shards, senders, redundantBytes := p.spread.Facts(id)
	announced, wasAnnounced := p.fresh.Facts(id)

	facts := arrival.Facts{Via: c.via, From: c.from}
	switch {
	case wasAnnounced && c.via == arrival.CatchUp:
		facts.DuplicateBytes = announced.DuplicateBytes
		facts.DuplicateAnnouncements = announced.DuplicateAnnouncements
	case wasAnnounced:
		facts = announced
		facts.DuplicateBytes += redundantBytes
		if facts.Via == arrival.Push && p.spread.MostlyShards(id) {
			facts.Via = arrival.Shards
		}
	}

	// An orderer also spreads the proposals of others. It may have one from its own disk, and not know how it came.
	producer, isProducerKnown := p.producers[c.block.Signer]
	switch {
	case p.seals.needed && isProducerKnown && producer != p.self && facts.Via == arrival.Own:
		facts.Via = arrival.Unknown
	case producer == p.self && c.via == arrival.Own: // even if a neighbour has returned the block to it
		facts.Via, facts.From, facts.Hop = arrival.Own, "", 0
	}

	facts.CompletedAt = c.completedAt
	facts.ShardsIn = shards
	facts.ShardsFrom = senders
	facts.RedundantShardBytes = redundantBytes
	return facts.WithDeprecated()
}

// Refused is an answer to Append: the block is invalid in this chain.
func (p *Peer) Refused(now time.Time, id block.ID) {
	p.commits.pop()
	p.Rejected(now, id)
}

// RulesChanged handles a block that has changed the rules. The block must be the tip, and have been accepted. All
// blocks above it that this peer knows were checked against the old rules, and so are invalid: their producers are
// former orderers.
func (p *Peer) RulesChanged(now time.Time, tip block.Tip) {
	p.dropCandidates(tip)
	p.fresh.RejectAboveTip(now)
	p.catchup.RejectAboveTip(now)
}

// Durable records that the ledger has stored an accepted block.
func (p *Peer) Durable(id block.ID) { p.fresh.Durable(id) }

// Known reports whether a block has been announced, or produced by this peer, and has not been forgotten since.
func (p *Peer) Known(id block.ID) bool { return p.fresh.Stage(id) != fresh.Unknown }

// PullFrom requests the announcements of blocks above the tip from a neighbour.
func (p *Peer) PullFrom(now time.Time, id wire.PeerID) { p.fresh.PullFrom(now, id) }

// Effects returns the effects since the last call, in order. It also tells package fresh which bodies are being rebuilt,
// and package spread which blocks have been forgotten.
func (p *Peer) Effects() []effect.Effect {
	shards := p.spread.Effects()
	for _, x := range shards {
		if r, ok := x.(effect.Rebuild); ok && r.Part == message.PartBody {
			p.fresh.Rebuilding(r.Block)
		}
	}

	list := p.fresh.Effects()
	for _, x := range list {
		if f, ok := x.(effect.Forget); ok {
			p.spread.Forget(f.Block)
		}
	}

	list = join(list, shards) // after the announcements, without which no peer can verify shards
	list = join(list, p.catchup.Effects())
	list = join(list, p.observe.Effects())
	return join(list, p.appends.Drain())
}

// join appends b to a. Mostly one of the lists is empty, so that nothing is copied.
func join(a, b []effect.Effect) []effect.Effect {
	if len(a) == 0 {
		return b
	}
	return append(a, b...)
}

// Deadline returns when Tick is due next; the zero time means never.
func (p *Peer) Deadline() time.Time {
	return deadline.Earliest(p.fresh.Deadline(), p.spread.Deadline(), p.observe.Deadline(), p.catchup.Deadline())
}

// Tick handles the deadlines that have passed.
func (p *Peer) Tick(now time.Time) {
	if deadline.Due(p.fresh.Deadline(), now) {
		p.fresh.Tick(now)
	}
	if deadline.Due(p.spread.Deadline(), now) {
		p.spread.Tick(now)
	}
	if deadline.Due(p.catchup.Deadline(), now) {
		p.catchup.Tick(now)
	}
	p.observe.Tick(now)
}

// Stats holds the cores' counters.
type Stats struct {
	Fresh          fresh.Stats
	Spread         spread.Stats
	Catchup        catchup.Stats
	Height         uint64 // of the chain
	Pending        int    // number of known blocks above the chain
	DuplicateBytes int    // size of received transactions and shards that this peer already had
}

// Stats returns the counts so far.
func (p *Peer) Stats() Stats {
	s := Stats{
		Fresh:   p.fresh.Stats(),
		Spread:  p.spread.Stats(),
		Catchup: p.catchup.Stats(),
		Height:  p.fresh.Tip().Height,
		Pending: p.fresh.Pending(),
	}
	s.DuplicateBytes = p.fresh.DuplicateBytes() + s.Spread.DuplicateBytes
	return s
}
