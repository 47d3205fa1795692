package txpace

import (
	"math/rand/v2"
	"testing"
	"time"

	"grapevine/dissemination/txs"
)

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
