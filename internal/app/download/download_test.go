package download

import (
	"slices"
	"testing"
	"time"
)

const (
	mbit = 125_000 // bytes a second
	tick = 50 * time.Millisecond
)

// simulate runs a download. Each source has a rate, and all share a downlink. It returns the time, and the chunks from each source.
func simulate(chunks int, size int64, downlink float64, rates []float64) (took time.Duration, stored []int) {
	var missing []Chunk
	for i := range chunks {
		missing = append(missing, Chunk{i, size})
	}
	s, received := New(missing, len(rates)), map[int]int64{}
	stored = make([]int, len(rates))

	for ; !s.IsOver() && took < 10*time.Hour; took += tick {
		now := time.Unix(0, 0).Add(took)
		demand := 0.0
		for source := range received {
			demand += rates[source]
		}
		for source := range received {
			received[source] += int64(rates[source] * min(1, downlink/demand) * tick.Seconds())
			s.Received(source, received[source])
			if received[source] >= size {
				delete(received, source)
				s.Ended(now, source, Stored)
				stored[source]++
			}
		}

		starts, cancels := s.Step(now)
		for _, start := range starts {
			received[start.Source] = 0
		}
		for _, source := range cancels {
			delete(received, source)
			s.Ended(now, source, Failed)
		}
	}
	return took, stored
}

func sources(count int, rate float64) []float64 { return slices.Repeat([]float64{rate}, count) }

func TestEarlierSourcesArePreferred(t *testing.T) {
	if _, stored := simulate(400, 4<<20, 50*mbit, sources(6, 50*mbit)); !slices.Equal(stored[maxParallel:], []int{1, 1}) {
		t.Errorf("the sources have sent %v chunks", stored)
	}
}

func TestDownloadTakesLittleMoreThanTheLinkNeeds(t *testing.T) {
	for name, c := range map[string]struct {
		chunks   int
		size     int64
		downlink float64
		rates    []float64
	}{
		"a slow link, one chunk":         {1, 16 << 20, mbit, sources(4, 50*mbit)},
		"a slow link, few sources":       {10, 16 << 20, mbit, sources(5, 50*mbit)},
		"a slow link, many sources":      {10, 16 << 20, mbit, sources(60, 50*mbit)},
		"a slow link, smaller chunks":    {40, 4 << 20, mbit, sources(60, 50*mbit)},
		"one source trickles":            {50, 4 << 20, 50 * mbit, []float64{2000, 50 * mbit}},
		"most sources trickle":           {250, 4 << 20, 50 * mbit, append(sources(20, 2000), 50*mbit)},
		"the preferred sources are slow": {250, 4 << 20, 50 * mbit, append(sources(4, 2*mbit), 50*mbit)},
		"they delay small chunks":        {1000, 256 << 10, 10 * mbit, append(sources(4, mbit/2), 50*mbit)},
	} {
		took, _ := simulate(c.chunks, c.size, c.downlink, c.rates)
		plain := float64(c.chunks) * float64(c.size) / c.downlink
		if took.Seconds() > 1.4*plain {
			t.Errorf("%s: %v, and the link needs %.0f s", name, took, plain)
		}
	}
}
