package fec

import (
	"testing"
	"time"

	"grapevine/p2p/wire"
)

// A large message makes the sender repeat the unacknowledged ones on the stream. None of them is late, so none should be charged as late.
func TestOneLargeMessageLeavesParityOn(t *testing.T) {
	const every, inFlight = 20 * time.Millisecond, 10
	c := Conditions{Loss: 0.01, Path: wire.Path{Delay: inFlight * every / 2, CongestionWindow: 64 << 10}}
	for _, hasLarge := range []bool{false, true} {
		var s Sender[int]
		var without time.Duration
		for i := range 1500 {
			now, size := time.Unix(1000, 0).Add(time.Duration(i)*every), 1000
			if hasLarge && i == 100 {
				size = MaxMessage + 1
			}
			s.Acked(uint64(max(i-inFlight, 0)))
			if len(s.Tick(now)) > 0 {
				t.Fatal("a message is late")
			}
			if out := s.Send(now, i, size, true, c); out[len(out)-1].Shape.Data == 0 {
				without += every
			}
		}
		if without > time.Second {
			t.Errorf("with one large message: %v: the lane has no parity for %v", hasLarge, without)
		}
	}
}
