package p2p

import (
	"context"
	"errors"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/p2p/net/swarm"

	"grapevine/block"
	"grapevine/internal/p2p/address"
	"grapevine/internal/p2p/reach"
	"grapevine/internal/p2p/visit"
	"grapevine/p2p/wire"
)

// An inquiry makes this host dial, so its cost is bounded. Each peer that the rules name has one inquiry at a time, and
// all other peers together have one. The numbers are guesses.
const (
	maxVisits           = 96 // each may take a file descriptor
	maxVisitsPerInquiry = 32
	// restPerFinding delays the sender's next inquiry, which limits the upload that it can cause.
	restPerFinding = 50 * time.Millisecond
	// neighbourPatience is how long a neighbour may take to show that its connection works, before it is visited.
	neighbourPatience = 3 * time.Second
)

// inquiries answers the inquiries of other peers, and makes this host's own. Any goroutine may use it.
type inquiries struct {
	host   *Host
	visits chan struct{} // a semaphore
	turns  sync.Map      // from a wire.PeerID, which is empty for strangers, to a semaphore with one place

	mu       sync.Mutex
	sockets  *visit.Standalone // guarded by mu; nil until the first inquiry
	isClosed bool              // guarded by mu
}

// CheckHello returns the reason and the remedy if the sender of a Hello can never be a neighbour in this network.
func (n Network) CheckHello(hello wire.Hello) error {
	h := Host{cfg: Config{Network: n}.withDefaults(), versionLow: versionLow, versionHigh: versionHigh}
	if goodbye, text := h.check(hello); goodbye != nil {
		return errors.New(printable(text))
	}
	return nil
}

// newVisitor returns the visitor for one inquiry.
func (in *inquiries) newVisitor() visit.Visitor {
	h := in.host
	return visit.Visitor{
		Swarm: in.swarmForVisits(), Network: h.cfg.Network.ID, CheckHello: h.cfg.Network.CheckHello, Lookup: h.dialer.lookup,
		Slots: []chan struct{}{make(chan struct{}, maxVisitsPerInquiry), in.visits},
	}
}

// swarmForVisits returns transports with sockets of their own. On the host's, visits would use up the few connections
// that each peer may have, and would pass a firewall as parts of an existing connection. A simulated host has only one
// socket.
func (in *inquiries) swarmForVisits() *swarm.Swarm {
	in.mu.Lock()
	defer in.mu.Unlock()

	cfg := &in.host.cfg
	if in.sockets == nil && !in.isClosed && cfg.ListenPacket == nil {
		in.sockets, _ = visit.NewStandalone(cfg.Key, cfg.Network.ID, nil) // after an error the host's have to do
	}
	if in.sockets == nil {
		return in.host.swarm
	}
	return in.sockets.Swarm
}

func (in *inquiries) close() error {
	in.mu.Lock()
	defer in.mu.Unlock()

	in.isClosed = true
	if in.sockets == nil {
		return nil
	}
	return in.sockets.Close()
}

