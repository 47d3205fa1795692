package cutting

import (
	"testing"
	"time"

	"grapevine/block"
)

func TestNoClockDelaysABlockBeyondTheLeastInterval(t *testing.T) {
	const interval = 5 * time.Second
	now := time.Unix(1e9, 0)
	for age, want := range map[time.Duration]time.Duration{time.Second: 4 * time.Second, time.Hour: 0, -time.Hour: interval} {
		var s Spacing
		tip := block.Tip{Height: 1, TimeNano: now.Add(-age).UnixNano()}
		s.Appended(now, tip, interval)
		s.Appended(now.Add(time.Second), tip, interval)

		if got := max(s.NextCut().Sub(now), 0); got != want {
			t.Errorf("after a block of age %v the next one waits for %v, want %v", age, got, want)
		}
		if !s.LeaderMayWait(now.Add(interval-1)) || s.LeaderMayWait(now.Add(interval)) {
			t.Errorf("after a block of age %v a follower does not allow for exactly the interval", age)
		}
	}
}
