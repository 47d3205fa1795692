package spread

import (
	"testing"
	"time"

	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// If the estimated rate is too low, for example because the machine was overloaded, it is measured again even if the
// queue is never empty. Otherwise each block would wait for all blocks before it.
func TestRateIsMeasuredAgainUnderLoad(t *testing.T) {
	s := open(producer, 10)
	type due struct {
		at  int // in microseconds, like all times in this test
		by  wire.PeerID
		got *message.ShardsAck
	}
	var answers []due
	free, longest := 0, 0 // when the link is idle again, and the maximum queue length
	for now := 0; now < 20_000_000; now += 500 {
		at := start.Add(time.Duration(now) * time.Microsecond)
		if now%200_000 == 0 {
			s.Proposed(at, described(t, uint64(1+now/200_000), 200_000), Unpooled{Symbols: 200})
			longest = max(longest, len(s.pacer.queue))
		}
		if next := s.Deadline(); !next.IsZero() && !next.After(at) {
			s.Tick(at)
		}
		list, _ := drained(s)
		for _, x := range list {
			if m, ok := x.msg.(*message.Shards); ok && m.Relay {
				bytes := 10 // rate of the link in bytes per microsecond
				if now < 2_000_000 {
					bytes = 1
				}
				free = max(free, now) + m.Bytes/bytes
				answers = append(answers, due{free + 1000, x.to, &message.ShardsAck{ShortBlockID: m.ShortBlockID, Part: m.Part, First: m.Span.First}})
			}
		}
		for len(answers) > 0 && answers[0].at <= now {
			s.OnShardsAck(at, answers[0].by, answers[0].got)
			answers = answers[1:]
		}
	}
	if waits := len(s.pacer.queue); waits > longest/4 {
		t.Errorf("after 18 s at the higher rate %d batches are queued, with a maximum of %d", waits, longest)
	}
}

// Shards of a block that all peers have are not sent.
func TestCompleteBlocksAreNotSent(t *testing.T) {
	s, d := open(producer, 3), described(t, 1, 1_000_000)
	s.Proposed(start, d, Unpooled{Symbols: d.BodyCode.Data})
	if len(s.pacer.queue) == 0 {
		t.Fatal("no batch is queued")
	}
	for _, p := range names(3) {
		s.OnBlockComplete(at(100), p, &message.BlockComplete{ShortBlockID: d.ShortID()})
	}
	if n := len(s.pacer.queue); n > 0 {
		t.Errorf("%d batches are queued of a block that all peers have", n)
	}
}

// The path of a TCP connection has a delay, and no queueing delay. That does not mean that there is no queue.
func TestQueuesAreNoticedOverTCP(t *testing.T) {
	s, d := open(producer, 10), described(t, 1, 1_000_000)
	for _, p := range names(10) {
		s.SetPath(p, wire.Path{Delay: 10 * time.Millisecond})
	}

	s.Proposed(start, d, Unpooled{Symbols: d.BodyCode.Data})
	sentAll(s, 0, 150*time.Millisecond)
	if !s.pacer.congested() {
		t.Error("acknowledgements take 130 ms longer than the round trip, and the pacer sees no congestion")
	}
}

// An uplink with fair queueing delivers all batches of a burst at its end, so that the burst shows no rate.
func TestRateFallsToThatOfAFullUplink(t *testing.T) {
	const rate, roundTrip = 10e6 / 8, 100 * time.Millisecond
	u, d := newUplink(31), described(t, 1, 1_000_000)
	u.Proposed(start, d, Unpooled{Symbols: d.BodyCode.Data})

	acks := map[int][]func(time.Time){} // by millisecond
	freeAt := 0
	for now := 0; len(u.pacer.queue) > 0; now++ {
		for _, ack := range acks[now] {
			ack(at(now))
		}
		u.Tick(at(now))

		list, _ := drained(u.Spreader)
		shards, to := only[*message.Shards](list)
		bytes := 0
		for _, m := range shards {
			bytes += message.Size(m)
		}
		freeAt = max(freeAt, now) + int(transmit(bytes, rate).Round(time.Millisecond).Milliseconds())

		due := freeAt + int(roundTrip.Milliseconds())
		for i, m := range shards {
			ack := &message.ShardsAck{ShortBlockID: m.ShortBlockID, Part: m.Part, First: m.Span.First}
			acks[due] = append(acks[due], func(now time.Time) { u.OnShardsAck(now, to[i], ack) })
		}
	}

	if got := u.pacer.rate; got < rate/2 || got > 1.5*rate {
		t.Errorf("the estimate is %.1f times the rate", got/rate)
	}
}
