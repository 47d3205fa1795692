package packets

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/genesis"
	"grapevine/node"
	"grapevine/p2p/wire"
	"grapevine/testnet/outcome"
	"grapevine/testnet/scenario"
)

// consortium is a permissioned network of complete, honest nodes, with what a scenario cannot express: several loads, and faults of single links. By default
// it has 7 peers, of which 4 order by BFT, on links of 50 Mbit/s and 50 ms.
type consortium struct {
	seconds int
	change  func(*scenario.Scenario)
	clients []client
	// isBlocked reports whether a packet is lost. Since is the time since the load began, and negative before that.
	isBlocked func(from, to int, since time.Duration) bool

	*nodes
	began     atomic.Int64
	overtaken int // the transactions that are committed after a later one of their sender
}

// client has one key, and sends requests to one peer, one after the other. It drops the requests that are refused, or become due while it waits.
type client struct {
	peer, txs   int // txs in a request
	every       time.Duration
	size        func(*rand.Rand) int // nil: 250 bytes
	from, until time.Duration        // until 0: to the end
}

func bytesEach(n int) func(*rand.Rand) int { return func(*rand.Rand) int { return n } }

type filteredSocket struct {
	*socket
	c *consortium
}

func (s filteredSocket) WriteTo(b []byte, to net.Addr) (int, error) {
	since := -time.Second
	if began := s.c.began.Load(); began != 0 {
		since = time.Since(time.Unix(0, began))
	}
	if s.c.isBlocked != nil && s.c.isBlocked(s.port.peer, s.port.network.peerAt(to), since) {
		return len(b), nil
	}
	return s.socket.WriteTo(b, to)
}

func (c *consortium) open(i int) (runner, error) {
	w, port := c.w, c.w.network.ports[i]
	c.counters[i] = prometheus.NewRegistry()
	cfg := node.Config{
		Genesis: c.genesis, Key: c.keys[i], Memory: c.memories[i], Seed: w.plan.Random("node", uint64(i)).Uint64(), Registry: c.counters[i],
		Listen: []string{listenAddr(port.ip)}, SourceIP: port.ip, Bootstrap: c.bootstrap, Logger: w.logger(i),
		ListenPacket: func(a *net.UDPAddr) (net.PacketConn, error) {
			s, err := port.listen(a)
			return filteredSocket{s.(*socket), c}, err
		},
		OnAccepted: func(a node.Accepted) { w.recorder.Accepted(i, a) },
		OnDropped:  func(p wire.PeerID, why string) { w.recorder.Dropped(i, p, time.Now(), why) },
		OnBlock: func(_ context.Context, b *block.Block) error {
			w.txs.Committed(b.Height, b.TxIDs)
			w.txs.Durable(i, b.Height, time.Now())
			return nil
		},
	}
	if w.plan.Orderers > 1 {
		c.configureOrderer(i, &cfg)
	}
	nd, err := node.New(cfg)
	c.latest[i].Store(nd)
	return nd, err
}

func (c *consortium) missingLink() string {
	for i := range c.ids {
		for k, id := range c.ids {
			if i != k && (c.isBlocked == nil || !c.isBlocked(i, k, -time.Second)) && !slices.Contains(c.node(i).Neighbours(), wire.PeerID(id)) {
				return fmt.Sprintf("peer %d lacks peer %d", i, k)
			}
		}
	}
	return ""
}

