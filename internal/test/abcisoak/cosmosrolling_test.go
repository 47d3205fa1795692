package abcisoak

import (
	"sync"
	"syscall"
	"testing"
	"time"

	"grapevine/testnet/local"
)

// One account sends transfers without waiting for their blocks, while the other peers are restarted one after another.
// A single overtaken transfer would make all later ones fail.
func TestSoakCosmosTransfersDuringARollingRestart(t *testing.T) {
	const origin, transfers = 3, 1000
	c := newSDKChain(t, simd, 1, 2)
	c.up(local.Config{Settings: withGateway()})()
	k := &killer{sdkChain: c, hashes: map[uint64]string{}}
	for _, p := range c.net.Peers {
		k.replicas = append(k.replicas, k.newReplica(p))
	}
	for _, r := range k.replicas {
		k.awaitHeight(r, 1)
	}

	var accepted [][]byte
	sendUpTo := func(count int) {
		for len(accepted) < count {
			tx := c.accounts[1].transfer(c.accounts[0].address, 1, uint64(len(accepted)))
			if err := c.offer(c.url(origin), tx); err != nil {
				t.Errorf("transfer %d: %v", len(accepted), err)
				return
			}
			accepted = append(accepted, tx)
			time.Sleep(20 * time.Millisecond) // the load spans the restart
		}
	}

	others := k.replicas[:origin]
	for i, r := range others {
		t.Logf("restarting %s, while peer %d leads", r.Name(), c.leader(origin))
		var sending sync.WaitGroup
		sending.Go(func() { sendUpTo((i + 1) * transfers / len(others)) })

		end(syscall.SIGTERM, r.peer, r.app)
		r.app.start(t)
		r.peer.start(t)
		k.awaitHeight(r, 0)
		sending.Wait()
	}

	c.wantSuccess(origin, accepted)
	agreedState(c.ctx, t, c.net)
	for _, p := range c.net.Peers {
		c.wantReceived(p, transfers)
	}
}
