package events

import (
	"fmt"
	"time"

	"grapevine/block"
	"grapevine/dissemination/arrival"
	"grapevine/dissemination/catchup"
	"grapevine/dissemination/deadline"
	"grapevine/dissemination/effect"
	"grapevine/dissemination/fresh"
	"grapevine/dissemination/message"
	"grapevine/dissemination/protocol"
	"grapevine/internal/dissemination/finality"
	"grapevine/internal/p2p/penalty"
	"grapevine/p2p/wire"
	"grapevine/testnet/outcome"
	"grapevine/testnet/scenario"
)

// loop is the part of a core that a driver's loop calls repeatedly. Tests replace it by a faulty one.
type loop interface {
	Tick(now time.Time)
	Deadline() time.Time
	Effects() []effect.Effect
}

// grapevine is the driver of dissemination/protocol. Unlike a node's driver it handles only the sizes of
// data, treats all signatures as valid, and writes nothing to disk.
type grapevine struct {
	core *protocol.Peer
	loop loop // normally the core itself
	peer *peer

	finality *finality.Core // nil: the network has one orderer
	orderer  *orderer       // nil: the peer is not one of several orderers
	txs      *txDriver      // nil: the plan has no users' transactions
}

func newGrapevine(w *world, p *peer, seed uint64) driver {
	cfg := w.plan.Settings.Protocol()
	cfg.Self = p.id
	core := protocol.New(cfg, seed, w.time(), p.tip)
	g := &grapevine{core: core, loop: core, peer: p}
	if w.users != nil {
		g.txs = newTxDriver(w, g, seed)
	}
	if w.orderers == nil {
		core.SetOrderers(message.Orderers{Peers: map[block.PublicKey]wire.PeerID{{}: w.peers[0].id}, Root: w.peers[0].id}) // the only orderer's headers have the zero key
		return g
	}
	core.SetOrderers(w.orderers.rules())
	g.finality = newFinality(w, p)
	if p.number < w.plan.Orderers {
		core.SetPullHeaders(true)
		g.orderer = newOrderer(w, g, seed)
	}
	return g
}

func (g *grapevine) peerUp(now time.Time, other *peer) {
	g.core.PeerUp(now, other.id, other.tip.Height, base)
	g.core.SupportsObserve(now, other.id)
	g.core.SupportsArrivalDetails(other.id)
	if !g.peer.lacksForests && !other.lacksForests {
		g.core.SupportsForests(now, other.id)
	}
	g.core.SupportsPartialSeals(other.id)
	g.core.SetPath(other.id, g.peer.flow(other.number).path())
	if g.txs != nil {
		g.txs.peerUp(now, other)
	}
}

func (g *grapevine) peerLeaving(now time.Time, other *peer) {
	g.core.PeerLeaving(now, other.id)
	if g.txs != nil {
		g.txs.router.PeerLeaving(now, other.id)
	}
}

func (g *grapevine) peerDown(now time.Time, other *peer) {
	g.core.PeerDown(now, other.id)
	if g.finality != nil {
		g.finality.PeerDown(other.id)
	}
	if g.txs != nil {
		g.txs.peerDown(now, other)
	}
}

func (g *grapevine) heightReported(now time.Time, other *peer, height uint64) {
	g.core.PeerTip(now, other.id, height)
}

func (g *grapevine) setMembers(n int) {
	g.core.SetMembers(n)
	if g.txs != nil {
		g.txs.setMembers(n)
	}
}

// setKnownMembers lets the cores find out whether this peer reaches all members.
func (g *grapevine) setKnownMembers(n int) {
	g.core.SetKnownMembers(n)
	if g.txs != nil {
		g.txs.router.SetKnownMembers(g.txs.world.time(), n)
	}
}

func (g *grapevine) duplicateBytes() int64 { return int64(g.core.Stats().DuplicateBytes) }

func (g *grapevine) deadline() time.Time {
	at := g.loop.Deadline()
	if g.orderer != nil {
		at = deadline.Earliest(at, g.orderer.deadline())
	}
	if g.txs != nil {
		at = deadline.Earliest(at, g.txs.deadline())
	}
	return at
}

func (g *grapevine) tick(now time.Time) {
	g.loop.Tick(now)
	if g.orderer != nil {
		g.orderer.tick(now)
	}
	if g.txs != nil {
		g.txs.tick(now)
	}
}

