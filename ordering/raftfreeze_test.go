package ordering

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/internal/text/auditlog"
)

// Two of four orderers stop at the administrators' request, and order nothing more, also after a restart. The other two are too few.
func TestRaftFreezes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 5, 4)
		defer c.stop()
		c.leader()
		c.offer()
		c.committed(time.Second)
		request := &chain.FreezeRequest{Set: c.rules.Network}
		refuse := func(p *clusterPeer, words string) {
			t.Helper()
			if _, err := p.replica.Freeze(t.Context(), request); err == nil || !strings.Contains(err.Error(), words) {
				t.Errorf("the error is %v, want %q in it", err, words)
			}
		}
		refuse(c.peers[0], "0 administrators have signed the request")
		request.Set = block.ID{1}
		request.Sign(administrator, c.rules.Network)
		refuse(c.peers[0], "the current ones began after block")
		request = &chain.FreezeRequest{Set: c.rules.Network}
		request.Sign(administrator, c.rules.Network)
		refuse(c.peers[4], "takes no part in ordering")

		freeze := func(p *clusterPeer) *chain.Frozen {
			t.Helper()
			got, err := p.replica.Freeze(t.Context(), request)
			if err != nil {
				t.Fatal(err)
			}
			tip := p.state().Tip
			if !got.Verify(c.rules.Network) || got.Orderer != p.key.Public() || got.SignedHeight != tip.Height || got.SignedID != tip.ID || got.LastID != tip.ID || len(got.Blocks) > 0 {
				t.Errorf("the answer of peer %d is %+v, and its chain ends with %+v", p.index, got, tip)
			}
			return got.Frozen
		}
		first := freeze(c.peers[0])
		freeze(c.peers[1])
		c.peers[0].stop()
		c.peers[0].start()
		c.waitFor(time.Second, "the orderer has started", func() bool {
			return strings.Contains(c.peers[0].replica.Status().Waiting, "request of the administrators")
		})
		if again := freeze(c.peers[0]); *again != *first {
			t.Errorf("after a restart the answer is %+v, want %+v", again, first)
		}
		height := c.peers[2].state().Tip.Height
		c.offer()
		time.Sleep(time.Minute)
		if got := c.peers[2].state().Tip.Height; got != height {
			t.Errorf("the chain has grown from height %d to %d", height, got)
		}
	})
}

// An orderer's ledger is behind its log, which no longer has the bodies of sealed blocks. It answers the administrators when it has
// caught up, and refuses until then.
func TestRaftFreezesWhileItCatchesUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 4, 4)
		defer c.stop()
		for range 4 {
			c.offer()
			c.committed(5 * time.Second)
		}
		p := c.peers[1]
		p.loseBlocks(3)
		p.start()
		synctest.Wait()
		request := &chain.FreezeRequest{Set: c.rules.Network}
		request.Sign(administrator, c.rules.Network)
		ctx := auditlog.WithNotes(t.Context())
		_, err := p.replica.Freeze(ctx, request)
		if err == nil || !strings.Contains(err.Error(), "catch up") {
			t.Fatalf("the error is %v", err)
		}
		if got := auditlog.OutcomeOf(ctx, err); got != auditlog.Done {
			t.Errorf("the orderer is frozen, and the outcome is %s", got)
		}
		_, err = p.replica.Freeze(ctx, &chain.FreezeRequest{Set: c.rules.Network})
		if got := auditlog.OutcomeOf(ctx, err); got != auditlog.Failed {
			t.Errorf("the outcome of a request without signatures is %s", got)
		}
		c.setLoss(nil)
		c.waitFor(time.Minute, "the orderer has caught up", func() bool { return p.replica.Status().Sealed == 4 })
		if got, err := p.replica.Freeze(t.Context(), request); err != nil || got.LastHeight != 4 {
			t.Errorf("the answer is %+v, %v", got, err)
		}
	})
}
