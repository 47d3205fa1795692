package cutting

import "testing"

func TestBottleneckIsTheBoundThatLeavesTransactionsWaiting(t *testing.T) {
	network, backlog := Size{100, 4000}, Size{1000, 100_000}
	for name, c := range map[string]struct {
		limit, largest, block, pending Size
		inTime                         int
		want                           string
	}{
		"all fit exactly":       {network, network, network, network, 0, NoBottleneck},
		"some are not eligible": {network, network, Size{1, 100}, Size{2, 200}, 0, NoBottleneck},
		"still growing":         {Size{50, 2000}, network, Size{20, 2000}, backlog, 3000, NoBottleneck},
		"slow":                  {Size{50, 2000}, network, Size{20, 2000}, backlog, 2000, SlowCommits},
		"a size is set":         {Size{100, 500}, Size{100, 500}, Size{5, 500}, backlog, 500, BlockSizeSetting},
		"a number is set":       {Size{5, 4000}, Size{5, 4000}, Size{5, 500}, backlog, 0, BlockSizeSetting},
		"and is not reached":    {Size{50, 4000}, Size{50, 4000}, Size{39, 3950}, backlog, 0, NetworkMaximum},
		"the network's number":  {Size{100, 2000}, network, Size{100, 1000}, backlog, 2000, NetworkMaximum},
	} {
		b := Bounds{Limit: c.limit, Largest: c.largest, Network: network, InTime: c.inTime}
		if got := b.Bottleneck(c.block, c.pending); got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}
