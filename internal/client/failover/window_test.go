package failover

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/internal/test/testkit"
)

func TestWindowShrinksByRefusalsAndGrowsByCommits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &Peers{patience: time.Minute}
		wantOpen := func(want int) {
			t.Helper()
			synctest.Wait()
			if p.window.openCalls() != want {
				t.Fatalf("%d calls are open, want %d", p.window.openCalls(), want)
			}
		}

		slots := make([]*Slot, maxWindow/minWindow)
		for i := range slots {
			slots[i] = testkit.Must(p.Enter(t.Context(), minWindow))
		}
		go p.Enter(t.Context(), 1)
		wantOpen(len(slots))

		for _, s := range slots[1:] {
			go s.backOff(t.Context(), time.Now())
		}
		wantOpen(1)

		slots[0].Progress()
		slots[0].Leave()
		wantOpen(2)
	})
}

func TestWaitForRoomEnds(t *testing.T) {
	giveUp := func(s *Slot) { s.peers.window.dismissOverdue(); s.Leave() }
	for name, c := range map[string]struct {
		after time.Duration
		end   func(*Slot)
		want  error
	}{
		"a late success":      {time.Hour, func(s *Slot) { s.Progress(); s.Leave() }, nil},
		"a late cancellation": {time.Hour, (*Slot).Leave, nil},
		"an early failure":    {time.Second, giveUp, nil},
		"an outage":           {time.Minute, giveUp, errStalled},
		"its time limit":      {0, func(*Slot) {}, context.DeadlineExceeded},
	} {
		synctest.Test(t, func(t *testing.T) {
			p := &Peers{patience: time.Minute}
			first := testkit.Must(p.Enter(t.Context(), maxWindow))
			time.AfterFunc(c.after, func() { c.end(first) })

			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Hour)
			defer cancel()
			_, err := p.Enter(ctx, 1)
			if !errors.Is(err, c.want) || p.window.fresh.Len() > 0 {
				t.Errorf("%s: got %v, want %v; %d calls still wait", name, err, c.want, p.window.fresh.Len())
			}
		})
	}
}
