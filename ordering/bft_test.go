package ordering

import (
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/internal/ordering/bft"
	"grapevine/mempool"
)

var toBFT = chain.Step{Action: chain.SetOrdering, Value: chain.OrderByBFT}

// runBFT runs a test with four orderers of BFT and another peer, after their first block.
func runBFT(t *testing.T, test func(*testing.T, *cluster)) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 5, 4, toBFT)
		defer c.stop()
		c.offer()
		c.committed(time.Second)
		test(t, c)
	})
}

// follower returns an orderer that runs, and does not lead.
func (c *cluster) follower() *clusterPeer {
	leader := c.leader()
	for _, p := range c.peers {
		if p != leader && p.cancel != nil && p.state().Rules().IsOrderer(p.key.Public()) {
			return p
		}
	}
	c.t.Fatal("there is no follower")
	return nil
}

func (c *cluster) offerChange(steps ...chain.Step) {
	change := chain.SignedChange{Change: chain.Change{Rules: c.peers[0].state().Rules().Number, Steps: steps}}
	change.Sign(administrator, c.rules.Network)
	c.offerTx(change.Tx(administrator, c.rules.Network))
}

// A leader that dies is replaced after one time-out, and the status says why, and who no longer votes.
func TestBFTReplacesADeadLeader(t *testing.T) {
	runBFT(t, func(t *testing.T, c *cluster) {
		for range 5 {
			leader := c.leader()
			leader.stop()
			c.offer()
			c.committed(1100 * time.Millisecond)
			for range 2 {
				c.offer()
				c.committed(400 * time.Millisecond)
			}
			s := c.leader().replica.Status().BFT
			if s.LastChange.From != leader.key.Public() || s.Missed[leader.key.Public()] != 3 || s.Missed[s.LastChange.To] != 0 || s.Changes["no_proposal"] == 0 {
				t.Errorf("the status is %+v, with the change %+v", s, s.LastChange)
			}
			leader.start()
			c.offer()
			c.committed(time.Second)
		}
	})
}

// A planned stop costs no time-out, whether or not a block is in progress.
func TestBFTHandsOver(t *testing.T) {
	runBFT(t, func(t *testing.T, c *cluster) {
		for wait := time.Duration(0); wait < 30*time.Millisecond; wait += 3 * time.Millisecond { // a block takes 20 ms
			leader := c.leader()
			c.offer()
			time.Sleep(wait)
			leader.replica.HandOver(t.Context())
			leader.stop()
			c.committed(100 * time.Millisecond)
			c.offer()
			c.committed(400 * time.Millisecond)
			leader.start()
			c.offer()
			c.committed(time.Second)
		}
	})
}

// A leader hands over during its first block, which the others seal nevertheless. That block makes it the leader again, so it has to
// stay until it has handed over once more.
func TestBFTHandsOverDuringItsFirstBlock(t *testing.T) {
	runBFT(t, func(t *testing.T, c *cluster) {
		old := c.leader()
		old.replica.HandOver(t.Context())
		old.stop()
		old.start()
		time.Sleep(time.Second)
		leader := c.leader()
		c.drop(func(m *bft.Message) bool { return m.Kind == bft.Sign })
		c.offer()
		time.Sleep(200 * time.Millisecond) // the block is decided
		c.drop(nil)
		leader.replica.HandOver(t.Context())
		leader.stop()
		c.committed(400 * time.Millisecond)
		c.offer()
		c.committed(400 * time.Millisecond)
	})
}

// A leader that quickly fills blocks with other transactions cannot leave one out, even if only one orderer has it.
func TestBFTEndsCensorship(t *testing.T) {
	runBFT(t, func(t *testing.T, c *cluster) {
		censor := c.leader()
		censor.stop()
		censor.cutter.Timeout = time.Millisecond
		censor.start()
		censored := administrator.SignTx(c.rules.Network, block.TxFields{Expiry: 1000, Payload: []byte("censored")})
		censor.pool.Committed(time.Now(), 0, []*block.Tx{censored}) // so its pool refuses the transaction
		holder, begin := c.follower(), time.Now()
		holder.pool.Offer(begin, []*block.Tx{censored})
		for done := false; !done; done, _ = holder.committed(censored.ID()) {
			if c.offer(); time.Since(begin) > 3500*time.Millisecond {
				t.Fatal("the transaction is still left out")
			}
			time.Sleep(100 * time.Millisecond)
		}
		if s := holder.replica.Status().BFT; s.Changes["tx_waited"] != 1 {
			t.Errorf("the status is %+v", s)
		}
	})
}

