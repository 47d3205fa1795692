package ordering

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/mempool"
)

// A transaction that the leader's pool lacks causes no election while one follower has it. When all followers have it, one of them
// replaces the leader, and commits it.
func TestRaftReplacesIdleLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 4, 4)
		defer c.stop()
		leader := c.leader()
		term := leader.replica.Status().Term
		tx := administrator.SignTx(c.rules.Network, block.TxFields{Nonce: 1, Expiry: 1000})
		c.txs = append(c.txs, tx)
		for i := 1; i < 4; i++ {
			c.peers[(leader.index+i)%4].pool.Offer(time.Now(), []*block.Tx{tx})
			if i > 1 {
				continue
			}
			time.Sleep(time.Minute)
			if s := leader.replica.Status(); !s.Leads || s.Term != term {
				t.Fatalf("one pool has caused an election: %+v", s)
			}
		}
		c.committed(12 * time.Second)
	})
}

// An orderer that cannot recognize repeated transactions hands over, confirms no block, and is not ready, until it can.
func TestRaftWithoutTransactionIDs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 4, 4)
		defer c.stop()
		p := c.leader()
		p.lacksIDs.Store(true)
		c.offer()
		c.committed(5 * time.Second)
		if b, _ := p.header(1); b.Producer == p.key.Public() {
			t.Error("it has drafted a block")
		}
		if err := p.replica.Ready(); err == nil || !strings.Contains(err.Error(), "lacks transaction IDs") {
			t.Errorf("Ready returns %v", err)
		}
		c.peers[(p.index+1)%4].stop() // now its confirmation is needed
		c.offer()
		time.Sleep(20 * time.Second)
		if height := p.state().Tip.Height; height != 1 {
			t.Errorf("the chain has grown to height %d", height)
		}
		p.lacksIDs.Store(false)
		c.committed(10 * time.Second)
		c.waitFor(time.Second, "it is ready", func() bool { return p.replica.Ready() == nil })
	})
}

// The ledger learns that a pending transaction is committed. The drafter drops it, and makes a block of the others.
func TestDraftDropsCommittedTransaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, 1)
		defer c.stop()
		state, now := c.peers[0].state(), time.Now()
		old := administrator.SignTx(c.rules.Network, block.TxFields{Nonce: 1, Expiry: 1000})
		fresh := administrator.SignTx(c.rules.Network, block.TxFields{Nonce: 2, Expiry: 1000})
		known := false
		pool, err := mempool.Open(mempool.Config{
			Genesis: c.rules.Network, Limits: c.rules.Limits,
			Committed: func(id block.ID) (bool, error) { return known && id == old.ID(), nil },
		})
		if err != nil {
			t.Fatal(err)
		}
		pool.Offer(now, []*block.Tx{old, fresh})
		known = true
		d, err := newDrafter(c.peers[0].key, pool, CutterConfig{}, newSchedule(CutterConfig{}, pool, nil, nil), func(b *block.Block) error {
			if b.Txs[0].ID() == old.ID() {
				return chain.ErrInvalid
			}
			return nil
		}, c.rules)
		if err != nil {
			t.Fatal(err)
		}
		changed := pool.Changed()
		if b, err := d.next(now.Add(time.Second), state); b != nil || err != nil {
			t.Fatalf("the first draft is %v, %v", b, err)
		}
		<-changed
		if b, err := d.next(now.Add(time.Second), state); err != nil || b == nil || len(b.Block().Txs) != 1 || b.Block().Txs[0].ID() != fresh.ID() {
			t.Errorf("the second draft is %v, %v", b, err)
		}
	})
}

// The check of a proposed block finds the orderer's own ledger damaged. The orderer does not penalize the leader for it.
func TestRaftWithDamagedLedgerBlamesNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 4, 4)
		defer c.stop() // reports penalties
		p, other := c.peers[(c.leader().index+1)%4], c.peers[(c.leader().index+2)%4]
		p.damaged.Store(true)
		other.stop() // otherwise the block may be sealed before the check
		c.offer()
		c.waitFor(time.Second, "the orderer has checked a block", p.lacksIDs.Load)
		other.start()
		c.committed(5 * time.Second)
	})
}
