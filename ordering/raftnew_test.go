package ordering

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
)

// An orderer of Raft loses its log after it has signed the first block, whose seal only the leader has. It must not sign another one,
// although ReplicaConfig.New stays set.
func TestRaftOrdererWithoutItsLogDoesNotSignTwiceAtHeightOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 3)
		defer c.stop()
		leader := c.leader()
		time.Sleep(time.Second)
		others := slices.DeleteFunc(slices.Clone(c.peers), func(p *clusterPeer) bool { return p == leader })
		forgetful, away := others[0], others[1]
		away.stop()
		synctest.Wait()
		send := leader.replica.cfg.Send
		leader.replica.cfg.Send = func(to block.PublicKey, msg []byte) bool { // the leader's signature is lost, and so is the seal
			const typeAt, signature = 1 + len(block.ID{}), 0
			return msg[typeAt] == signature || send(to, msg)
		}
		c.setLoss(func(from, _ *clusterPeer) bool { return from == leader && len(from.blocks) > 0 })
		c.offer()
		c.waitFor(time.Minute, "the leader has the first block", func() bool { return leader.state().Tip.Height == 1 })
		leader.stop()
		if forgetful.loseState(); forgetful.state().Tip.Height > 0 {
			t.Fatal("the follower has the first block")
		}
		time.Sleep(time.Second)
		forgetful.start()
		away.start()
		time.Sleep(time.Minute)
		if tip := away.state().Tip; tip.Height == 1 && tip.ID != leader.state().Tip.ID {
			t.Errorf("blocks %s and %s both have a seal at height 1", tip.ID.Short(), leader.state().Tip.ID.Short())
		}
	})
}
