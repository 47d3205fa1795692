// Package adversary tests honest peers against hostile ones. A case is one kind of misbehaviour.
// Its malicious peers have their own keys and speak the real protocol to a testnet of real
// processes. Meanwhile the package submits transactions and measures how long they take to reach
// every ledger.
//
// This package is for people who test networks or study gossip protocols.
//
//	cases.go    the cases, and malicious peers that are p2p hosts without a node
//	rawpeer.go  malicious peers that speak libp2p directly, for messages that no p2p host sends
//	process.go  the process in which a crowd of malicious peers runs
//	leader.go   cases in which the leader of four orderers is faulty
//	run.go      plays the cases, the calm one first, and returns a row with figures and breaches
//	            for each
//
// Two kinds of misbehaviour are tested elsewhere: equivocation with the orderer's key in package
// dissemination, and violations of libp2p itself in package p2p.
package adversary

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/dissemination/arrival"
	"grapevine/dissemination/message"
	"grapevine/genesis"
	"grapevine/internal/client/apicall"
	"grapevine/internal/lab/leaderfaults"
	"grapevine/p2p"
	"grapevine/p2p/wire"
)

// Case is one kind of misbehaviour.
type Case struct {
	Name string
	What string // description
	// Peers is the number of malicious peers.
	Peers int
	// Caught says that honest peers must drop all malicious peers before the case ends.
	Caught bool

	leader     leaderfaults.Kind // the leader's fault, instead of malicious peers; empty: none
	chainBytes int               // how many bytes of transactions are committed before the case begins
	// coldBlocks submits large transactions to the orderer alone, so that all blocks travel as shards. The same load first runs
	// without the malicious peers, and takes the place of the calm case.
	coldBlocks bool
	claimedTip uint64 // height that the malicious peers claim; zero: none
	// run misbehaves until ctx ends. It may be nil.
	run func(ctx context.Context, h *hostilePeer)
	// receive handles a received message. It returns true if the lane must not be read any more. It may be nil.
	receive func(h *hostilePeer, from wire.PeerID, lane wire.Lane, msg []byte) (stop bool)
	// runRaw replaces run and receive if it is set. The malicious peers are then rawPeers.
	runRaw func(ctx context.Context, s *rawPeer)
}

// hostilePeer is a p2p host that misbehaves as its case says.
type hostilePeer struct {
	host         *p2p.Host
	genesis      *genesis.Genesis
	expiry       uint64 // for its transactions; honest peers would ignore expired ones
	decoder      message.Decoder
	misbehaviour *Case
	done         <-chan struct{} // closed when the case ends

	mu        sync.Mutex
	announced []*message.Announce // guarded by mu; the first announcements received, and the latest one
}

// join starts a case's malicious peers, which dial all honest peers. Stop ends them.
func join(ctx context.Context, c *Case, g *genesis.Genesis, expiry uint64, peers []string) (ids []string, stop func() error, err error) {
	ctx, cancel := context.WithCancel(ctx)
	var all errgroup.Group
	stop = func() error {
		cancel()
		return all.Wait()
	}
	for range c.Peers {
		var id string
		if c.runRaw != nil {
			id, err = startRaw(ctx, c, g, peers, &all)
		} else {
			id, err = start(ctx, c, g, expiry, peers, &all)
		}
		if err != nil {
			return nil, stop, fmt.Errorf("starting a malicious peer: %w", err)
		}
		ids = append(ids, id)
	}
	return ids, stop, nil
}

// start starts a malicious peer that is a p2p host.
func start(ctx context.Context, c *Case, g *genesis.Genesis, expiry uint64, peers []string, all *errgroup.Group) (string, error) {
	initial := chain.AtGenesis(g)
	host, err := p2p.Listen(p2p.Config{
		Key: sig.Generate(), Network: p2p.Network{ID: g.ID(), Name: g.ChainID, State: func() *chain.State { return initial }}, Bootstrap: peers, Software: "adversary",
		Status: func() (tip, base uint64) { return c.claimedTip, 1 },
	})
	if err != nil {
		return "", err
	}
	h := &hostilePeer{host: host, genesis: g, expiry: expiry, decoder: message.Decoder{Limits: g.BlockLimits()}, misbehaviour: c, done: ctx.Done()}
	all.Go(func() error { return host.Run(ctx, h) })
	all.Go(func() error {
		if c.run != nil {
			c.run(ctx, h)
		}
		return nil
	})
	return string(host.ID()), nil
}