func (g *grapevine) propose(w *world, b *simBlock) {
	describe := proposedTxs
	if g.txs != nil {
		describe = g.txs.proposedTxs
	}
	add := func(a message.Admission) {
		switch a {
		case message.Public:
			g.core.Propose(w.time(), b.header, describe(w, b))
		case message.Private:
			g.core.Offer(w.time(), b.header, describe(w, b))
		case message.Declined:
		}
	}
	if g.finality == nil {
		add(message.Public)
	} else {
		g.begin(w, b, g.finality.AdmitOwn, add)
	}
}

// proposedTxs describes the transactions of a planned block to the core of the block's producer.
func proposedTxs(w *world, b *simBlock) []fresh.ProposedTx {
	pooled := make([]fresh.ProposedTx, b.txs)
	for i := range pooled {
		pooled[i].Size = b.sizes[i]
		switch {
		case w.plan.Young(b.index, i):
			pooled[i].Arrived = w.time()
		case w.plan.Load.Warm.Of(b.index) > 0:
			pooled[i].Arrived = w.time().Add(-time.Minute)
		}
	}
	return pooled
}

// base is the lowest height in a ledger: no ledger is ever pruned.
const base = 1

// protocolMessage is a message of Grapevine's protocol in flight.
type protocolMessage struct{ message.Message }

func (g *grapevine) applyEffects(w *world) bool {
	pooled := g.txs != nil && g.txs.applyEffects(w)
	ordered := g.orderer != nil && g.orderer.member.applyEffects(w)
	decided := g.finality != nil && g.applyFinality(w)
	list := g.loop.Effects()
	for _, x := range list {
		switch x := x.(type) {
		case effect.Send:
			g.send(w, x)
		case effect.Serve:
			g.serve(w, w.peer(x.To), &message.Fetch{RequestID: x.RequestID, Block: x.Block, Indexes: x.Indexes})
		case effect.Assemble:
			g.bodyComplete(w, x.Block)
		case effect.Rebuild:
			if b := w.blocksByID[x.Block]; x.Part == message.PartBody {
				g.bodyComplete(w, x.Block)
			} else {
				missing, has := b.inPool(w, g.peer)
				g.core.IDListDecoded(w.time(), x.Block, missing, has)
			}
		case effect.Recheck:
			if !g.rejectsForged(w, w.peer(x.From), x.Msg) {
				g.core.Receive(w.time(), x.From, x.Msg, nil)
			}
		case effect.Append:
			g.append(w, w.blocksByID[x.Block])
		case effect.VerifyFullIDs:
			panic(fmt.Sprintf("events: peer %d checks the full IDs of block %s: cannot happen, since simulated short IDs never collide", g.peer.number, x.Block))
		case effect.Observed:
			if w.observed != nil {
				w.observed(g.peer, x.Arrivals)
			}
		case effect.Charge:
			w.charge(g.peer, w.peer(x.Peer), penalty.Unasked, x.Why)
		case effect.Forget:
			if g.finality != nil {
				g.finality.Forget(x.Block)
			}
		case effect.Discard, effect.WatchPool: // nothing to do: there are no bytes, and nobody watches a pool
		}
	}
	return pooled || ordered || decided || len(list) > 0
}

// append appends a block to the ledger.
func (g *grapevine) append(w *world, b *simBlock) {
	facts := g.core.Accepted(w.time(), w.tipAt(b))
	g.core.ReportArrival(w.time(), arrival.Accepted{Height: b.height, ID: b.id, Latency: time.Duration(w.now - b.at), At: w.time(), Facts: facts})
	g.peer.accept(w, b, facts)
	g.core.Durable(b.id)
	if g.txs != nil {
		g.txs.committed(w, b)
	}
	if g.finality != nil {
		g.finality.Accepted(g.peer.tip, b.signed.Producer)
	}
	if g.orderer != nil {
		g.orderer.appended(w, b)
	}
}

// bodyComplete tells the cores that a block is complete. All simulated blocks are valid.
func (g *grapevine) bodyComplete(w *world, id block.ID) {
	g.core.BodyVerified(w.time(), id)
	if g.orderer != nil {
		g.orderer.complete = append(g.orderer.complete, w.blocksByID[id])
	}
}

