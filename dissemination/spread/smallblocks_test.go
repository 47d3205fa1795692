package spread

import (
	"testing"
	"time"

	"grapevine/dissemination/message"
	"grapevine/internal/dissemination/tuning"
	"grapevine/p2p/wire"
)

// One slow burst is followed by a minute of blocks that are too small for an estimate, and are acknowledged at once.
func TestOrderersGetSmallProposalsDirectlyAfterASlowBurst(t *testing.T) {
	const bytes = 20_000
	u, _ := leadingUplink()
	before := u.sender.votersFor(bytes)
	u.propose(t, func(_ wire.PeerID, ahead, _ int) time.Duration { return transmit(ahead, tuning.UplinkRate/8) })
	for height := 2; height < 300; height++ {
		now := 200 * height
		u.Proposed(at(now), described(t, uint64(height), bytes), Unpooled{Symbols: 1 << 20})
		list, _ := drained(u.Spreader)
		shards, to := only[*message.Shards](list)
		for i, m := range shards {
			u.OnShardsAck(at(now+104), to[i], &message.ShardsAck{ShortBlockID: m.ShortBlockID, Part: m.Part, First: m.Span.First})
		}
	}
	if after := u.sender.votersFor(bytes); len(after) < len(before) {
		t.Errorf("the rate is %.0f of %.0f, and %v get a proposal directly, want %v", u.pacer.rate, tuning.UplinkRate, after, before)
	}
}
