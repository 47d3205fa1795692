package ordering

import (
	"testing"
	"time"

	"grapevine/block"
)

// A faulty leader includes only what it is handed, and just in time. Clients submit 100 transactions a second.
func TestLargeBFTLeaderCannotHoldBackABacklog(t *testing.T) {
	holdBackABacklog(t, 600*time.Millisecond, 3*time.Second)
}

// The leader also makes blocks of its own, so that no round times out while it ignores a hand-over for as long as it may.
func TestBFTLeaderDelaysABacklogByTheDocumentedTime(t *testing.T) {
	holdBackABacklog(t, 1400*time.Millisecond, 3500*time.Millisecond)
}

func holdBackABacklog(t *testing.T, delay, bound time.Duration) {
	runBFT(t, func(t *testing.T, c *cluster) {
		faulty := c.leader()
		faulty.dawdles.Store(int64(delay))
		defer func() { // the last hand-over ends before the test
			faulty.dawdles.Store(0)
			time.Sleep(2 * time.Second)
		}()
		honest := c.orderersBut(faulty)
		const interval = 100 * time.Millisecond
		var submitted [][]*block.Tx
		for step := range 80 {
			var txs []*block.Tx
			for range 10 {
				c.nonce++
				txs = append(txs, administrator.SignTx(c.rules.Network, block.TxFields{Nonce: c.nonce, Expiry: 1000, Payload: make([]byte, 140)}))
			}
			for _, p := range honest {
				p.pool.Offer(time.Now(), txs)
			}
			if delay >= time.Second {
				c.offer()
			}
			submitted = append(submitted, txs)
			time.Sleep(interval)
			if due := step + 1 - int(bound/interval); due >= 0 {
				if done, _ := honest[0].committed(submitted[due][9].ID()); !done {
					t.Fatalf("a transaction of the first %v has waited for %v", time.Duration(due+1)*interval, bound)
				}
			}
		}
		if c.leader() != faulty {
			t.Error("the leader is replaced, so that the test shows nothing")
		}
	})
}

// The leader's proposal may never be decided, so that its successors need the transaction too.
func TestBFTHandsAProposedTransactionOnlyToFollowers(t *testing.T) {
	runBFT(t, func(t *testing.T, c *cluster) {
		leader := c.leader()
		holder, successor := leader.after(2), leader.after(1)
		time.Sleep(time.Second) // virtual
		m := holder.replica.member.(*bftMember)
		holder.stop() // the test now owns m

		txs := []*block.Tx{administrator.SignTx(c.rules.Network, block.TxFields{Expiry: 1000, Payload: []byte("proposed")})}
		proposal := leader.state().DraftBlock(time.Now().UnixNano(), leader.key.Public(), txs)
		m.proposed[proposal.ID()] = proposal
		m.cfg.Pool.Offer(time.Now(), txs)
		m.cfg.Pool.Watch(proposal.Height, m.backlog(time.Now()))

		handed := map[*clusterPeer]int{}
		m.cfg.HandOverTxs = func(to block.PublicKey, txs []*block.Tx) { handed[c.peerOf(to)] = len(txs) }
		m.handOverTxs(leader.key.Public())
		m.handOverTxs(successor.key.Public())
		if handed[leader] != 0 || handed[successor] != 1 {
			t.Errorf("the leader gets %d transactions and its successor %d, want 0 and 1", handed[leader], handed[successor])
		}
	})
}

// A faulty leader includes only what it is handed, just in time, and the load is more than that. Its successor clears
// the backlog, and keeps its role under the same load.
func TestSoakBFTReplacesALeaderThatBuildsABacklog(t *testing.T) {
	runBFT(t, func(t *testing.T, c *cluster) {
		faulty := c.leader()
		faulty.dawdles.Store(int64(1400 * time.Millisecond))
		honest := c.orderersBut(faulty)
		load := func(seconds int) {
			for range seconds {
				c.offerBacklog(1, honest...)
				for range 2 {
					c.offer()
					time.Sleep(500 * time.Millisecond) // virtual
				}
			}
		}

		load(50)
		if c.leader() != faulty {
			t.Error("the watch has replaced the leader, so that the test shows nothing")
		}
		load(11)
		successor := c.leader()
		if successor == faulty {
			t.Error("the leader is not replaced after a minute")
		}

		faulty.dawdles.Store(0)
		load(70)
		if waiting, _, _ := successor.pool.Pending(); waiting > 1 || c.leader() != successor {
			t.Errorf("%d transactions wait; the successor still leads: %v", waiting, c.leader() == successor)
		}
	})
}
