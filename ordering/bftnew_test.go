package ordering

import (
	"testing"
	"testing/synctest"
	"time"

	"grapevine/internal/ordering/bft"
)

// An orderer that loses its log while the first block is being decided does not vote a second time, although ReplicaConfig.New stays set.
func TestBFTOrdererWithoutItsLogDoesNotVoteTwiceAtHeightOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 5, 4, toBFT)
		defer c.stop()
		faulty := c.leader()
		faulty.stop()
		honest, tip := c.orderersBut(faulty), faulty.state()
		for range 2 {
			b, _ := faulty.produce(tip)
			faulty.sendVote(bft.Propose, tip.Tip, b.ID(), honest[0])
			time.Sleep(time.Second)
			honest[0].loseState()
			honest[0].start()
		}
		if found := honest[1].replica.Status().BFT.Equivocations; len(found) > 0 {
			t.Errorf("orderer %d, which is correct, has prepared two blocks in round %d at height %d", c.peerOf(found[0].Orderer).index, found[0].Round, found[0].Height)
		}
	})
}
