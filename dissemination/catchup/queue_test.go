package catchup

import (
	"math"
	"testing"
	"time"

	"grapevine/dissemination/effect"
	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// returning is a peer that returns at height 100, when the chain has 1,000 blocks. Its neighbours "a" and "c" are far behind too.
type returning struct {
	self     wire.PeerID
	isIdle   bool          // otherwise the chain grows by ten blocks a second
	lead     int           // of the neighbours over this peer, in blocks
	pace     float64       // of the neighbours, as a share of the chain's
	pause    time.Duration // of the chain, after 2 s
	isSilent bool          // they answer no poll
}

// waits returns how long the peer waits before it asks the orderer, and the polls that it has sent until then. Its neighbours have pruned
// the blocks that it needs.
func (r returning) waits() (took time.Duration, polls int) {
	const step, ownTip, firstChain = 100 * time.Millisecond, 100, 1000
	e := New(1, ownTip, nil)
	e.SetOrderers(r.self, func(p wire.PeerID) bool { return p == "orderer" || p == "z-orderer" })
	for _, p := range []wire.PeerID{"a", "c"} {
		e.PeerUp(start, p, uint64(ownTip+r.lead), math.MaxUint32)
	}
	e.PeerUp(start, "orderer", firstChain, 1)

	for grown := uint64(0); took <= time.Minute; took += step {
		now := start.Add(took)
		e.Proven(now, firstChain+grown)
		e.PeerTip(now, "orderer", firstChain+grown)
		e.Tick(now)

		for _, x := range e.Effects() {
			s := x.(effect.Send)
			if _, isPoll := s.Msg.(*message.Pull); !isPoll {
				return took, polls
			}
			polls++
			if !r.isSilent {
				e.PeerTip(now, s.To[0], uint64(ownTip+r.lead)+uint64(r.pace*float64(grown)))
			}
		}
		isPaused := took >= 2*time.Second && took < 2*time.Second+r.pause
		if !r.isIdle && !isPaused {
			grown++
		}
	}
	return took, polls
}

func TestReturningMemberWaitsOnlyBehindNeighboursThatKeepPace(t *testing.T) {
	for name, c := range map[string]struct {
		returning
		least, most time.Duration
	}{
		"the second in the queue":   {returning{self: "b", pace: 2}, 0, 0},
		"an orderer":                {returning{self: "z-orderer", pace: 2}, 0, 0},
		"neighbours far below it":   {returning{self: "d", pace: 2, lead: -Gap - 1}, 0, 0},
		"an idle chain":             {returning{self: "d", isIdle: true, pace: 2}, gapTimeout, gapTimeout + 2*pollSpacing},
		"neighbours that are stuck": {returning{self: "d"}, gapTimeout, gapTimeout},
		"silent neighbours":         {returning{self: "d", pace: 2, isSilent: true}, gapTimeout, gapTimeout},
		"neighbours at half pace":   {returning{self: "d", pace: 0.5}, 3 * time.Second, 2 * gapTimeout},
		"nearly at full pace":       {returning{self: "d", pace: 0.8}, gapTimeout, 9 * time.Second},
		"neighbours at full pace":   {returning{self: "d", pace: 1}, gapTimeout, maxQueueing},
		"a change of the leader":    {returning{self: "d", pace: 0.7, pause: 1500 * time.Millisecond}, 3500 * time.Millisecond, maxQueueing / 2},
		"neighbours that gain":      {returning{self: "d", pace: 2}, maxQueueing, maxQueueing},
	} {
		took, polls := c.waits()
		if took < c.least || took > c.most {
			t.Errorf("%s: it asks the orderer after %v, want %v to %v", name, took, c.least, c.most)
		}
		if most := servedTogether * int(took/pollSpacing+1); polls > most {
			t.Errorf("%s: it sends %d polls in %v, want at most %d", name, polls, took, most)
		}
	}
}
