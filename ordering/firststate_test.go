package ordering

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/chain"
)

// renew stops a peer, and gives it the home of a key that has just been generated. It must not have voted.
func (p *clusterPeer) renew() {
	p.stop()
	p.log = filepath.Join(p.c.t.TempDir(), "new")
	p.hasWitness.Store(true)
}

// startBehind starts a peer, which catches up with the others only after it has fetched their blocks.
func (p *clusterPeer) startBehind() {
	p.waits = true
	p.start()
	time.Sleep(2 * time.Second)
	p.stop()
	p.waits = false
	p.start()
}

// An orderer of the genesis starts after the first block, and another one falls silent. If the late orderer's key has never
// voted, it completes the quorum. Otherwise it may not vote until its marker transaction is committed, and reports that.
func TestBFTLateFounderNeedsNoMarker(t *testing.T) {
	for _, isNew := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t, 4, 4, toBFT)
			defer c.stop()
			late := c.peers[3]
			late.renew()
			late.hasWitness.Store(isNew)
			c.offer()
			c.committed(time.Second)
			c.peers[0].stop()
			late.startBehind()
			c.offer()
			if isNew {
				c.committed(5 * time.Second)
				return
			}
			time.Sleep(10 * time.Second)
			if err := late.replica.Ready(); late.state().Tip.Height != 1 || err == nil || !strings.Contains(err.Error(), awaitsMarker) {
				t.Errorf("the chain has height %d, and the orderer reports: %v", late.state().Tip.Height, err)
			}
		})
	}
}

// A new peer becomes an orderer before it has caught up, and another one falls silent. The new one carries the quorum. When it loses its
// log later, it is no longer new.
func TestBFTNewOrdererNeedsNoMarker(t *testing.T) {
	runBFT(t, func(t *testing.T, c *cluster) {
		added := c.peers[4]
		added.renew()
		c.offerChange(chain.Step{Action: chain.AddOrderer, Key: added.key.Public()})
		c.committed(time.Second)
		c.peers[0].stop() // four of five must sign
		added.startBehind()
		c.offer()
		c.committed(5 * time.Second)

		added.loseState()
		added.start()
		time.Sleep(10 * time.Second)
		if err := added.replica.Ready(); err == nil || !strings.Contains(err.Error(), awaitsMarker) {
			t.Errorf("without its log the orderer reports: %v", err)
		}
	})
}

// No witness remains beside a log, whatever its protocol: neither after the first write, nor after a crash right after that.
func TestWitnessEndsWithTheFirstLog(t *testing.T) {
	for name, steps := range map[string][]chain.Step{"Raft": nil, "BFT": {toBFT}} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t, 5, 4, steps...)
			defer c.stop()
			for _, p := range c.peers[3:] {
				p.renew()
				for range 2 {
					p.start()
					synctest.Wait()
					p.stop()
					if _, err := os.Stat(p.log); p.hasWitness.Swap(true) || err != nil {
						t.Errorf("%s: peer %d keeps its witness, or has no log: %v", name, p.index, err)
					}
				}
			}
		})
	}
}

// A peer that does not order continues if it cannot write its first state, and keeps its witness. It tries again as an orderer.
func TestBFTPeerContinuesWithoutItsFirstState(t *testing.T) {
	runBFT(t, func(t *testing.T, c *cluster) {
		p, dir := c.peers[4], filepath.Join(t.TempDir(), "missing")
		p.renew()
		p.log = filepath.Join(dir, "log")
		p.start()
		time.Sleep(time.Second)
		if len(p.ended) > 0 || !p.hasWitness.Load() {
			t.Fatal("the peer has exited, or has dropped its witness")
		}
		if err := os.Mkdir(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		c.offerChange(chain.Step{Action: chain.AddOrderer, Key: p.key.Public()})
		c.committed(time.Second)
		c.peers[0].stop() // four of five must sign
		c.offer()
		c.committed(5 * time.Second)
		if p.hasWitness.Load() {
			t.Error("the orderer has voted, and keeps its witness")
		}
	})
}
