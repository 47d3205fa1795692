package txpace

import (
	"math/rand/v2"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/dissemination/txs"
)

func TestWhenAPeerIsTooFarBehindToComparePools(t *testing.T) {
	const tip, gap = 100, 24
	now := time.Unix(1000, 0)
	for _, c := range []struct {
		name   string
		tipAge time.Duration
		s      Standing
		want   bool
	}{
		{"at the limit", recentBlock, Standing{Highest: Header{Height: tip + maxBehind, At: now}}, false},
		{"beyond the limit", recentBlock, Standing{Highest: Header{Height: tip + maxBehind + 1, At: now}}, true},
		{"a proposal", recentBlock, Standing{Highest: Header{Height: tip + maxBehind + 1, At: now, NeedsSeal: true}}, false},
		{"an old header", recentBlock, Standing{Highest: Header{Height: 2 * tip, At: now.Add(-behindTTL)}}, false},
		{"a recent tip", recentBlock - 1, Standing{Highest: Header{Height: tip + gap, At: now}}, false},
		{"a recent tip, beyond the gap", 0, Standing{Highest: Header{Height: tip + gap + 1, At: now}}, true},
		{"a tip from the future", -recentBlock, Standing{Highest: Header{Height: tip + gap, At: now}}, true},
		{"a header with BFT", recentBlock, Standing{BFT: true, Highest: Header{Height: 2 * tip, At: now}}, false},
		{"neighbours with BFT", recentBlock, Standing{BFT: true, Confirmed: tip + maxBehind + 1}, true},
		{"neighbours without BFT", recentBlock, Standing{Confirmed: 2 * tip}, false},
	} {
		c.s.Tip, c.s.Gap = block.Tip{Height: tip, TimeNano: now.Add(-c.tipAge).UnixNano()}, gap
		if got := c.s.IsBehind(now); got != c.want {
			t.Errorf("%s: behind is %v, want %v", c.name, got, c.want)
		}
	}
}

func TestOnlySettledTransactionsAreComparedWithAFewOrderers(t *testing.T) {
	now := time.Unix(1000, 0)
	for _, c := range []struct {
		oldest         time.Time
		orderers, want int
	}{
		{time.Time{}, 7, 0}, {now.Add(1 - txs.SettleAge), 7, 0}, {now.Add(-txs.SettleAge), 7, ordererComparisons}, {now.Add(-txs.SettleAge), 1, 1},
	} {
		if got := OrderersToCompare(now, c.oldest, c.orderers, rand.Perm); len(got) != c.want {
			t.Errorf("oldest at %v, %d orderers: chose %v, want %d", c.oldest, c.orderers, got, c.want)
		}
	}
}
