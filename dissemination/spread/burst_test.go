package spread

import (
	"cmp"
	"slices"
	"testing"
	"time"

	"grapevine/dissemination/message"
	"grapevine/internal/dissemination/tuning"
	"grapevine/p2p/wire"
)

// uplink is the link of a producer with 30 relays, whose round trips take 100 ms.
type uplink struct {
	*Spreader
	height uint64
}

func newUplink(members int) *uplink {
	s := open(producer, 30)
	s.SetMembers(members)
	for _, p := range names(30) {
		s.SetPath(p, wire.Path{Delay: 50 * time.Millisecond})
	}
	return &uplink{Spreader: s}
}

// propose sends a block of 50 kB, 200 ms after the last. Wait returns how much later than a round trip a relay acknowledges a batch, from the
// bytes that were sent before it, and all bytes that were sent at the same moment. It returns how many batches had to wait in the pacer.
func (u *uplink) propose(t *testing.T, wait func(relay wire.PeerID, ahead, all int) time.Duration) (queued int) {
	u.height++
	now := 200 * int(u.height)
	u.Proposed(at(now), described(t, u.height, 50_000), Unpooled{Symbols: 1 << 20})
	queued = len(u.pacer.queue)
	list, _ := drained(u.Spreader)
	shards, to := only[*message.Shards](list)
	ahead, order := make([]int, len(shards)+1), make([]int, len(shards))
	for i, m := range shards {
		ahead[i+1], order[i] = ahead[i]+message.Size(m), i
	}
	waits := func(i int) time.Duration { return wait(to[i], ahead[i+1], ahead[len(shards)]) }
	slices.SortStableFunc(order, func(i, j int) int { return cmp.Compare(waits(i), waits(j)) })
	for _, i := range order {
		m := shards[i]
		u.OnShardsAck(at(now+100).Add(waits(i)), to[i], &message.ShardsAck{ShortBlockID: m.ShortBlockID, Part: m.Part, First: m.Span.First})
	}
	return queued
}

func transmit(bytes int, rate float64) time.Duration {
	return time.Duration(float64(bytes) / rate * float64(time.Second))
}

func TestRateIsThatOfTheLink(t *testing.T) {
	for _, link := range []float64{1e6, 10e6} {
		u := newUplink(31)
		u.propose(t, func(relay wire.PeerID, ahead, _ int) time.Duration {
			if relay[2] == '2' || relay[2] == '7' {
				return transmit(ahead, link) + 150*time.Millisecond // lost and retransmitted
			}
			return transmit(ahead, link) + 2*time.Millisecond
		})
		if rate := u.pacer.rate; rate < 0.9*link || rate > 1.1*link {
			t.Errorf("the estimated rate is %.0f, the link's rate is %.0f", rate, link)
		}
	}
}

func TestRelaysAtUnknownDistancesLeaveTheRate(t *testing.T) {
	b, rate := &burst{bytes: 28 * 2300}, tuning.UplinkRate
	for i := range 28 {
		rate = b.estimate(rate, burstSample{ahead: i * 2300, bytes: 2300, wait: time.Duration(20+(i*73)%200) * time.Millisecond})
	}
	if rate != tuning.UplinkRate {
		t.Errorf("inconsistent samples change the rate to %.0f", rate)
	}
}

// An uplink that serves its connections in turn delivers all batches of a burst at about the same time, whatever their order.
func TestRateRecoversWithFairQueueing(t *testing.T) {
	for _, members := range []int{31, 1000} {
		u := newUplink(members)
		u.propose(t, func(_ wire.PeerID, ahead, _ int) time.Duration { return transmit(ahead, tuning.UplinkRate/8) })
		if u.pacer.rate > tuning.UplinkRate/4 {
			t.Fatalf("after a slow burst the rate is %.0f", u.pacer.rate)
		}
		queued := u.propose(t, func(_ wire.PeerID, _, all int) time.Duration { return transmit(all, tuning.UplinkRate) })
		if queued > 0 || u.pacer.rate < 0.9*tuning.UplinkRate {
			t.Errorf("%d members: %d batches of the next block wait, and then the rate is %.0f, want %.0f", members, queued, u.pacer.rate, tuning.UplinkRate)
		}
	}
}

