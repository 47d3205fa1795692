package ordering

import (
	"testing"
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/internal/ordering/bft"
)

// decideWithoutSeal makes the orderers decide a block of what offer submits, and loses their signatures from then on.
func (c *cluster) decideWithoutSeal(offer func()) (height uint64) {
	c.drop(func(m *bft.Message) bool { return m.Kind == bft.Sign })
	offer()
	time.Sleep(50 * time.Millisecond)
	return c.leader().state().Tip.Height + 1
}

// proposalsAt returns the blocks of a height that have reached a peer.
func (p *clusterPeer) proposalsAt(height uint64) (list []*block.Block) {
	p.c.mu.Lock()
	defer p.c.mu.Unlock()
	for _, b := range p.bodies {
		if b.Height == height {
			list = append(list, b)
		}
	}
	return list
}

// The leader proposes on top of a decided block, without repeating its transactions. Whatever happens before the seal, all are committed.
func TestBFTProposesOnADecidedBlock(t *testing.T) {
	for name, tc := range map[string]struct {
		between func(*cluster)
		isKept  bool // the chain gets the early block
	}{
		"nothing":             {func(*cluster) {}, true},
		"the leader restarts": {func(c *cluster) { p := c.leader(); p.stop(); p.start() }, true},
		"the leader dies":     {func(c *cluster) { c.leader().stop() }, true},
		"a follower restarts": {func(c *cluster) { p := c.follower(); p.stop(); p.start() }, true},
		"the leader resigns":  {func(c *cluster) { go c.leader().replica.HandOver(c.t.Context()); time.Sleep(50 * time.Millisecond) }, false},
	} {
		t.Run(name, func(t *testing.T) {
			runBFT(t, func(t *testing.T, c *cluster) {
				other, height := c.peers[4], c.decideWithoutSeal(func() { c.offer() })
				c.offer()
				time.Sleep(50 * time.Millisecond)
				early := other.proposalsAt(height + 1)
				if len(early) != 1 || len(early[0].Txs) != 1 || early[0].Txs[0].ID() != c.txs[len(c.txs)-1].ID() {
					t.Fatalf("%d blocks are proposed on top of the decided one, want one with the new transaction alone", len(early))
				}
				tc.between(c)
				c.drop(nil)
				c.committed(2 * time.Second)
				if h, _ := other.header(height + 1); (h.ID() == early[0].ID()) != tc.isKept {
					t.Errorf("the chain has block %s, and the early one is %s; want it kept: %v", h.ID(), early[0].ID(), tc.isKept)
				}
			})
		})
	}
}

func TestBFTProposesNothingEarly(t *testing.T) {
	t.Run("on a closing block", func(t *testing.T) {
		runBFT(t, func(t *testing.T, c *cluster) {
			height := c.decideWithoutSeal(func() { c.offerChange(chain.Step{Action: chain.RemoveOrderer, Key: c.leader().key.Public()}) })
			c.wantNothingEarly(height, 1)
		})
	})
	t.Run("that leaves out transactions", func(t *testing.T) {
		runBFT(t, func(t *testing.T, c *cluster) {
			for _, p := range c.peers {
				p.stop()
				p.cutter.MaxTxs = 2
				p.start()
			}
			c.offer()
			c.committed(time.Second)
			c.wantNothingEarly(c.decideWithoutSeal(func() { c.offerTogether(2) }), 3)
		})
	})
}

// wantNothingEarly offers transactions while a block is decided, and wants them to wait for its seal.
func (c *cluster) wantNothingEarly(decided uint64, txs int) {
	c.t.Helper()
	c.offerTogether(txs)
	time.Sleep(50 * time.Millisecond)
	if p := c.peers[4]; len(p.proposalsAt(decided)) != 1 || len(p.proposalsAt(decided+1)) > 0 {
		c.t.Errorf("%d blocks are proposed at the decided height and %d above it, want one and none", len(p.proposalsAt(decided)), len(p.proposalsAt(decided+1)))
	}
	c.drop(nil)
	c.committed(2 * time.Second)
}