func (c *consortium) load(ctx context.Context) error {
	began := time.Now()
	c.began.Store(began.UnixNano())
	var wg sync.WaitGroup
	for i, cl := range c.clients {
		key, rng, nonce := sig.NewKey(c.w.seed("client", i)), c.w.plan.Random("sizes", uint64(i)), uint64(0)
		if cl.until == 0 {
			cl.until = time.Duration(c.seconds) * time.Second
		}
		if cl.size == nil {
			cl.size = bytesEach(250)
		}
		wg.Go(func() {
			time.Sleep(cl.from)
			tick := time.NewTicker(cl.every)
			for ; time.Since(began) < cl.until && ctx.Err() == nil; <-tick.C {
				txs, ids := make([]*block.Tx, cl.txs), make([]block.ID, cl.txs)
				for k := range txs {
					nonce++
					txs[k] = key.SignTx(c.genesis.ID(), block.TxFields{Nonce: nonce, Expiry: 50_000, Payload: make([]byte, cl.size(rng)-block.TxOverhead)})
					ids[k] = txs[k].ID()
				}
				c.w.txs.Requested(cl.peer, time.Now(), ids)
				c.Deliver(ctx, cl.peer, txs)
			}
		})
	}
	wg.Wait()
	return nil
}

func (c *consortium) lostTxs(peers []int) ([]string, error) {
	nd, highest := c.node(peers[0]), map[block.PublicKey]uint64{}
	for h := uint64(1); h <= nd.Tip().Height; h++ {
		b, err := nd.Block(h)
		if err != nil {
			return nil, err
		}
		for _, t := range b.Txs {
			if t.Kind == block.KindPayload && t.Nonce < highest[t.Sender] {
				c.overtaken++
			}
			highest[t.Sender] = max(highest[t.Sender], t.Nonce)
		}
	}
	return c.nodes.lostTxs(peers)
}

func (c *consortium) play(t *testing.T) (o *outcome.Outcome) {
	t.Helper()
	p := planned(t, func(s *scenario.Scenario) {
		s.Seed, s.Peers, s.Orderers, s.Ordering, s.Link.Latency = 601, 7, 4, scenario.BFT, seconds(0.05)
		s.Load.TxRate, s.Load.First, s.Load.Blocks = 50, 0, c.seconds
		if c.change != nil {
			c.change(s)
		}
	})
	synctest.Test(t, func(t *testing.T) {
		var err error
		o, err = play(p, grapevine, func(w *world, _ string) (_ peerSet, err error) {
			if c.nodes, err = newNodes(w); err == nil {
				definition := *c.genesis
				definition.Admission = genesis.Admission{Type: "list", Peers: slices.Clone(c.ids)}
				c.genesis, err = genesis.New(definition)
			}
			return c, err
		}, func(float64) {})
		if err != nil {
			t.Fatal(err)
		}
	})
	judge(t, p, o)
	f := o.Row().Txs
	t.Logf("%d acknowledged, %d refused, %d overtaken; all peers %.0f / %.0f ms; %.2f copies", f.Acknowledged, f.Refused, c.overtaken, f.AllP50, f.AllP99, f.Copies)
	return o
}

// service is what the clients of one peer get. The latencies end when that peer has the block.
type service struct {
	perSecond []int // acknowledged transactions
	total     int
	p50, p99  time.Duration
}

func (s service) String() string {
	return fmt.Sprintf("%d transactions, p50 %v, p99 %v, by second %v", s.total, s.p50.Round(time.Millisecond), s.p99.Round(time.Millisecond), s.perSecond)
}

// serviceAt evaluates the requests to a peer from a second on.
func (c *consortium) serviceAt(o *outcome.Outcome, peer, from int) service {
	s := service{perSecond: make([]int, c.seconds-from)}
	var took []time.Duration
	for _, q := range o.Requests {
		if second := min(int(q.At/time.Second), c.seconds-1); q.Peer == peer && second >= from {
			end := o.End
			if durable := o.Peers[peer].Durable; q.Height > 0 && int(q.Height) <= len(durable) {
				end = durable[q.Height-1]
			}
			s.perSecond[second-from] += q.Txs
			s.total, took = s.total+q.Txs, append(took, end-q.At)
		}
	}
	slices.Sort(took)
	if len(took) > 0 {
		s.p50, s.p99 = took[len(took)/2], took[len(took)*99/100]
	}
	return s
}
