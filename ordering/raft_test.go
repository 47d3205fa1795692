package ordering

import (
	"fmt"
	"math/rand/v2"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/internal/test/testkit"
	"grapevine/mempool"
)

// offer gives a new transaction to the pools of all peers.
func (c *cluster) offer() *block.Tx {
	c.t.Helper()
	c.nonce++
	tx := administrator.SignTx(c.rules.Network, block.TxFields{Nonce: c.nonce, Expiry: 1000})
	c.offerTx(tx)
	return tx
}

// offerTogether adds transactions to each pool in one step, so that no leader sees only some of them.
func (c *cluster) offerTogether(count int) {
	c.t.Helper()
	txs := make([]*block.Tx, count)
	for i := range txs {
		c.nonce++
		txs[i] = administrator.SignTx(c.rules.Network, block.TxFields{Nonce: c.nonce, Expiry: 1000})
	}
	c.offerTx(txs...)
}

func (c *cluster) offerTx(txs ...*block.Tx) {
	c.t.Helper()
	c.txs = append(c.txs, txs...)
	for _, p := range c.peers {
		for _, verdict := range p.pool.Offer(time.Now(), txs) {
			if verdict.Status != mempool.Accepted {
				c.t.Fatalf("peer %d: %v", p.index, verdict)
			}
		}
	}
}

// waitFor waits for a condition in virtual time, and returns how long that took.
func (c *cluster) waitFor(most time.Duration, what string, holds func() bool) time.Duration {
	c.t.Helper()
	begin := time.Now()
	for !holds() {
		if time.Since(begin) > most {
			for _, p := range c.peers {
				c.t.Logf("peer %d: height %d, %+v, %v", p.index, p.state().Tip.Height, p.replica.Status(), p.replica.Ready())
			}
			c.t.Fatalf("not within %v: %s", most, what)
		}
		time.Sleep(5 * time.Millisecond)
	}
	return time.Since(begin)
}

// committed waits until all peers that are up have committed all transactions, in the same blocks.
func (c *cluster) committed(most time.Duration) time.Duration {
	c.t.Helper()
	return c.waitFor(most, "all transactions are committed", func() bool {
		for _, p := range c.peers {
			for _, tx := range c.txs {
				if ok, _ := p.committed(tx.ID()); !ok && p.cancel != nil {
					return false
				}
			}
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		for _, p := range c.peers {
			for i, b := range p.blocks {
				if first := c.peers[0].blocks; i < len(first) && first[i].ID() != b.ID() {
					c.t.Fatalf("peers 0 and %d have two blocks at height %d", p.index, b.Height)
				}
			}
		}
		return true
	})
}

// leader waits for a leader.
func (c *cluster) leader() (leader *clusterPeer) {
	c.t.Helper()
	c.waitFor(10*time.Second, "there is a leader", func() bool {
		synctest.Wait() // a former leader may just have caught up
		for _, p := range c.peers {
			if p.cancel != nil && p.replica.Status().Leads {
				leader = p
			}
		}
		return leader != nil
	})
	return leader
}

// runAfterFirstBlock runs a test in a bubble, with a cluster that has committed one block.
func runAfterFirstBlock(t *testing.T, peers, orderers int, test func(*testing.T, *cluster)) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, peers, orderers)
		defer c.stop()
		c.offer()
		c.committed(5 * time.Second)
		test(t, c)
	})
}

// Four orderers among six peers order transactions. The leader stops without a word, and comes back.
func TestRaftOrders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 6, 4)
		defer c.stop()
		leader := c.leader()
		for range 10 {
			c.offer()
			time.Sleep(100 * time.Millisecond)
		}
		c.committed(time.Second)
		for range 2 {
			leader.stop()
			c.offer()
			t.Logf("the leader has died, and the next block took %v", c.committed(10*time.Second))
			leader.start()
			leader = c.leader()
			c.offer()
			c.committed(time.Second)
		}
		for _, p := range c.peers {
			if err := p.replica.Ready(); err != nil {
				t.Errorf("peer %d: %v", p.index, err)
			}
		}
	})
}

