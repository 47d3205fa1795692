package dissemination

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"grapevine/internal/test/testkit"
	"grapevine/p2p"
	"grapevine/p2p/wire"
)

var hostileSeeds = flag.Int("hostile-seeds", 6, "with how many seeds a driver is tried among hostile neighbours")

// start starts all goroutines: two neighbours that disconnect and reconnect, three that use all lanes at once, and the
// node's own pool, orderer and metrics.
func (c *randomPeers) start() {
	for _, id := range []wire.PeerID{"a", "b"} {
		c.repeat(string(id), func(r *rand.Rand) {
			c.sendRandom(r, id, []wire.Lane{wire.Blocks, wire.Bodies, wire.Catchup}[r.IntN(3)])
			if r.IntN(100) == 0 {
				c.driver.PeerDown(id)
				c.driver.PeerUp(id, wire.Hello{Base: 1, Tip: r.Uint64N(100), VersionHigh: p2p.VersionObserve})
			}
		})
	}
	if c.seed%3 == 1 { // the network is no full mesh
		c.driver.SetMembers(1000, nil)
	}
	for _, id := range []wire.PeerID{"d", "e"} {
		c.driver.PeerUp(id, wire.Hello{Base: 1, Tip: 100 * (c.seed % 2), VersionHigh: p2p.VersionObserve})
	}
	for _, id := range []wire.PeerID{"c", "d", "e"} {
		for lane := wire.Blocks; lane < wire.NumLanes; lane++ {
			c.repeat(fmt.Sprint(id, lane), func(r *rand.Rand) { c.sendRandom(r, id, lane) })
		}
	}
	c.repeat("pool", func(r *rand.Rand) {
		if r.IntN(3) == 0 {
			c.pool.Offer(time.Now(), c.randomBlock(r).Txs[:r.IntN(4)])
		}
	})
	c.repeat("orderer", func(r *rand.Rand) {
		if h := c.ledger.Tip().Height; r.IntN(40) == 0 && h < chainBlocks && h+1 != c.badHeight {
			if err := c.driver.Propose(c.ctx, c.chain[h]); err != nil && c.ctx.Err() == nil && !errors.Is(err, ErrStopped) {
				c.t.Errorf("proposing the block at height %d: %v", h+1, err)
			}
		}
	})
	c.repeat("page", func(r *rand.Rand) { c.driver.WatchArrivals(r.IntN(2) == 0) })
	c.repeat("metrics", func(*rand.Rand) { c.driver.stats() })
	c.repeat("loop", func(r *rand.Rand) { // delays the loop, while the committer and the readers continue
		busy := time.Duration(r.IntN(8)) * time.Millisecond
		c.driver.post(func(*loop, time.Time) { time.Sleep(busy) })
	})
}

// wantNoLeftovers checks that the driver holds nothing superfluous when the chain is complete and all peers have
// disconnected.
func (c *randomPeers) wantNoLeftovers() {
	d := c.driver.loop.(*loop) // it has ended
	checked, proposals, requests := 0, 0, 0
	for id, b := range d.blocks.byID {
		if b.checked != nil {
			checked++
		}
		if b.proposed != nil {
			proposals++
		}
		requests += len(b.requests)
		if !d.core.Known(id) {
			c.t.Errorf("the block at height %d is still in progress", b.header.Height)
		}
	}
	for what, n := range map[string]int{
		"checked blocks": checked, "blocks for the committer": len(d.commitQueue), "proposals": proposals,
		"answers for ranges": len(d.peers.rangeReplies.byPeer), "requests": requests, "wanted transactions": len(d.poolSync.outstanding.byPeer),
		"pending blocks": d.core.Stats().Pending,
	} {
		if n > 0 {
			c.t.Errorf("%d %s are left", n, what)
		}
	}
	for _, coded := range d.blocks.byShortID {
		if !d.core.Known(coded.id) {
			c.t.Errorf("the code of the block at height %d is still in memory", coded.header.Height)
		}
	}
	if at := d.core.Deadline(); !at.IsZero() && at.Before(time.Now()) {
		c.t.Errorf("a deadline passed %v ago", time.Since(at))
	}
}

// run runs until the chain has reached a height and, if there is an invalid block, the driver has halted. The honest
// neighbour joins after 300 ms. At the end all peers stop and disconnect. If stop is set, the driver is stopped before
// them.
func (c *randomPeers) run(upto uint64, stop bool) {
	var stopSending context.CancelFunc
	c.ctx, stopSending = context.WithCancel(c.t.Context())
	var draining sync.WaitGroup
	end := make(chan struct{})
	draining.Go(func() { c.drain(end) })
	c.start()
	time.Sleep(300 * time.Millisecond)
	c.driver.PeerUp(honestPeer, wire.Hello{Base: 1, Tip: chainBlocks})
	c.repeat(string(honestPeer), c.answerRequests)
	done := func() bool { return c.ledger.Tip().Height >= upto && (c.badHeight == 0 || len(c.halted) > 0) }
	for begun := time.Now(); !done() && time.Since(begun) < 5*time.Minute; {
		time.Sleep(50 * time.Millisecond)
	}
	if stop {
		c.stop()
		time.Sleep(100 * time.Millisecond)
	}
	stopSending()
	c.senders.Wait()
	close(end)
	draining.Wait()
	for _, id := range []wire.PeerID{"a", "b", "c", "d", "e", honestPeer} {
		c.driver.PeerDown(id)
	}
	time.Sleep(time.Second)
	c.settle()
	if h := c.ledger.Tip().Height; h < upto {
		c.t.Errorf("after five minutes with an honest neighbour the chain is at height %d, want %d", h, upto)
	}
	if halted := len(c.halted) > 0; halted != (c.badHeight > 0) {
		c.t.Errorf("halted: %v, want %v", halted, c.badHeight > 0)
	}
	for want := uint64(1); len(c.accepted) > 0; want++ {
		if f := <-c.accepted; f.Height != want {
			c.t.Errorf("accepted height %d, want %d", f.Height, want)
			break
		}
	}
}

// Neighbours send random valid and invalid messages on all lanes at once. The driver accepts the chain in order, gets
// all of it from the honest neighbour without charging it, and holds nothing superfluous at the end. One seed in three
// has an invalid block, at which the driver halts, and one in three stops the driver early. Half of the seeds use coded
// blocks.
func TestHostileNeighbours(t *testing.T) {
	testkit.Slow(t)
	for seed := range uint64(*hostileSeeds) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			var mu sync.Mutex
			r := rand.New(rand.NewPCG(seed, 1))
			room := func() bool { // now and then the send queue is full
				mu.Lock()
				defer mu.Unlock()
				return r.IntN(20) > 0
			}
			runHarnessWith(t, harnessConfig{coding: int(seed / 3 % 2), seed: seed, room: room}, func(d *harness) {
				switch seed % 3 {
				case 0:
					c := newRandomPeers(d, seed, 0)
					c.run(chainBlocks, false)
					c.wantNoLeftovers()
				case 1:
					newRandomPeers(d, seed, chainBlocks/2).run(chainBlocks/2-1, false)
				case 2:
					newRandomPeers(d, seed, 0).run(seed%chainBlocks, true)
				}
			})
		})
	}
}
