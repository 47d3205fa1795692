package link

import (
	"testing"
	"time"
)

const ms = time.Millisecond

func TestQueueSendsAtItsRateAndDropsItsTail(t *testing.T) {
	var q Queue
	for i, packet := range []struct {
		at, crossed time.Duration // crossed is zero for a dropped packet
	}{
		{0, 10 * ms},
		{0, 20 * ms},
		{0, 30 * ms},
		{0, 0},
		{9 * ms, 0},
		{10 * ms, 40 * ms},   // dropped packets have used no bandwidth
		{500 * ms, 510 * ms}, // an idle link saves none
	} {
		crossed, fits := q.Add(packet.at, 1250, 1e6, 20*ms)
		if crossed != packet.crossed || fits != (packet.crossed > 0) {
			t.Errorf("packet %d: crossed at %v, %v: want %v", i, crossed, fits, packet.crossed)
		}
	}
}

func TestQueueWithoutARateHoldsNothingUp(t *testing.T) {
	var q Queue
	for range 3 {
		if crossed, fits := q.Add(ms, 1250, 0, 0); crossed != ms || !fits {
			t.Fatalf("crossed at %v, %v: want at once", crossed, fits)
		}
	}
}

func TestPathHasTheMeanLatencyAndTheReceiversLoss(t *testing.T) {
	near := Link{Latency: 10 * ms, Loss: 0.1}
	far := Link{Latency: 90 * ms, Loss: 0.2}
	if got, want := Between(near, far), (Path{Delay: 50 * ms, Loss: 0.2}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}

	far.Side = 1
	if !Between(near, far).IsCut || !Between(far, near).IsCut || Between(far, far).IsCut {
		t.Error("want a cut between the sides, and only there")
	}
}