// A leader that is about to stop hands over first.
func TestRaftHandsOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 4, 4)
		defer c.stop()
		leader := c.leader()
		for range 5 {
			c.offer()
			begin := time.Now()
			leader.replica.HandOver(t.Context())
			took := time.Since(begin)
			leader.stop()
			total := took + c.committed(time.Second)
			t.Logf("the hand-over took %v, and the next block %v", took, total)
			if took > 300*time.Millisecond {
				t.Errorf("the hand-over took %v", took)
			}
			leader.start()
			leader = c.leader()
		}
	})
}

// Orderers stop and start at random, and links fail. No transaction is lost, and none is committed twice.
func TestRaftSurvivesFaults(t *testing.T) {
	testkit.Slow(t)
	seeds := uint64(2)
	if os.Getenv("GRAPEVINE_SOAK") != "" {
		seeds = 300
	}
	for seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, rng := newCluster(t, 5, 4+int(seed%2)), rand.New(rand.NewPCG(seed, 0))
				defer c.stop()
				for range 100 {
					c.offer()
					time.Sleep(time.Duration(rng.IntN(1000)) * time.Millisecond)
					switch p := c.peers[rng.IntN(len(c.peers))]; rng.IntN(4) {
					case 0:
						if p.stop(); rng.IntN(2) == 0 {
							p.start()
						}
					case 1:
						if p.cancel == nil {
							p.start()
						}
					case 2:
						side := rng.Uint32()
						c.setLoss(func(from, to *clusterPeer) bool { return side>>from.index&1 != side>>to.index&1 })
					case 3:
						c.setLoss(nil)
					}
				}
				c.setLoss(nil)
				for _, p := range c.peers {
					if p.cancel == nil {
						p.start()
					}
				}
				took := c.committed(30 * time.Second)
				t.Logf("%d blocks; all orderers were back, and %v later all transactions were committed", len(c.peers[0].blocks), took)
			})
		})
	}
}

func (c *cluster) setLoss(lost func(from, to *clusterPeer) bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.loss = lost; lost == nil {
		c.loss = func(_, _ *clusterPeer) bool { return false }
	}
}

// change commits a change of the rules.
func (c *cluster) change(steps ...chain.Step) {
	c.t.Helper()
	state := c.peers[0].state()
	change := chain.SignedChange{Change: chain.Change{Rules: state.Rules().Number, Steps: steps}}
	change.Sign(administrator, c.rules.Network)
	c.offerTx(change.Tx(administrator, c.rules.Network))
	c.committed(5 * time.Second)
}

// The set of orderers changes, with the leader in the next set and without it. The next block does not wait for a time-out.
func TestRaftSetChanges(t *testing.T) {
	runAfterFirstBlock(t, 7, 4, func(t *testing.T, c *cluster) {
		for range 6 {
			leader, rules := c.leader(), c.peers[0].state().Rules()
			var outsider *clusterPeer
			for _, p := range c.peers {
				if !rules.IsOrderer(p.key.Public()) {
					outsider = p
				}
			}
			removed := rules.Orderers[c.nonce%4]
			c.change(chain.Step{Action: chain.AddOrderer, Key: outsider.key.Public()}, chain.Step{Action: chain.RemoveOrderer, Key: removed})
			c.offer()
			took := c.committed(5 * time.Second)
			t.Logf("the leader stays: %t; the next block took %v", removed != leader.key.Public(), took)
			if took > 600*time.Millisecond {
				t.Errorf("the first block of the next set took %v", took)
			}
		}
	})
}

