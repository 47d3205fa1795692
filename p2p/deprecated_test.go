package p2p

import (
	"testing"
	"time"

	"grapevine/internal/test/testkit"
)

// A host that is configured and used as in release bc0ae02 joins the same network, and gets the same answers.
func TestNamesOfAnEarlierRelease(t *testing.T) {
	inBubble(t, func(t *testing.T, p *packets) {
		g, dir, heard := testGenesis(t, "test"), t.TempDir(), make(chan Event, 1)
		other := startNode(t, 0, p.at(0, func(c *Config) {
			c.Status, c.OnEvent = func() (uint64, uint64) { return 7, 1 }, func(e Event) { heard <- e }
		}))
		old := startNode(t, 1, p.at(1, bootstrap(other), func(c *Config) {
			c.Network, c.Genesis, c.Limits, c.Dir = Network{}, g, g.BlockLimits(), dir
			if err := c.Check(); err != nil {
				t.Error(err)
			}
		}))
		id := other.ID()
		testkit.Wait(t, "a live member", func() bool { return old.Member(id).State == "alive" && !old.Member(id).LastHeard.IsZero() })
		if a := old.Account(id); !a.Known || !a.Named || a.Word != a.LastHeard || a.Ahead != a.ClockOffset || a.Pause != old.Diagnose(id).Interval {
			t.Errorf("the account is %+v", a)
		}
		if c, totals := old.Census(), old.Totals(); c.Heights[id] != 7 || totals.Seen.Members != 2 {
			t.Errorf("the census is %+v, and the totals are %+v", c, totals)
		}
		if !old.Chosen(id) || !old.Seeks() || other.Seeks() || old.Barred() != nil || old.Ahead(id) != old.ClockOffset(id) {
			t.Error("a deprecated method answers wrongly")
		}
		if other.Brought(old.ID()); other.Prefer(old.ID()) {
			t.Error("Brought did not prefer the neighbour")
		}
		if err := old.Tell("hello", nil); err != nil || (<-heard).Name != "hello" {
			t.Errorf("the event did not arrive: %v", err)
		}
		if incarnation, err := KeptIncarnation(dir); incarnation == 0 || err != nil {
			t.Errorf("the incarnation is %d, %v", incarnation, err)
		}
		testkit.Wait(t, "a saved neighbour", func() bool {
			time.Sleep(time.Second) // virtual
			n, _ := KeptNeighbours(dir, g)
			return n == 1
		})
	})
}