// An orderer compares a large pool less often than a small one, since an overloaded network lacks the processor time.
func TestBFTSharesLargePoolsLessOften(t *testing.T) {
	pool, err := mempool.Open(mempool.Config{})
	if err != nil {
		t.Fatal(err)
	}
	shares := 0
	m := &bftMember{Replica: &Replica{cfg: ReplicaConfig{Pool: pool, ShareTxs: func() { shares++ }}}}
	now := time.Now()
	for _, c := range []struct{ added, want int }{{1, 8}, {9_999, 2}} {
		for i := range c.added {
			pool.Offer(now, []*block.Tx{block.TxFields{Nonce: uint64(c.added + i), Expiry: 1000}.WithSignature(block.Signature{})})
		}
		shares = 0
		for range 8 {
			m.shareTxs(now)
			now = now.Add(500 * time.Millisecond)
		}
		if shares != c.want {
			t.Errorf("after %d more transactions the pool is compared %d times in 4 s, want %d", c.added, shares, c.want)
		}
	}
}

// A transaction that all other pools refuse changes no round, and its orderer stays ready.
func TestBFTIgnoresALoneTransaction(t *testing.T) {
	runBFT(t, func(t *testing.T, c *cluster) {
		holder, lone := c.follower(), []*block.Tx{administrator.SignTx(c.rules.Network, block.TxFields{Expiry: 1000, Payload: []byte("lone")})}
		for _, p := range c.peers {
			if p != holder {
				p.pool.Committed(time.Now(), 0, lone)
			}
		}
		holder.pool.Offer(time.Now(), lone)
		time.Sleep(20 * time.Second)
		if s, err := holder.replica.Status().BFT, holder.replica.Ready(); s.LastChange != nil || err != nil {
			t.Errorf("the last change is %+v, and the orderer reports: %v", s.LastChange, err)
		}
	})
}

// Without a quorum the orderers are not ready, and they continue when it is back, also after all have restarted.
func TestBFTReportsAMissingQuorum(t *testing.T) {
	runBFT(t, func(t *testing.T, c *cluster) {
		leader := c.leader()
		for range 2 {
			c.follower().stop()
		}
		c.offer()
		c.waitFor(6*time.Second, "the leader is not ready", func() bool { return leader.replica.Ready() != nil })
		if err := leader.replica.Ready(); !strings.Contains(err.Error(), "no vote has come from") {
			t.Error(err)
		}
		time.Sleep(time.Minute)
		for _, p := range c.peers {
			p.stop()
			p.start()
		}
		c.committed(3 * time.Second)
	})
}

// An orderer that has lost its log returns by a marker, on an idle chain too, and then carries the quorum.
func TestBFTReturnsByAMarker(t *testing.T) {
	runBFT(t, func(t *testing.T, c *cluster) {
		for _, p := range c.peers[:4] {
			p.loseState()
			p.start()
			c.waitFor(2*time.Second, "the orderer takes part", func() bool { return p.replica.Ready() == nil })
			if txs := p.blocks[len(p.blocks)-1].Txs; len(txs) != 1 || txs[0].Kind != block.KindMarker || txs[0].Sender != p.key.Public() {
				t.Errorf("the last block has %+v", txs)
			}
		}
		c.peers[0].stop()
		c.offer()
		c.committed(2 * time.Second)
	})
}

// An orderer returns even if it has submitted the next marker before a pool gets the first.
func TestBFTReturnsByASlowMarker(t *testing.T) {
	runBFT(t, func(t *testing.T, c *cluster) {
		p := c.follower()
		p.loseState()
		p.submitTime = 2500 * time.Millisecond
		p.start()
		c.waitFor(4*time.Second, "the orderer takes part", func() bool { return p.replica.Ready() == nil })
	})
}

// Two of four orderers without their logs sign nothing, until an operator vouches for one of them.
func TestBFTWaitsForTheOperatorIfTooManyAreLost(t *testing.T) {
	runBFT(t, func(t *testing.T, c *cluster) {
		c.peers[0].loseState()
		c.peers[1].loseState()
		c.peers[0].start()
		c.peers[1].start()
		c.offer()
		time.Sleep(time.Minute)
		if err := c.peers[0].replica.Ready(); c.peers[2].state().Tip.Height != 1 || err == nil || !strings.Contains(err.Error(), "--reset-lock") {
			t.Fatalf("the chain has height %d, and the orderer reports: %v", c.peers[2].state().Tip.Height, err)
		}
		c.peers[0].stop()
		c.peers[0].reset = true
		c.peers[0].start()
		c.committed(5 * time.Second)
		c.waitFor(2*time.Second, "the other one is back", func() bool { return c.peers[1].replica.Ready() == nil })
	})
}

// An orderer with an old copy of its log needs neither a marker nor an operator.
func TestBFTContinuesWithAnOldCopy(t *testing.T) {
	runBFT(t, func(t *testing.T, c *cluster) {
		p := c.peers[1]
		p.stop()
		old, err := os.ReadFile(p.log)
		if err != nil {
			t.Fatal(err)
		}
		p.start()
		for range 3 {
			c.offer()
			c.committed(2 * time.Second)
		}
		p.stop()
		if err := os.WriteFile(p.log, old, 0o600); err != nil {
			t.Fatal(err)
		}
		p.start()
		c.peers[2].stop()
		c.offer()
		c.committed(3 * time.Second)
	})
}