// PeerUp implements p2p.Handler.
func (h *hostilePeer) PeerUp(wire.PeerID, wire.Hello) {}

// PeerDown implements p2p.Handler.
func (h *hostilePeer) PeerDown(wire.PeerID) {}

// Receive implements p2p.Handler.
func (h *hostilePeer) Receive(from wire.PeerID, lane wire.Lane, msg []byte) {
	if h.misbehaviour.receive != nil && h.misbehaviour.receive(h, from, lane, msg) {
		<-h.done
	}
}

// send sends a message to a peer. It publishes a batch of transactions by GossipSub instead, and ignores the
// receiver. It returns false when the message was dropped.
func (h *hostilePeer) send(to wire.PeerID, m message.Message) bool {
	if _, gossiped := m.(*message.Txs); gossiped {
		return h.host.Publish(message.Encode(m)) == nil
	}
	return h.host.Send(to, m.Lane(), message.Encode(m))
}

// Cases returns all cases. The first one is the calm case, without malicious peers.
func Cases() []Case {
	return []Case{
		{Name: "calm", What: "no malicious peers"},
		{Name: "idle", What: "40 identities connect and do nothing", Peers: 40},
		{Name: "claims", What: "4 claim a height of 2^40, and have no blocks", Peers: 4, claimedTip: 1 << 40, run: repeatedly(claimHeight, time.Second)},
		{Name: "boasters", What: "8 announce every block as complete, and answer no requests", Peers: 8, receive: announceAll},
		{Name: "hoarders", What: "7 acknowledge shards of cold blocks, and relay none", Peers: 7, coldBlocks: true, receive: hoard},
		{Name: "garbage", What: "2 send invalid messages", Peers: 2, Caught: true, run: garbage},
		{Name: "forgeries", What: "2 announce blocks that the orderer did not sign", Peers: 2, Caught: true, run: repeatedly(ofAnnounced(forge), 10*time.Millisecond), receive: remember},
		{Name: "unasked", What: "2 send transactions of blocks without a request", Peers: 2, Caught: true, run: repeatedly(unasked, 0)},
		{Name: "pulls", What: "4 send pull requests as fast as they can", Peers: 4, run: repeatedly(pull, 0)},
		{Name: "tips", What: "4 report their height as fast as they can", Peers: 4, run: repeatedly(sendTip, 0)},
		{Name: "observers", What: "4 request reports of arrivals as fast as they can, each for a new observer", Peers: 4, run: repeatedly(observe, 0)},
		{Name: "arrivals", What: "2 report arrivals of blocks without a request", Peers: 2, Caught: true, run: repeatedly(unaskedArrivals, 10*time.Millisecond)},
		{Name: "replays", What: "4 announce old blocks repeatedly", Peers: 4, run: repeatedly(ofAnnounced(replay), 0), receive: remember},
		{Name: "fetches", What: "4 request bodies of old blocks as fast as they can", Peers: 4, run: repeatedly(ofAnnounced(fetch), 0), receive: remember},
		{Name: "ranges", What: "4 request the whole chain as fast as they can", Peers: 4, run: repeatedly(getRange, 0)},
		{Name: "stalled", What: "16 request the whole chain, and do not read the answers", Peers: 16, run: repeatedly(getRange, 10*time.Millisecond), receive: stopReading},
		{Name: "stalled crowd", What: "100 request a chain of 8 MiB, and do not read the answers", Peers: 100, chainBytes: 8 << 20, run: repeatedly(getRange, 100*time.Millisecond), receive: stopReading},
		{Name: "inventories", What: "4 request comparisons of pools as fast as they can", Peers: 4, run: repeatedly(compare, 0)},
		{Name: "wrong batches", What: "2 gossip transactions with invalid signatures", Peers: 2, Caught: true, run: repeatedly(wrongBatch, 50*time.Millisecond)},
		{Name: "flood", What: "1 gossips 2,500 valid transactions per second, signed with 1,000 keys", Peers: 1, run: flood},
		{Name: "stale batches", What: "2 gossip the same transactions in different batches as fast as they can", Peers: 2, run: stale},
		{Name: "faces", What: "2 send different membership records with the same version to two halves of the network", Peers: 2, runRaw: equivocate},
		{Name: "topics", What: "2 repeatedly subscribe to thousands of GossipSub topics", Peers: 2, runRaw: subscribeToThousands},
		{Name: "framing batches", What: "2 gossip a valid transaction with an unsigned one that expires at the current height", Peers: 2, run: repeatedly(framingBatch, 50*time.Millisecond), receive: remember},
		{Name: "censor", What: "the leader of four orderers leaves out the transactions of one sender", leader: leaderfaults.Censor},
		{Name: "full censor", What: "it also fills its blocks with its own transactions", leader: leaderfaults.FullCensor},
	}
}