// send sends a message of the core. It reports dropped messages to the core.
func (g *grapevine) send(w *world, x effect.Send) {
	m := g.peer.misbehave(x.Msg)
	if m == nil {
		return
	}
	size, what := int64(message.Size(m)), payload(protocolMessage{m})
	for _, id := range x.To {
		if !g.peer.send(w, w.peer(id), m.Lane(), size, what) {
			g.core.Dropped(w.time(), id, x.Msg)
		}
	}
}

// reply sends a part of an answer. It returns false when the message was dropped.
func (g *grapevine) reply(w *world, to *peer, m message.Message) bool {
	m = g.peer.misbehave(m)
	return m == nil || g.peer.send(w, to, m.Lane(), int64(message.Size(m)), protocolMessage{m})
}

// serve answers a Fetch with the transactions that it asks for.
func (g *grapevine) serve(w *world, to *peer, m *message.Fetch) {
	b := w.blocksByID[m.Block]
	sizes := make([]int, len(m.Indexes))
	for i, index := range m.Indexes {
		sizes[i] = b.sizes[index]
	}
	message.Answer(message.TxReplies(m.RequestID, m.Block, m.Indexes, sizes), m.RequestID, m.Block,
		func(part message.Message) bool { return g.reply(w, to, part) })
}

// serveRange answers a GetRange with blocks of the chain.
func (g *grapevine) serveRange(w *world, to *peer, m *message.GetRange) {
	tip := g.peer.tip.Height
	var sizes []int
	for h := m.From; h <= min(m.Upto, tip); h++ {
		sizes = append(sizes, block.SignedHeaderSize+w.blocks[h-1].bytes)
	}
	message.Chunks(m, sizes, catchup.MaxBytes, tip, func(part message.Message) bool {
		if c, ok := part.(*message.Chunk); ok && c.Last {
			c.Base = base
		}
		return g.reply(w, to, part)
	})
}

// deliver does a driver's work on a received message, and passes the message to the core.
func (m protocolMessage) deliver(w *world, from, to *peer) {
	g := to.driver.(*grapevine)
	switch m := m.Message.(type) {
	case *message.Announce:
		g.receiveAnnounce(w, from, m)
		if g.txs != nil {
			g.txs.noteAnnounced(w, w.blocksByID[m.Block.ID])
		}
		return
	case *message.Fetch:
		if b := w.blocksByID[m.Block]; b.height <= to.tip.Height && !g.core.Known(m.Block) { // the block is only in the ledger
			g.serve(w, from, m)
			return
		}
	case *message.GetRange:
		g.serveRange(w, from, m)
	case *message.Chunk:
		g.core.Receive(w.time(), from.id, m, nil)
		if m.Size > 0 && m.Offset+m.Length == m.Size {
			g.core.RangeBlock(w.time(), from.id, m.RequestID, w.blocks[m.Height-1].header)
		}
		return
	case *message.Shards:
		if g.rejectsForged(w, from, m) {
			return
		}
	case *message.MissingShards:
		g.answerFalsely(w, from, m)
	case *message.ShardsAck, *message.GetShards:
		g.core.SetPath(from.id, to.pathTo(w, from))
	case *message.Seal:
		g.receiveSeal(w, from, m)
		return
	case *message.Evidence:
		g.receiveEvidence(w, m)
		return
	case *message.Ordering:
		g.orderer.receive(w, from, m)
		return
	case *message.Inventory, *message.Want, *message.Txs, *message.Routes,
		*message.Manifest, *message.Slice, *message.GetSlices:
		g.txs.receive(w, from, m)
		return
	case *message.Relaying:
		g.txs.receive(w, from, m)
	case *message.Graft:
		if g.txs != nil && m.Expiring == message.AllStripes {
			g.txs.router.PeerLeaving(w.time(), from.id)
		}
	case *message.Pull, *message.Tip, *message.Observe, *message.Arrivals, *message.FetchReply, *message.BlockComplete, *message.Stripes, *message.AvailableShards: // only the core handles these
	}
	g.core.Receive(w.time(), from.id, m.Message, nil)
}

// pool returns the sizes of a new block's transactions in the peer's pool. It returns nil when the
// pool has none of them, or when the block is not new.
func (g *grapevine) pool(w *world, d message.Block) fresh.PoolSize {
	b := w.blocksByID[d.ID]
	if b.body == nil && w.plan.PeerPlans[g.peer.number].Warm.Of(b.index) == 0 || d.Height <= g.peer.tip.Height || g.core.Known(d.ID) {
		return nil
	}
	return b.poolSize(w, g.peer)
}

