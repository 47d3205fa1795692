package observe

import (
	"testing"
	"time"

	"grapevine/dissemination/arrival"
	"grapevine/dissemination/effect"
	"grapevine/dissemination/message"
)

// An older neighbour would penalize the field.
func TestOnlyNeighboursThatReadDetailsGetThem(t *testing.T) {
	for _, readsDetails := range []bool{false, true} {
		c := New("self", 8, 1)
		c.PeerUp("observer")
		if readsDetails {
			c.SupportsDetails("observer")
		}
		c.OnObserve(start, "observer", &message.Observe{Observer: message.Follow(5, 1), Round: 1, Key: 5})

		facts := arrival.Facts{Via: arrival.Push, CompletedAt: start.Add(-190 * time.Millisecond)}
		c.Accepted(start, arrival.Accepted{Height: 1, Latency: 240 * time.Millisecond, At: start, Facts: facts, Newcomer: true})
		c.Tick(start.Add(time.Second))

		var want message.Details
		if readsDetails {
			want = message.Details{Known: true, Newcomer: true, Wait: 190 * time.Millisecond}
		}
		report := c.Effects()[0].(effect.Send).Msg.(*message.Arrivals)
		if got := report.List[0].Details; got != want {
			t.Errorf("details %+v, want %+v", got, want)
		}
	}
}
