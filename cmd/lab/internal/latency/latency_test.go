package latency

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// delays is a network in which a write at node i takes i + 1 ms, or fails at the node with the number broken.
type delays struct{ broken int }

func (d delays) prepare(node int, _ []byte) func(context.Context) error {
	time.Sleep(time.Second)
	return func(context.Context) error {
		time.Sleep(time.Duration(node+1) * time.Millisecond)
		if node == d.broken {
			return errors.New("refused")
		}
		return nil
	}
}

func (delays) stop() error { return nil }

// The nodes are used in turn, and neither the warm-up, nor the preparation, nor the pause is timed.
func TestOnlyWritesAreTimed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const ms = time.Millisecond
		cfg := Config{Writes: 5, Patience: time.Minute, Pause: time.Second}
		if got, err := timeWrites(t.Context(), cfg, delays{-1}); err != nil || !slices.Equal(got, []time.Duration{ms, 2 * ms, 3 * ms, 4 * ms, ms}) {
			t.Errorf("the times are %v, %v", got, err)
		}
		if _, err := timeWrites(t.Context(), cfg, delays{2}); err == nil || !strings.Contains(err.Error(), "write 3, at node 2: refused") {
			t.Errorf("with a node that refuses: %v", err)
		}
	})
}

func TestRatiosAreOfOneRound(t *testing.T) {
	rounds := func(p50s ...time.Duration) (list []Round) {
		for _, p50 := range p50s {
			list = append(list, Round{p50 * time.Millisecond, 20 * time.Millisecond})
		}
		return list
	}
	var out strings.Builder
	err := Results{{"ours", rounds(4, 6, 9)}, {etcdName, rounds(4, 2, 6)}}.Write(&out)
	if want := "| ours | 6.0 (4.0 to 9.0) | 20.0 (20.0 to 20.0) | 1.5 (1.0 to 3.0) |"; err != nil || !strings.Contains(out.String(), want) {
		t.Errorf("the table is\n%s%v\nwant the row %s", &out, err, want)
	}
}
