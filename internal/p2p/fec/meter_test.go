package fec

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"grapevine/p2p/wire"
)

var start = time.Unix(1000, 0)

// traffic describes what a connection does between two samples.
type traffic struct {
	packets int
	loss    float64
	queue   time.Duration
}

// measure plays 30 connections, for a minute with each kind of traffic. It returns the estimates for the first and the last one.
func measure(minutes ...func(connection int) traffic) (first, last float64) {
	var m Meter
	var histories [30]History
	var paths [30]wire.Path
	rng := rand.New(rand.NewPCG(1, 2))
	all := func(yield func(*History, wire.Path) bool) {
		for i := 0; i < len(paths) && yield(&histories[i], paths[i]); i++ {
		}
	}
	for now := start; int(now.Sub(start).Minutes()) < len(minutes); now = now.Add(sampleEvery) {
		for i := range paths {
			t := minutes[int(now.Sub(start).Minutes())](i)
			paths[i].QueueDelay = t.queue
			for range t.packets {
				if paths[i].BytesSent += packetBytes; rng.Float64() < t.loss {
					paths[i].BytesLost += packetBytes
				}
			}
		}
		first, last = m.Measure(now, &histories[0], all).Loss, m.Measure(now, &histories[len(paths)-1], all).Loss
	}
	return first, last
}

func TestMeterFindsTheLossOfQuietConnections(t *testing.T) {
	for _, loss := range []float64{0, 0.01, 0.05, 0.2} {
		if got, _ := measure(func(int) traffic { return traffic{packets: 1, loss: loss} }); got < 0.6*loss || got > 1.4*loss {
			t.Errorf("a loss of %v is measured as %v", loss, got)
		}
	}
}

func TestMeterIgnoresTheLossOfFullQueues(t *testing.T) {
	for _, busy := range []traffic{{packets: 40, loss: 0.05}, {packets: 2, loss: 0.05, queue: 40 * time.Millisecond}} {
		if got, _ := measure(func(int) traffic { return busy }); got != 0 {
			t.Errorf("%+v: measured a loss of %v, want none", busy, got)
		}
	}
}

func TestMeterRemembersQueuesThatManyConnectionsHave(t *testing.T) {
	var m Meter
	var histories [16]History
	queueing := func(after time.Duration, slow int) time.Duration {
		return m.Measure(start.Add(after), &histories[0], func(yield func(*History, wire.Path) bool) {
			for i := range histories {
				var path wire.Path
				if i < slow {
					path.QueueDelay = 80 * time.Millisecond
				}
				yield(&histories[i], path)
			}
		}).Queueing
	}
	if few, many, soon, later := queueing(0, 2), queueing(time.Second, 3), queueing(2*time.Second, 0), queueing(time.Minute, 0); few != 0 ||
		many != 80*time.Millisecond || soon < 60*time.Millisecond || later > 10*time.Millisecond {
		t.Errorf("%v with few slow connections, %v with many, %v a second later, and %v after a minute", few, many, soon, later)
	}
}

func TestLossyNeighboursRaiseOnlyTheirOwnEstimates(t *testing.T) {
	for _, lossy := range []int{1, 4} {
		own, others := measure(func(i int) traffic {
			if i < lossy {
				return traffic{packets: 20, loss: 0.5}
			}
			return traffic{packets: 1}
		})
		if own < 0.4 || others >= minLoss || lossy == 1 && others != 0 {
			t.Errorf("%d neighbours lose half: measured %v for them, and %v for the others", lossy, own, others)
		}
	}
}

// Busy connections give no samples, so what is known of them only ages.
func TestOldSamplesLoseTheirEffectWhileConnectionsAreBusy(t *testing.T) {
	for name, c := range map[string]struct{ before, ofTwo traffic }{
		"the loss has ended":        {traffic{packets: 1, loss: 0.05}, traffic{packets: 25}},
		"two neighbours feign loss": {traffic{packets: 1}, traffic{packets: 1, loss: 0.5}},
	} {
		busy := func(i int) traffic {
			if i < 2 {
				return c.ofTwo
			}
			return traffic{packets: 25}
		}
		minutes := slices.Repeat([]func(int) traffic{busy}, 9)
		minutes[0] = func(int) traffic { return c.before }
		if _, got := measure(minutes...); got >= minLoss {
			t.Errorf("%s: measured %v for a connection that has lost nothing for eight minutes", name, got)
		}
	}
}

func TestLossLimitsOnlyAConnectionNearItsBound(t *testing.T) {
	for _, c := range []struct {
		packets, losesEvery int
		delay               time.Duration
		want                bool
	}{
		{20, 100, 50 * time.Millisecond, true},
		{40, 100, 50 * time.Millisecond, true},
		{2, 100, 50 * time.Millisecond, false},
		{20, 100, time.Millisecond, false},
		{20, 1e9, 50 * time.Millisecond, false},
	} {
		var m Meter
		var h History
		path := wire.Path{Delay: c.delay}
		for i := range 100 {
			path.BytesSent += c.packets * packetBytes
			path.BytesLost = path.BytesSent / c.losesEvery
			m.Measure(start.Add(time.Duration(i)*sampleEvery), &h, func(yield func(*History, wire.Path) bool) { yield(&h, path) })
		}

		if got := h.IsLimitedByLoss(c.delay); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}