// pause is how long a malicious peer waits after all of its messages were dropped.
const pause = time.Millisecond

// repeatedly returns a function that sends a new message to every neighbour, and repeats that at an interval. It
// sends nothing when next returns nil.
func repeatedly(next func(h *hostilePeer) message.Message, every time.Duration) func(context.Context, *hostilePeer) {
	return func(ctx context.Context, h *hostilePeer) {
		for ctx.Err() == nil {
			sent := false
			for _, p := range h.host.Neighbours() {
				if m := next(h); m != nil {
					sent = h.send(p, m) || sent
				}
			}
			wait := every
			if !sent {
				wait = max(wait, pause)
			}
			if wait > 0 {
				_ = apicall.Sleep(ctx, wait)
			}
		}
	}
}

func claimHeight(*hostilePeer) message.Message { return &message.Tip{Height: 1 << 40} }
func sendTip(*hostilePeer) message.Message     { return &message.Tip{Height: 1} }
func pull(*hostilePeer) message.Message        { return &message.Pull{Upto: message.MaxKnown} }

// observe returns an Observe message that is as expensive to verify as possible.
func observe(*hostilePeer) message.Message {
	secret := rand.Uint64()
	return &message.Observe{Observer: message.Follow(secret, message.MaxRounds), Round: message.MaxRounds, Key: secret, Hop: rand.IntN(2)}
}

func unaskedArrivals(*hostilePeer) message.Message {
	return &message.Arrivals{Observer: rand.Uint64(), List: []message.Arrived{{Height: 1, Via: arrival.Push}}}
}

func getRange(*hostilePeer) message.Message {
	return &message.GetRange{RequestID: rand.Uint32(), From: 1, Upto: 1 << 20, MaxBytes: 2 << 20}
}

// compare returns an Inventory message, which requests a comparison of pools.
func compare(*hostilePeer) message.Message {
	return &message.Inventory{Salt: block.SipKey{K0: rand.Uint64()}, High: ^uint64(0)}
}

// unasked returns a reply to a Fetch that was never sent.
func unasked(h *hostilePeer) message.Message {
	tx := sig.Generate().SignTx(h.genesis.ID(), block.TxFields{Nonce: rand.Uint64(), Expiry: h.expiry, Payload: make([]byte, 1000)})
	return &message.FetchReply{RequestID: rand.Uint32(), Block: tx.ID(), Indexes: []uint32{0}, Txs: []*block.Tx{tx}}
}

// wrongBatch returns a transaction with an invalid signature.
func wrongBatch(h *hostilePeer) message.Message {
	f := block.TxFields{Sender: sig.Generate().Public(), Nonce: rand.Uint64(), Expiry: h.expiry}
	return &message.Txs{Txs: []*block.Tx{f.WithSignature(block.Signature{1})}}
}

// framingBatch returns a valid transaction together with an unsigned one that expires at the current
// height. Peers at this height ignore the expired transaction and forward the batch. Peers that are a block
// behind check it, and would blame the forwarding peer.
func framingBatch(h *hostilePeer) message.Message {
	height := uint64(1)
	if m := h.announcedBlock(lastIndex); m != nil {
		height = m.Header.Height
	}
	valid := sig.Generate().SignTx(h.genesis.ID(), block.TxFields{Nonce: rand.Uint64(), Expiry: height + 1000})
	expired := block.TxFields{Sender: sig.Generate().Public(), Nonce: rand.Uint64(), Expiry: height}
	return &message.Txs{Txs: []*block.Tx{valid, expired.WithSignature(block.Signature{1})}}
}

// ofAnnounced returns a function that draws one of the received announcements and passes a copy to derive. The
// function returns derive's message, or nil if there are no announcements yet.
func ofAnnounced(derive func(m message.Announce) message.Message) func(h *hostilePeer) message.Message {
	return func(h *hostilePeer) message.Message {
		if m := h.announcedBlock(rand.IntN); m != nil {
			return derive(*m)
		}
		return nil
	}
}

// replay returns the announcement itself.
func replay(m message.Announce) message.Message { return &m }