// An orderer without its state takes no part in its set, since it cannot know what it has signed. The other orderers seal a block
// with its new life, and then it does. A change of the administrators that is on its way remains valid. An old copy of the
// orderer's state does not help it: it begins another life.
func TestRaftWithoutState(t *testing.T) {
	runAfterFirstBlock(t, 5, 4, func(t *testing.T, c *cluster) {
		p := c.peers[2]
		oldState, err := os.ReadFile(p.log)
		if err != nil {
			t.Fatal(err)
		}
		p.stop()
		if err := os.Remove(p.log); err != nil {
			t.Fatal(err)
		}
		number := p.state().Rules().Number
		p.start()
		c.offer()
		c.committed(5 * time.Second)
		c.waitFor(3*time.Minute, "the orderer has a new life", func() bool { return p.replica.Ready() == nil && p.replica.Status().Life > 0 })
		if got := p.state().Rules().Number; got != number {
			t.Errorf("the rules have number %d, want %d as before", got, number)
		}
		second := p.replica.Status().Life
		c.peers[3].stop() // now the orderer needs to sign
		c.offer()
		c.committed(10 * time.Second)
		c.change(chain.Step{Action: chain.SetMaxBlockTxs, Value: 500})

		p.stop()
		if err := os.WriteFile(p.log, oldState, 0o600); err != nil {
			t.Fatal(err)
		}
		c.peers[3].start()
		p.start()
		c.offer()
		c.committed(10 * time.Second)
		c.waitFor(3*time.Minute, "the orderer has a third life", func() bool { return p.replica.Ready() == nil && p.replica.Status().Life > second })
	})
}

// A leader proposes transactions that are committed already. The others refuse its blocks, charge it, and elect another leader.
func TestRaftRefusesInvalidBlocks(t *testing.T) {
	runAfterFirstBlock(t, 5, 4, func(t *testing.T, c *cluster) {
		liar := c.leader()
		liar.lies = true
		c.offer() // the next block is valid, and the one after it has this transaction again
		c.committed(5 * time.Second)
		for range 5 {
			c.offer()
			time.Sleep(time.Second)
		}
		c.committed(20 * time.Second)
		if len(c.charges) == 0 {
			t.Error("nobody has charged the dishonest leader")
		}
	})
}

// A block whose time is far ahead of the clock is invalid, since all later blocks would have to be later.
func TestRaftRefusesFutureTimes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 4, 4)
		defer c.stop()
		p := c.peers[0]
		txs := []*block.Tx{c.offer()}
		for ahead, wants := range map[time.Duration]bool{0: true, 59 * time.Minute: true, 61 * time.Minute: false} {
			h := p.state().Draft(time.Now().Add(ahead).UnixNano(), p.key.Public(), txs)
			if err := p.replica.member.(*raftMember).checkNext(block.New(p.key.SignHeader(h), txs)); (err == nil) != wants {
				t.Errorf("%v ahead: %v", ahead, err)
			}
		}
	})
}

// Two orderers have to sign each block. One has lost its state, and the other cannot give it a new life. It goes on at the operator's
// word.
func TestRaftReset(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 2)
		defer c.stop()
		for range 3 {
			c.offer()
			c.committed(5 * time.Second)
		}
		p := c.peers[1]
		p.stop()
		if err := os.Remove(p.log); err != nil {
			t.Fatal(err)
		}
		p.start()
		time.Sleep(time.Minute)
		if err := p.replica.Ready(); err == nil {
			t.Error("an orderer without its state is ready")
		}
		p.stop()
		p.reset = true
		p.start()
		c.offer()
		c.committed(10 * time.Second)
	})
}

// All peers stop at once, at any moment between the proposal of a block and its seal. Only disks survive. The next blocks follow.
func TestLargeRaftSurvivesPowerFailure(t *testing.T) {
	heights := map[uint64]int{} // number of runs, by the height when the peers stopped
	for offset := range 40 {
		runAfterFirstBlock(t, 5, 4, func(t *testing.T, c *cluster) {
			c.offer()
			time.Sleep(time.Duration(offset) * time.Millisecond)
			for _, p := range c.peers {
				p.stop()
			}
			heights[c.peers[0].state().Tip.Height]++
			for _, p := range c.peers {
				p.start()
			}
			c.offer()
			c.committed(10 * time.Second)
		})
	}
	if heights[1] < 5 || heights[2] < 5 {
		t.Errorf("the peers stopped at the heights %v: want some before the second block was sealed, and some after", heights)
	}
}