// takeTurn waits until a sender's earlier inquiries have ended.
func (in *inquiries) takeTurn(ctx context.Context, sender wire.PeerID) (end func(), err error) {
	stored, _ := in.turns.LoadOrStore(sender, make(chan struct{}, 1))
	turn := stored.(chan struct{})
	select {
	case turn <- struct{}{}:
		return func() { <-turn }, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// until returns a context that also ends when a channel is closed.
func until(ctx context.Context, closed <-chan struct{}) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	go func() {
		defer cancel()
		select {
		case <-ctx.Done():
		case <-closed:
		}
	}()
	return ctx, cancel
}

// serve handles the stream of an inquiry. The work does not end with the sender's connection, or else reconnecting
// would earn another turn at once.
func (in *inquiries) serve(s network.Stream) {
	h := in.host
	l := h.table.linkOf(s.Conn())
	if l == nil || !l.admitted.Load() {
		s.Reset()
		return
	}
	running, stop := until(context.Background(), h.done)
	defer stop()
	ctx, cancel := context.WithTimeout(running, visit.InquiryTimeout)
	defer cancel()
	keepStream := context.AfterFunc(ctx, func() { s.Reset() })

	raw, err := io.ReadAll(io.LimitReader(s, reach.MaxMessage))
	if err != nil {
		return
	}
	q, err := reach.DecodeInquiry(raw)
	if err != nil {
		h.Charge(l.peer, Malformed, "inquiry: "+err.Error())
		return
	}

	endTurn, err := in.awaitTurnOf(ctx, l)
	if err != nil {
		return
	}
	defer endTurn()

	findings := in.answer(ctx, l, q)
	if ctx.Err() == nil && writeFindings(s, findings) == nil {
		keepStream()
	}
	select {
	case <-time.After(time.Duration(len(findings)) * restPerFinding):
	case <-running.Done():
	}
}

// awaitTurnOf is takeTurn for the peer of a link. It refuses an inquiry if the link has one that waits already, and
// gives up with the link. So the number of connections bounds that of waiting inquiries.
func (in *inquiries) awaitTurnOf(ctx context.Context, l *link) (end func(), err error) {
	if l.hasWaitingInquiry.Swap(true) {
		return nil, errors.New("another inquiry waits")
	}
	defer l.hasWaitingInquiry.Store(false)

	ctx, cancel := until(ctx, l.closing)
	defer cancel()
	if !in.host.cfg.Network.names(l.remote()) {
		return in.takeTurn(ctx, "")
	}
	return in.takeTurn(ctx, l.peer)
}

func writeFindings(s network.Stream, findings []reach.Finding) error {
	frames := wire.NewWriter(s)
	for _, f := range findings {
		if err := frames.Write(f.Encode()); err != nil {
			return err
		}
	}
	return s.Close()
}

// answer tests the ways to all peers of an inquiry at the same time.
func (in *inquiries) answer(ctx context.Context, from *link, q reach.Inquiry) []reach.Finding {
	rules := in.host.cfg.Network.rules()
	peers := q.Peers
	if len(peers) == 0 {
		ends := []block.PublicKey{in.host.cfg.Key.Public(), from.key()}
		peers = slices.Concat(rules.Orderers, slices.DeleteFunc(ends, rules.IsOrderer))
	}

	v := in.newVisitor()
	findings := make([]reach.Finding, len(peers))
	var testing sync.WaitGroup
	for i, key := range peers {
		testing.Go(func() {
			if key == from.key() {
				findings[i] = in.findSender(ctx, v, from, q.Addrs)
			} else {
				findings[i] = in.find(ctx, v, key)
			}
			findings[i].IsOrderer = rules.IsOrderer(key)
		})
	}
	testing.Wait()
	return findings
}

// find tests the way to a peer: its connection, or else its addresses.
func (in *inquiries) find(ctx context.Context, v visit.Visitor, key block.PublicKey) reach.Finding {
	ctx, cancel := context.WithTimeout(ctx, visit.Timeout)
	defer cancel()

	f := reach.Finding{Peer: key, IsConnected: key == in.host.cfg.Key.Public() || in.isConnected(ctx, key)}
	addrs := in.addrsOf(key)
	if !f.IsConnected {
		f.Attempts = tryDiscreetly(ctx, v, key, reach.Sendable(address.WithFallbacks(addrs)), visit.AnyWay)
		return f
	}
	for _, addr := range reach.Sendable(addrs) {
		f.Attempts = append(f.Attempts, reach.Attempt{Addr: addr})
	}
	return f
}

// findSender tests whether the sender of an inquiry accepts connections at the addresses that it has named.
func (in *inquiries) findSender(ctx context.Context, v visit.Visitor, from *link, addrs []string) reach.Finding {
	ctx, cancel := context.WithTimeout(ctx, visit.Timeout)
	defer cancel()

	f := reach.Finding{Peer: from.key(), SeenAt: from.conn.RemoteMultiaddr().String()}
	f.IsConnected = in.isConnected(ctx, f.Peer)
	f.Attempts = tryDiscreetly(ctx, v, f.Peer, addrs, visit.EachTransport)
	return f
}

// tryDiscreetly visits addresses that another peer has chosen. Neither the result nor its time shows how soon a visit
// has failed, which would tell an open port from a closed one.
func tryDiscreetly(ctx context.Context, v visit.Visitor, key block.PublicKey, addrs []string, matters visit.Goal) []reach.Attempt {
	attempts := v.Try(ctx, key, addrs, matters)
	for i, a := range attempts {
		switch {
		case a.Outcome.Reported() != reach.Failed:
		case matters(a.Addr, attempts):
			<-ctx.Done()
		default:
			attempts[i].Outcome = reach.Untried
		}
	}
	return attempts
}

// isConnected reports whether a peer is a neighbour that answers now. A connection outlives its path by half a minute.
func (in *inquiries) isConnected(ctx context.Context, key block.PublicKey) bool {
	ctx, cancel := context.WithTimeout(ctx, neighbourPatience)
	defer cancel()
	l := in.host.table.neighbourLink(PeerIDFromKey(key))
	return l != nil && l.askInFullPackets(ctx) == nil
}

// addrsOf returns the addresses at which this host would dial a peer.
func (in *inquiries) addrsOf(key block.PublicKey) []string {
	h, id := in.host, PeerIDFromKey(key)
	var addrs []string
	for _, info := range h.addrs.bootstrap {
		if info.ID.String() == string(id) {
			addrs = addrTexts(info.Addrs)
		}
	}
	return append(addrs, h.Member(id).Addrs...)
}
