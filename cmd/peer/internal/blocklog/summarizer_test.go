package blocklog

import (
	"testing"
	"time"

	"grapevine/dissemination/arrival"
)

func TestASummaryCountsANewcomersWayButNotItsLatency(t *testing.T) {
	var s Summarizer
	now := time.Now()
	for height := range uint64(maxShown + 1) {
		s.Add(now, Arrival{Height: height, Via: arrival.Push, Latency: time.Millisecond})
	}
	s.Add(now, Arrival{Height: 99, Via: arrival.CatchUp, Latency: time.Minute, Newcomer: true})

	if sum, _ := s.Flush(); sum.Max != time.Millisecond || sum.Ways[arrival.CatchUp].Arrivals != 1 {
		t.Errorf("got %+v: want a maximum of 1 ms, and one catch-up", sum)
	}
}
