package outcome

import (
	"testing"
	"time"
)

func TestCommittedRateIsWhatReachedAllPeers(t *testing.T) {
	// Clients offer half of the link: 100 requests, one every 100 ms. Each is in a block of its own.
	for name, c := range map[string]struct {
		blocks      int           // that the slower peer gets
		every, late time.Duration // between these blocks; additional delay of the last
		want        Figure
	}{
		"it keeps up":        {100, 100 * ms, 0, 0.5},
		"one is late":        {100, 100 * ms, 20 * time.Second, 0.5},
		"it is half as fast": {100, 200 * ms, 0, 0.25},
		"it stalls":          {20, 100 * ms, 0, 0.1},
	} {
		o := &Outcome{End: time.Minute, LoadTime: 10 * time.Second, LinkRate: 160_000, Peers: []Peer{{Alive: true}, {Alive: true}}}
		fast, slow := &o.Peers[0], &o.Peers[1]
		for i := range 100 {
			at := time.Duration(i) * 100 * ms
			o.Requests = append(o.Requests, Request{At: at, Txs: 1, Bytes: 1000, Height: uint64(i + 1)})
			fast.Durable = append(fast.Durable, at)
		}
		for i := range c.blocks {
			slow.Durable = append(slow.Durable, time.Second+time.Duration(i)*c.every)
		}
		slow.Durable[c.blocks-1] += c.late

		if f := o.Row().Txs; f.CommittedShare != c.want || f.CommittedTxs != 20*c.want || f.OfferedBits != 80_000 {
			t.Errorf("%s: %+v, want a share of %v", name, *f, c.want)
		}
	}
}
