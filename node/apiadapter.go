package node

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"grapevine/api"
	"grapevine/api/apipb"
	"grapevine/block"
	"grapevine/dissemination"
	"grapevine/dissemination/arrival"
	"grapevine/internal/text/logline"
	"grapevine/mempool"
	"grapevine/p2p"
	"grapevine/p2p/membership"
	"grapevine/p2p/wire"
)

// onHalted stores the reason why this node appends no more blocks. Nil means that it goes on.
func (n *Node) onHalted(err error) {
	if err == nil {
		n.halted.Store(nil)
		return
	}
	n.halted.Store(&err)
}

// onAccepted logs an accepted block, in one line, and reports it to the API and to Config.OnAccepted.
func (n *Node) onAccepted(a arrival.Accepted) {
	n.accepted.add(a)
	n.arrivals.Add(api.LocalArrival(string(n.ID()), a))
	n.monitor.noteLiveBlock(a)
	n.monitor.noteSealTime(a)
	n.cfg.Logger.Info(logline.BlockAccepted, a.Attrs()...)
	if n.cfg.OnAccepted != nil {
		n.cfg.OnAccepted(a)
	}
}

// watchArrivals is called when the first client begins to stream arrivals, and when the last client stops.
func (n *Node) watchArrivals(on bool) {
	n.arrivalsWatched.Store(on)
	if on {
		n.updateMemberNames()
	}
	n.driver.WatchArrivals(on)
}

// updateMemberNames passes the members' peer IDs to the driver, which needs them for reports of arrivals at peers
// that are not neighbours.
func (n *Node) updateMemberNames() {
	members := n.host.Members()
	ids := make([]wire.PeerID, len(members))
	for i, m := range members {
		ids[i] = m.Peer
	}
	n.driver.SetMemberNames(ids)
}

// onReported passes arrivals of blocks and transactions at other peers to the API's streams.
func (n *Node) onReported(list []arrival.Reported, pooled []arrival.Pooled) {
	views := make([]*apipb.Arrival, len(list))
	for i, r := range list {
		views[i] = api.NewArrival(r.Accepted)
		views[i].PeerId = string(r.Peer)
		views[i].Reporter = string(r.Reporter)
		if arrived, isKnown := r.Arrived(); isKnown {
			views[i].Arrived, views[i].Newcomer = new(arrived.Nanoseconds()), new(r.Newcomer)
		}
	}
	if len(views) > 0 {
		n.arrivals.Add(views...)
	}

	for _, p := range pooled {
		n.arrivals.AddPooled(&apipb.Pooled{PeerId: string(p.Peer), Id: p.Tx.String(), At: apiTime(p.At)})
	}
}

// apiTime formats a time for the API's messages.
func apiTime(t time.Time) string { return t.UTC().Format(time.RFC3339Nano) }

// status returns the part of the API's status that is in neither the ledger nor the pool.
func (n *Node) status() api.Status {
	now := time.Now()
	o := n.monitor.status(now)
	throughput := n.throughput()
	gossip := n.Gossip()

	return api.Status{
		PeerID:     string(n.ID()),
		Name:       n.nameOf(n.ID()),
		Software:   n.cfg.Software,
		Mode:       gossip.Mode.String(),
		Fanout:     gossip.Fanout,
		PullEvery:  gossip.PullEvery,
		LogGossip:  gossip.Log,
		Addrs:      n.Addrs(),
		Neighbours: len(n.Neighbours()),
		Started:    n.started,
		Orderers:   o.apiOrderers(now),
		Leader:     string(o.leader),
		Term:       o.term,
		Halted:     n.driver.Halted(),
		Backfill:   n.driver.Backfill().String(),
		BFT:        o.apiBFT(n.monitor.placementAdvice(o)),
		Warning:    n.monitor.quorumWarning(o, now),
		Bottleneck: throughput.Bottleneck,
		BlockLimit: throughput.BlockLimit,
	}
}

// members returns all known members, this node included.
func (n *Node) members() []api.Member {
	var out []api.Member
	now := time.Now()
	for _, m := range n.host.Members() {
		out = append(out, api.Member{
			PeerID:    string(m.Peer),
			State:     m.State,
			Neighbour: m.Neighbour,
			Addrs:     m.Addrs,
			Height:    m.Height,
			Base:      m.Base,
			Software:  m.Software,
			Silent:    m.Silent(now),
			Protocol:  m.Protocol,
			Self:      m.Peer == n.ID(),
			Ahead:     m.ClockOffset,
			RoundTrip: 2 * n.host.Path(m.Peer).Delay,
			Name:      m.Name,
			Tags:      m.Tags,
		})
	}
	return out
}

