package p2p

import (
	"testing"
	"testing/synctest"
	"time"

	"grapevine/internal/test/testkit"
)

// The first periodic exchange comes only after about a second.
func TestNewNeighboursExchangeRecordsAndTagsAtOnce(t *testing.T) {
	inBubble(t, func(t *testing.T, p *packets) {
		named := func(c *Config) { c.Tags = map[string]string{NameTag: "named"} }
		a := listen(t, 1, p.at(1, named))
		b := listen(t, 2, p.at(2, named, bootstrap(a)))
		synctest.Wait()
		defer a.start().stop(t)
		defer b.start().stop(t)
		testkit.Wait(t, "they are neighbours", func() bool { return len(a.Neighbours()) == 1 })

		took := testkit.Wait(t, "each has the other's tags", func() bool { return a.Name(b.ID()) != "" && b.Name(a.ID()) != "" })
		if took > 400*time.Millisecond {
			t.Errorf("the exchange has taken %v of virtual time: want two round trips", took)
		}
	})
}
