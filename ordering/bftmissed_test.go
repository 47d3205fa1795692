package ordering

import (
	"testing"
	"time"

	"grapevine/block"
	"grapevine/internal/ordering/bft"
)

// A faulty leader sends its Propose to all followers but one, and its votes to all. The status must not blame that follower.
func TestLargeBFTStatusDoesNotBlameAFollowerThatGetsNoProposal(t *testing.T) {
	runBFT(t, func(t *testing.T, c *cluster) {
		faulty := c.leader()
		faulty.stop()
		honest, tip := c.orderersBut(faulty), faulty.state()
		for range 60 {
			b, next := faulty.produce(tip)
			faulty.sendVote(bft.Propose, tip.Tip, b.ID(), honest[:2]...)
			for _, kind := range []bft.Kind{bft.Prepare, bft.Commit, bft.Sign} {
				faulty.sendVote(kind, tip.Tip, b.ID(), honest...)
			}
			time.Sleep(time.Second)
			tip = next
		}
		if s := honest[0].replica.Status().BFT; s.Missed[honest[2].key.Public()] > 2 {
			t.Errorf("a correct orderer has missed %d blocks, and the faulty leader %d", s.Missed[honest[2].key.Public()], s.Missed[faulty.key.Public()])
		}
	})
}

// An orderer whose Prepares can count for no block does not prepare.
func TestBFTStatusNamesAnOrdererThatPreparesNoRealBlock(t *testing.T) {
	runBFT(t, func(t *testing.T, c *cluster) {
		faulty := c.follower()
		faulty.stop()
		honest := c.orderersBut(faulty)
		for range 20 {
			faulty.sendVote(bft.Prepare, block.Tip{Height: honest[0].state().Tip.Height, ID: block.ID{1}}, block.ID{2}, honest...)
			c.offer()
			c.committed(time.Second)
			time.Sleep(time.Second)
		}
		if missed := honest[0].replica.Status().BFT.Missed[faulty.key.Public()]; missed < 3 {
			t.Errorf("the orderer has prepared none of 20 blocks, and has missed %d", missed)
		}
	})
}
