package ordering

import (
	"slices"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/internal/test/testkit"
)

// offerBacklog gives some peers the same transactions, of a little less than 64 KiB each.
func (c *cluster) offerBacklog(count int, to ...*clusterPeer) {
	for range count {
		c.nonce++
		fields := block.TxFields{Nonce: c.nonce, Expiry: 1000, Payload: make([]byte, 65_000)}
		tx := administrator.SignTx(c.rules.Network, fields)
		for _, p := range to {
			p.pool.Offer(time.Now(), []*block.Tx{tx})
		}
	}
}

func TestLargeBlocksGrowWithTheBacklogUnlessASizeIsSet(t *testing.T) {
	runBFT(t, func(t *testing.T, c *cluster) {
		p := c.leader()
		p.stop() // its backlog stays, and the test drafts blocks of it
		c.offerBacklog(70, p)

		for name, tt := range map[string]struct {
			settings CutterConfig
			want     []int
		}{
			"default":    {CutterConfig{}, []int{16, 32, 64, 64}},
			"a time-out": {CutterConfig{Timeout: time.Second}, []int{16, 32, 64, 64}},
			"a size":     {CutterConfig{PreferredBytes: DefaultPreferredBytes}, []int{16, 16}},
			"large size": {CutterConfig{PreferredBytes: 3 << 20}, []int{48, 48}},
			"a number":   {CutterConfig{MaxTxs: 20}, []int{16, 20, 20}},
		} {
			schedule := newSchedule(tt.settings, p.pool, nil, nil)
			d, err := newDrafter(p.key, p.pool, tt.settings, schedule, nil, p.state().Rules())
			testkit.NoError(t, err)

			var got []int
			for range tt.want {
				time.Sleep(time.Second) // virtual
				b, err := d.next(time.Now(), p.state())
				testkit.NoError(t, err)
				got = append(got, len(b.Block().Txs))
			}
			if !slices.Equal(got, tt.want) {
				t.Errorf("%s: the blocks have %v transactions, want %v", name, got, tt.want)
			}
		}
	})
}