// With fair queueing the last packets of a burst's batches leave one after the other, which must not look like a fast link.
func TestOrderOfTheLastTurnLeavesTheRate(t *testing.T) {
	b, rate := &burst{bytes: 8 * 8400}, tuning.UplinkRate
	for i := range 8 {
		wait := transmit(8*8400, tuning.UplinkRate) + time.Duration(i)*100*time.Microsecond
		if rate = b.estimate(rate, burstSample{ahead: i * 8400, bytes: 8400, wait: wait}); rate != tuning.UplinkRate {
			t.Fatalf("after %d acknowledgements the rate is %.0f, want %.0f", i+1, rate, tuning.UplinkRate)
		}
	}
}

func TestRateThatIsTooHighLastsForOneBlock(t *testing.T) {
	u := newUplink(31)
	u.pacer.rate = 100 * tuning.UplinkRate
	if u.propose(t, func(_ wire.PeerID, _, all int) time.Duration { return transmit(all, tuning.UplinkRate) }); u.pacer.rate > 5*tuning.UplinkRate {
		t.Errorf("the rate is %.0f, and that of the link %.0f", u.pacer.rate, tuning.UplinkRate)
	}
}

// Some relays choose when they acknowledge, and can do so before the shards have arrived.
func TestLyingRelaysChangeTheRateLittle(t *testing.T) {
	for name, lie := range map[string]func(ahead, all int) time.Duration{
		"at once":        func(int, int) time.Duration { return 0 },
		"a fast link":    func(ahead, _ int) time.Duration { return transmit(ahead, 100*tuning.UplinkRate) },
		"a slow link":    func(ahead, _ int) time.Duration { return transmit(ahead, tuning.UplinkRate/8) },
		"all at the end": func(_, all int) time.Duration { return transmit(all, tuning.UplinkRate) },
	} {
		u := newUplink(31)
		u.pacer.rate = tuning.UplinkRate / 8 // they must not keep it there either
		for range 20 {
			u.propose(t, func(relay wire.PeerID, ahead, all int) time.Duration {
				if relay < "p09" {
					return lie(ahead, all)
				}
				return transmit(ahead, tuning.UplinkRate)
			})
			if rate := u.pacer.rate; rate < tuning.UplinkRate/2 || rate > 2*tuning.UplinkRate {
				t.Fatalf("%s: after block %d the rate is %.0f, and that of the link %.0f", name, u.height, rate, tuning.UplinkRate)
			}
		}
	}
}

// Reports on leaves that are still in the pacer do not show that the trees fail.
func TestOnlyLostLeavesEndAStream(t *testing.T) {
	for _, wereSent := range []bool{true, false} {
		u := newUplink(1000)
		if !wereSent {
			u.pacer.window = 1
		}
		u.propose(t, func(wire.PeerID, int, int) time.Duration { return time.Millisecond })
		d := described(t, 1, 50_000)
		for _, p := range names(30) {
			u.OnMissingShards(at(400), p, missingReportOf(d, 10*d.BodyCode.Leaf, message.Run{First: 30, Count: 10}))
		}
		if isStream := u.continuesStream(at(400), 2); isStream == wereSent {
			t.Errorf("the missing leaves were sent: %v; the next block continues the stream: %v", wereSent, isStream)
		}
	}
}

// Each acknowledgement takes a constant time longer than the minimum round trip, as behind a standing queue or at busy relays. The waits
// still show the link's rate exactly.
func TestRateRecoversBehindAConstantDelay(t *testing.T) {
	for _, extra := range []time.Duration{40 * time.Millisecond, 60 * time.Millisecond} {
		u := newUplink(31)
		usual := func(_ wire.PeerID, ahead, _ int) time.Duration { return extra + transmit(ahead, tuning.UplinkRate) }
		u.propose(t, usual)
		before := u.pacer.rate
		u.propose(t, func(_ wire.PeerID, ahead, _ int) time.Duration { return extra + transmit(ahead, tuning.UplinkRate/8) })
		for range 5 {
			u.propose(t, usual)
		}
		if u.pacer.rate < before/2 {
			t.Errorf("with %v of delay, one slow burst takes the rate from %.0f to %.0f for five blocks", extra, before, u.pacer.rate)
		}
	}
}
