package memory

import (
	"strings"
	"testing"
)

func TestAFullPoolFitsEveryLimitThatWorks(t *testing.T) {
	const usualPool = 256 << 20
	for l := Least; l <= 2*Ample; l += 1 << 20 {
		pool := l.Scale(usualPool)
		if !l.Holds(Pool{l.Scale(100_000), 2 * pool}) || pool <= 0 || (pool == usualPool) != (l >= Ample) {
			t.Fatalf("with %v, the pool has %d bytes", l, pool)
		}
		if soft := Limit(l.ForGo()); soft < l*3/4 || soft > l*91/100 {
			t.Fatalf("with %v, Go gets %v", l, soft)
		}
	}
}

func TestTinyLimitLeavesUsableBuffers(t *testing.T) {
	tiny := Limit(32 << 20)
	if tiny.Scale(1000) != Least.Scale(1000) || tiny.ForGo() <= 0 {
		t.Errorf("a buffer has %d of 1000, and Go gets %d bytes", tiny.Scale(1000), tiny.ForGo())
	}
}

func TestDoubtsNameWhatCannotFit(t *testing.T) {
	for _, c := range []struct {
		limit      Limit
		txs, bytes int
		want       string
	}{
		{0, 1 << 30, 1 << 30, ""},
		{Least, 0, 0, ""},
		{640 << 20, 100_000, 256 << 20, ""},
		{Least, 100_000, 100 << 20, "pool_max_txs = 100000 and pool_max_bytes = 104857600"}, // each alone would fit
		{200 << 20, 0, 0, "200 MiB is below 256 MiB"},
		{Least, 0, 256 << 20, "pool_max_bytes = 268435456"},
		{Ample, 5_000_000, 0, "pool_max_txs = 5000000"},
	} {
		got := ""
		for _, d := range c.limit.Doubts(Pool{c.txs, c.bytes}, Pool{100_000, 256 << 20}) {
			got += d.Why
		}
		if !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%+v: the doubts are %q", c, got)
		}
	}
}
