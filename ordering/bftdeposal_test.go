package ordering

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
	"grapevine/internal/ordering/bft"
)

// after returns the orderer that leads a round above 0 of the peer's term.
func (p *clusterPeer) after(round int) *clusterPeer {
	keys := p.state().Rules().Orderers
	return p.c.peerOf(keys[(slices.Index(keys, p.key.Public())+round)%len(keys)])
}

// sendWish sends a wish of a stopped orderer, whose key the test uses, to the others.
func (p *clusterPeer) sendWish(round uint32) {
	for _, q := range p.c.orderersBut(p) {
		m := &bft.Message{Vote: bft.Vote{Kind: bft.Wish, Height: q.state().Tip.Height + 1, Round: round}}
		if err := q.replica.Receive(p.key.Public(), m.Bytes()); err != nil {
			p.c.t.Fatal(err)
		}
	}
	synctest.Wait()
}

// handFifthMarker makes a follower hand a marker to the leader while the leader's pool has four others of the same orderer, and thus refuses it.
// The faulty orderer only sends valid transactions and one wish.
func handFifthMarker(c *cluster, leader, faulty, holder *clusterPeer) *block.Tx {
	faulty.stop()
	faulty.sendWish(1)
	var markers []*block.Tx
	for nonce := range uint64(5) {
		markers = append(markers, faulty.key.SignTx(c.rules.Network, block.TxFields{Kind: block.KindMarker, Nonce: nonce, Expiry: 1000}))
	}
	time.Sleep(time.Second)
	holder.pool.Offer(time.Now(), markers[4:])
	time.Sleep(247 * time.Millisecond) // the hand-over leaves after 250 ms
	leader.pool.Offer(time.Now(), markers[:4])
	return markers[4]
}

// A leader makes a block for a handed transaction that its pool has refused, even if the pool is empty by then.
func TestBFTLeaderIncludesAHandedTransactionWithAnEmptyPool(t *testing.T) {
	runBFT(t, func(t *testing.T, c *cluster) {
		leader := c.leader()
		holder := leader.after(1)
		handed := handFifthMarker(c, leader, leader.after(2), holder)
		took := c.waitFor(time.Minute, "it is committed", func() bool { ok, _ := holder.committed(handed.ID()); return ok })
		time.Sleep(time.Second)
		if change := holder.replica.Status().BFT.LastChange; change != nil {
			t.Errorf("the correct leader is replaced (%s), and the handed transaction has taken %v", change.Reason, took)
		}
	})
}

// timeoutOf returns an orderer's round time-out. Its goroutine must be blocked.
func (c *cluster) timeoutOf(watcher *clusterPeer) time.Duration {
	return watcher.replica.member.(*bftMember).core.Timeout()
}

// The faulty orderer gets the leader replaced, leads the next round, and stays silent. All others are correct and quick.
func TestBFTOneOrdererCannotRaiseTheTimeoutByMarkers(t *testing.T) {
	runBFT(t, func(t *testing.T, c *cluster) {
		leader := c.leader()
		holder := leader.after(2)
		handFifthMarker(c, leader, leader.after(1), holder)
		time.Sleep(1100 * time.Millisecond)
		c.offer()
		time.Sleep(10 * time.Second)
		synctest.Wait()
		for _, p := range c.orderersBut(leader.after(1)) {
			if got := c.timeoutOf(p); got != time.Second {
				t.Errorf("the time-out of peer %d is %v", p.index, got)
			}
		}
	})
}

// A resignation at the start of a round is no failure, whatever a faulty orderer wishes for.
func TestBFTOneOrdererCannotRaiseTheTimeoutAtAResignation(t *testing.T) {
	for _, wishes := range []bool{false, true} {
		runBFT(t, func(t *testing.T, c *cluster) {
			leader := c.leader()
			faulty := leader.after(1)
			if faulty.stop(); wishes {
				faulty.sendWish(1)
			}
			tx := administrator.SignTx(c.rules.Network, block.TxFields{Expiry: 1000, Payload: []byte("waiting")})
			c.txs = append(c.txs, tx)
			for _, p := range []*clusterPeer{leader.after(2), leader.after(3)} { // it has not reached the leader yet
				p.pool.Offer(time.Now(), []*block.Tx{tx})
			}
			time.Sleep(time.Millisecond)
			leader.replica.HandOver(t.Context()) // a planned restart
			leader.stop()
			leader.start()
			c.committed(10 * time.Second)
			synctest.Wait()
			if got := c.timeoutOf(leader.after(2)); got != time.Second {
				t.Errorf("the faulty orderer has sent a wish: %v; the time-out is %v", wishes, got)
			}
		})
	}
}

// A faulty leader includes only what it is handed. The load is at the limits of docs/security.md, in the sizes that fill batches worst.
func TestLargeBFTLeaderBuildsNoBacklogBelowTheDocumentedLoad(t *testing.T) {
	for name, load := range map[string]struct{ every, count, payload int }{
		"20 KiB a second, in transactions of 30 KiB": {15, 1, 30 << 10},
		"160 small ones a second":                    {1, 16, 8},
	} {
		t.Run(name, func(t *testing.T) {
			runBFT(t, func(t *testing.T, c *cluster) {
				faulty := c.leader()
				faulty.dawdles.Store(int64(1400 * time.Millisecond))
				defer func() {
					faulty.dawdles.Store(0)
					time.Sleep(2 * time.Second)
				}()
				honest := c.orderersBut(faulty)
				var submitted []*block.Tx
				bytes := 0
				for step := range 150 {
					var txs []*block.Tx
					for i := 0; i < load.count && step%load.every == 0; i++ {
						c.nonce++
						txs = append(txs, administrator.SignTx(c.rules.Network, block.TxFields{Nonce: c.nonce, Expiry: 1000, Payload: make([]byte, load.payload)}))
						bytes += txs[i].Size()
					}
					for _, p := range honest {
						p.pool.Offer(time.Now(), txs)
					}
					if submitted = append(submitted, nil); len(txs) > 0 {
						submitted[step] = txs[len(txs)-1]
					}
					c.offer()
					time.Sleep(100 * time.Millisecond)
					if due := step - 40; due >= 0 && submitted[due] != nil {
						if done, _ := honest[0].committed(submitted[due].ID()); !done {
							t.Fatalf("at %d KiB a second a transaction has waited for more than 4 s, and the leader stays: %v", bytes*10/(step+1)>>10, c.leader() == faulty)
						}
					}
				}
			})
		})
	}
}

// A leader has prepared its block, and crashes before anything has left. After its restart it can propose nothing in that round, and says so.
func TestBFTRestartedLeaderThatHasPreparedResigns(t *testing.T) {
	runBFT(t, func(t *testing.T, c *cluster) {
		leader := c.leader()
		time.Sleep(time.Second)
		tx := administrator.SignTx(c.rules.Network, block.TxFields{Expiry: 1000, Payload: []byte("own")})
		leader.pool.Offer(time.Now(), []*block.Tx{tx})
		time.Sleep(time.Millisecond)
		leader.stop()
		time.Sleep(10 * time.Second)
		leader.start()
		time.Sleep(100 * time.Millisecond)
		c.offer()
		if took := c.committed(time.Minute); took > 400*time.Millisecond {
			t.Errorf("the next transaction has waited for %v", took)
		}
	})
}