// memberDetails returns details of a member, and the reasons why this node considers the member alive, suspect or
// dead. It returns nil if the member is unknown.
func (n *Node) memberDetails(p string) *apipb.GetMemberResponse {
	d := n.host.Diagnose(wire.PeerID(p))
	if !d.Known {
		return nil
	}

	view := func(j p2p.Judgement) *apipb.Judgement {
		v := &apipb.Judgement{At: apiTime(j.At), State: j.State, Silent: int64(j.Silent), Phi: j.Phi}
		for _, by := range j.Accusers {
			v.Accusers = append(v.Accusers, string(by))
		}
		return v
	}

	res := &apipb.GetMemberResponse{
		PeerId:      p,
		Addrs:       d.Addrs,
		Neighbour:   d.Neighbour,
		ClockAhead:  int64(d.ClockOffset),
		Pause:       int64(d.Interval),
		Now:         view(d.Now),
		SuspectedBy: uint32(d.Accusers),
		Voters:      uint32(d.Voters),
		TwoFaced:    d.Equivocated,
		Name:        d.Name,
		Tags:        d.Tags,
	}
	for _, j := range d.History {
		res.History = append(res.History, view(j))
	}
	return res
}

// network returns totals over all members: the totals of this node's member records, and the estimate that all
// members compute together.
func (n *Node) network() *apipb.GetNetworkResponse {
	view := func(t membership.Totals) *apipb.Totals {
		return &apipb.Totals{Members: t.Members, MeanLag: t.Lag, MostLag: t.MaxLag, PoolTxs: t.Pool, PoolBytes: t.PoolBytes}
	}

	t := n.host.Totals()
	res := &apipb.GetNetworkResponse{Seen: view(t.FromView)}
	if t.Known {
		res.Estimated = view(t.Estimated)
	}
	return res
}

// Broadcast sends an event to all members, including this node. The name can have at most 64 bytes, and the name and
// the payload together at most 512 bytes. In half a minute, a node can send at most eight events, with a total size of
// 1 KiB.
func (n *Node) Broadcast(name string, payload []byte) error { return n.host.Broadcast(name, payload) }

// broadcast calls Broadcast, and converts its errors to the API's errors.
func (n *Node) broadcast(name string, payload []byte) error {
	err := n.Broadcast(name, payload)
	isTemporary := errors.Is(err, membership.ErrTooManyEvents) ||
		errors.Is(err, p2p.ErrNotRunning) ||
		errors.Is(err, p2p.ErrNoNeighbours)
	if isTemporary {
		return fmt.Errorf("%w: %w", api.ErrLater, err)
	}
	return err
}

// onEvent stores a member's event for the API's streams and for deliverEvents.
func (n *Node) onEvent(e Event) {
	n.events.Add(&apipb.Event{PeerId: string(e.From), Name: e.Name, Payload: e.Payload, Heard: apiTime(time.Now())})
}

// deliverEvents calls Config.OnEvent for each event.
func (n *Node) deliverEvents(ctx context.Context) error {
	next := uint64(0)
	for {
		e, number, err := n.events.Await(ctx, next)
		if err != nil || ctx.Err() != nil {
			return nil // ctx is done
		}
		n.cfg.OnEvent(Event{From: wire.PeerID(e.PeerId), Name: e.Name, Payload: bytes.Clone(e.Payload)})
		next = number + 1
	}
}

// fillMemberInfo adds the node's state to its member record.
func (n *Node) fillMemberInfo(info *membership.Info) {
	tip := n.ledger.Tip()
	info.Height = tip.Height
	info.Tip = tip.ID
	info.Base = n.ledger.Base()

	count, size, _ := n.pool.Pending()
	info.Pool = uint64(count)
	info.PoolSize = uint64(size)

	info.Orderer = n.isOrderer()
	if n.cfg.APIPublic {
		info.API = n.APIAddr()
	}
}

// maxAcceptedBlocks is the number of blocks for which the node stores how they arrived. The API adds this information
// to its answers with these blocks.
const maxAcceptedBlocks = 1024

// acceptedBlocks has the arrivals of the latest blocks at this node.
type acceptedBlocks struct {
	mu       sync.Mutex
	byHeight map[uint64]arrival.Accepted // guarded by mu
}

// add adds the next block, and removes the oldest one if there are too many.
func (b *acceptedBlocks) add(a arrival.Accepted) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.byHeight[a.Height] = a
	delete(b.byHeight, a.Height-maxAcceptedBlocks)
}

// at returns the arrival of the block at a height. The second result is false if the arrival is not stored.
func (b *acceptedBlocks) at(height uint64) (arrival.Accepted, bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	a, ok := b.byHeight[height]
	return a, ok
}

// submitForClient is Submit, with the API's error for a node that stops.
func (n *Node) submitForClient(ctx context.Context, txs []*block.Tx) ([]mempool.Verdict, error) {
	verdicts, err := n.Submit(ctx, txs)
	if errors.Is(err, dissemination.ErrStopped) {
		err = api.ErrStopping
	}
	return verdicts, err
}