// misbehave returns the message that the peer sends in place of m, a message of its core; nil: the
// peer sends none. An honest peer sends m itself. The core does not know of the replacement.
func (p *peer) misbehave(m message.Message) message.Message {
	isReply, hasBody := classify(m)
	switch p.behaviour {
	case scenario.Silent:
		return nil
	case scenario.Hoard:
		if _, ok := m.(*message.ShardsAck); !ok {
			return nil
		}
	case scenario.Withhold:
		if hasBody {
			return nil
		}
	case scenario.Lie:
		if a, ok := m.(*message.Announce); ok {
			claim := *a
			claim.Complete = true
			return &claim
		}
		if s, ok := m.(*message.Stripes); ok { // claims to be nearest to the orderer
			return &message.Stripes{Forest: s.Forest, Children: s.Children}
		}
		if s, ok := m.(*message.Seal); ok { // claims a height from two below to one above the true one
			claim := *s
			claim.Height = max(s.Height+s.Height%4, 2) - 2
			return &claim
		}
		if isReply {
			return nil
		}
	case scenario.Forge:
		if s, ok := m.(*message.Shards); ok && hasBody {
			wrong := *s
			wrong.Data = forged
			return &wrong
		}
	}
	return m
}

// forged is the data of forged shards. Valid shards have no data in this simulation.
var forged = []byte("wrong")

// classify says whether a message carries requested or forwarded data, and whether it has a part
// of a block's body.
func classify(m message.Message) (isReply, hasBody bool) {
	switch m := m.(type) {
	case *message.Shards:
		return true, m.Bytes > 0
	case *message.FetchReply:
		return true, !m.Refused
	case *message.Chunk:
		return true, m.Size > 0
	case *message.Announce, *message.Pull, *message.Tip, *message.Fetch, *message.GetShards, *message.BlockComplete, *message.ShardsAck, *message.Stripes,
		*message.Graft, *message.MissingShards, *message.AvailableShards, *message.GetRange, *message.Evidence, *message.Ordering, *message.Seal, *message.Observe, *message.Arrivals, *message.Inventory, *message.Want, *message.Txs, *message.Routes,
		*message.Manifest, *message.Slice, *message.GetSlices, *message.Relaying: // neither
	}
	return false, false
}

// answerFalsely makes a lying peer claim that it has all shards that a neighbour needs.
func (g *grapevine) answerFalsely(w *world, to *peer, m *message.MissingShards) {
	if g.peer.behaviour == scenario.Lie {
		have := message.AvailableShards{ShortBlockID: m.ShortBlockID, Part: m.Part, Leaves: m.Leaves}
		g.peer.send(w, to, have.Lane(), int64(message.Size(&have)), protocolMessage{&have})
	}
}

// rejectsForged does a driver's check of shards before the core receives them. It returns true and
// charges the sender when the shards are forged. Shards of an unknown block cannot be checked: they
// pass, and the core asks for the check later (effect.Recheck).
func (g *grapevine) rejectsForged(w *world, from *peer, m *message.Shards) bool {
	if m.Data == nil || !g.knows(w, m.ShortBlockID) {
		return false
	}
	w.out.Peers[from.number].Forged++
	w.charge(g.peer, from, penalty.Invalid, "forged shards")
	return true
}

// knows says whether the peer knows the block with a short ID.
func (g *grapevine) knows(w *world, shortID uint64) bool {
	for _, b := range w.proposed {
		if b.header.ShortID() == shortID {
			return b.height <= g.peer.tip.Height || g.core.Known(b.id)
		}
	}
	return false
}

// charge records an offence, and closes the connection if the offender is refused from now on.
func (w *world) charge(by, offender *peer, o penalty.Offence, why string) {
	alreadyRefused := by.scores.Refused(w.time(), offender.id)
	if !by.scores.Charge(w.time(), offender.id, o) || alreadyRefused {
		return
	}
	w.out.Drops = append(w.out.Drops, outcome.Drop{Peer: by.number, Dropped: offender.number, At: w.elapsed(), Why: o.String() + ": " + why})
	w.after(0, handlerFunc(func(w *world) { w.disconnect(by, offender) }))
}

// admits says whether two peers can connect now.
func (w *world) admits(a, b *peer) bool {
	return w.passes(a, b) && !a.scores.Refused(w.time(), b.id) && !b.scores.Refused(w.time(), a.id)
}