// A network switches from Raft by one change, also if all orderers restart right after it, and its set can change afterwards.
func TestSwitchToBFT(t *testing.T) {
	for _, restarts := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t, 5, 4)
			defer c.stop()
			c.leader()
			c.offerChange(toBFT)
			c.committed(time.Second)
			for _, p := range c.peers {
				if restarts {
					p.stop()
					p.start()
				}
			}
			c.offer()
			c.committed(400 * time.Millisecond)
			c.offerChange(chain.Step{Action: chain.AddOrderer, Key: c.peers[4].key.Public()})
			c.committed(400 * time.Millisecond)
			c.peers[0].stop() // four of five must sign
			c.offer()
			c.committed(2 * time.Second)
			if signed, err := VerifyLog(c.peers[4].log, c.rules.Network); err != nil || signed != 4 || c.peers[4].replica.Status().BFT == nil {
				t.Errorf("the new orderer has signed up to height %d: %v", signed, err)
			}
		})
	}
}

// A frozen orderer reports the block that it has signed, although that has no seal, and signs nothing more after a restart.
func TestBFTFreezes(t *testing.T) {
	runBFT(t, func(t *testing.T, c *cluster) {
		request := &chain.FreezeRequest{Set: c.rules.Network}
		request.Sign(administrator, c.rules.Network)
		c.drop(func(m *bft.Message) bool { return m.Kind == bft.Sign })
		tx := c.offer()
		time.Sleep(500 * time.Millisecond)
		for _, p := range c.peers[:2] {
			for range 2 {
				got, err := p.replica.Freeze(t.Context(), request)
				if err != nil || got.SignedHeight != 2 || len(got.Blocks) != 1 || got.Blocks[0].ID() != got.SignedID || got.Blocks[0].Txs[0].ID() != tx.ID() {
					t.Fatalf("the answer is %+v: %v", got, err)
				}
				p.stop()
				p.start()
			}
		}
		c.drop(nil)
		c.committed(time.Second)
		c.offer()
		time.Sleep(time.Minute)
		if height := c.peers[2].state().Tip.Height; height != 2 || c.peers[0].replica.Ready() == nil {
			t.Errorf("the chain has height %d, and a frozen orderer reports: %v", height, c.peers[0].replica.Ready())
		}
	})
}

// Two votes of one orderer in a round are reported with a proof that anybody can verify, and the chain continues.
func TestBFTReportsEquivocation(t *testing.T) {
	runBFT(t, func(t *testing.T, c *cluster) {
		faulty, witness := c.follower(), c.leader()
		for i := range byte(2) {
			m := &bft.Message{Vote: bft.Vote{Kind: bft.Prepare, Height: 2, Parent: witness.state().Tip.ID, Block: block.ID{i + 1}}}
			domain, content := m.Signed()
			m.Signature = faulty.key.Sign(domain, c.rules.Network, content)
			if err := witness.replica.Receive(faulty.key.Public(), m.Bytes()); err != nil {
				t.Fatal(err)
			}
		}
		c.offer()
		c.committed(time.Second)
		found := witness.replica.Status().BFT.Equivocations
		if len(found) != 1 {
			t.Fatalf("the equivocations are %+v", found)
		}
		if v, err := VerifyDoubleVote(c.rules.Network, found[0].Proof); err != nil || v.Orderer != faulty.key.Public() || v.Height != 2 {
			t.Errorf("the proof shows %+v: %v", v, err)
		}
		if _, err := VerifyDoubleVote(block.ID{1}, found[0].Proof); err == nil {
			t.Error("the proof is valid in another network")
		}
	})
}

// While one orderer is down and another waits for its marker, the rounds stand still, and the time-out does not grow. When the first one is
// back, nobody waits for the other, whichever round that leads.
func TestLargeBFTWaitsForNoLeaderThatCannotPropose(t *testing.T) {
	for _, pair := range [][2]int{{0, 1}, {1, 0}, {0, 2}, {1, 2}, {2, 1}, {3, 0}} {
		runBFT(t, func(t *testing.T, c *cluster) {
			orderers := c.leader().state().Rules().Orderers
			down, lost := c.peerOf(orderers[pair[0]]), c.peerOf(orderers[pair[1]])
			down.stop()
			lost.loseState()
			lost.start()
			c.offer()
			time.Sleep(3 * time.Minute)
			down.start()
			c.committed(1500 * time.Millisecond)
			c.waitFor(time.Second, "the orderer is back", func() bool { return lost.replica.Ready() == nil })
			c.leader().stop()
			c.offer()
			c.committed(2100 * time.Millisecond) // one doubling: the rounds of two leaders have failed
		})
	}
}

// The others do not wait for a leader that has lost its log.
func TestBFTLeaderWithoutItsLogResigns(t *testing.T) {
	runBFT(t, func(t *testing.T, c *cluster) {
		leader := c.leader()
		leader.loseState()
		leader.start()
		c.offer()
		c.committed(100 * time.Millisecond)
	})
}