// fetch returns a request for a transaction of the announced block.
func fetch(m message.Announce) message.Message {
	return &message.Fetch{RequestID: rand.Uint32(), Block: m.Block.ID, Indexes: []uint32{0}}
}

// forge changes an announced block, so that the orderer's signature is invalid.
func forge(m message.Announce) message.Message {
	m.Header.TimeNano += 1 + rand.Int64N(1e9)
	m.Header.Height++
	m.Block = message.Describe(&m.Header.Header)
	return &m
}

// garbage sends bytes that are no valid message.
func garbage(ctx context.Context, h *hostilePeer) {
	for ctx.Err() == nil {
		for _, p := range h.host.Neighbours() {
			h.host.Send(p, wire.Blocks+wire.Lane(rand.IntN(int(wire.NumLanes-wire.Blocks))), []byte("garbage"))
		}
		time.Sleep(10 * time.Millisecond)
	}
}

// flood gossips valid transactions with many senders.
func flood(ctx context.Context, h *hostilePeer) {
	keys := make([]sig.Key, 1000)
	for i := range keys {
		keys[i] = sig.Generate()
	}
	ticker := time.NewTicker(10 * time.Millisecond)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		batch := make([]*block.Tx, 25)
		for i := range batch {
			batch[i] = h.validTx(keys[rand.IntN(len(keys))])
		}
		h.send("", &message.Txs{Txs: batch})
	}
}

// stale gossips the same transactions repeatedly, in different batches.
func stale(ctx context.Context, h *hostilePeer) {
	all := make([]*block.Tx, 400)
	for i := range all {
		all[i] = h.validTx(sig.Generate())
	}
	for ctx.Err() == nil {
		rand.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
		if !h.send("", &message.Txs{Txs: all[:150]}) {
			time.Sleep(pause)
		}
	}
}

// validTx returns a valid transaction.
func (h *hostilePeer) validTx(key sig.Key) *block.Tx {
	return key.SignTx(h.genesis.ID(), block.TxFields{Nonce: rand.Uint64(), Expiry: h.expiry})
}

// stopReading stops reading the catch-up lane at its first message.
func stopReading(_ *hostilePeer, _ wire.PeerID, lane wire.Lane, _ []byte) bool {
	return lane == wire.Catchup
}

// hoard acknowledges the shards that the peer should relay.
func hoard(h *hostilePeer, from wire.PeerID, lane wire.Lane, msg []byte) bool {
	decoded, _ := h.decoder.Decode(lane, msg) // nil after an error
	if m, ok := decoded.(*message.Shards); ok && (m.Relay || m.Striped) {
		h.send(from, &message.ShardsAck{ShortBlockID: m.ShortBlockID, Part: m.Part, First: m.Span.First})
	}
	return false
}

// remember stores received announcements: the first 99, and the latest one.
func remember(h *hostilePeer, _ wire.PeerID, lane wire.Lane, msg []byte) bool {
	if m := h.announcement(lane, msg); m != nil {
		h.mu.Lock()
		defer h.mu.Unlock()
		const most = 100
		if len(h.announced) < most {
			h.announced = append(h.announced, m)
		} else {
			h.announced[len(h.announced)-1] = m
		}
	}
	return false
}

// announcement decodes a message. It returns nil if the message is no announcement.
func (h *hostilePeer) announcement(lane wire.Lane, msg []byte) *message.Announce {
	if lane != wire.Blocks {
		return nil
	}
	decoded, err := h.decoder.Decode(lane, msg)
	m, ok := decoded.(*message.Announce)
	if err != nil || !ok {
		return nil
	}
	m.PrefillIndexes, m.PrefillSizes, m.Prefill = nil, nil, nil
	return m
}

// announcedBlock returns one of the n stored announcements, or nil if there are none. Index returns the index
// of the announcement to select.
func (h *hostilePeer) announcedBlock(index func(n int) int) *message.Announce {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.announced) == 0 {
		return nil
	}
	return h.announced[index(len(h.announced))]
}

// lastIndex selects the latest announcement.
func lastIndex(n int) int { return n - 1 }

// announceAll forwards every announcement, and claims to have the complete block.
func announceAll(h *hostilePeer, from wire.PeerID, lane wire.Lane, msg []byte) bool {
	if m := h.announcement(lane, msg); m != nil {
		m.Complete = true
		for _, p := range h.host.Neighbours() {
			if p != from {
				h.send(p, m)
			}
		}
	}
	return false
}
