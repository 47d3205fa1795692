package p2p

import (
	"testing"
)

func TestOutQueueIsBoundedInBytes(t *testing.T) {
	spent := 0
	total := &budget{limit: 100, onFull: func() { spent++ }}
	a, b := newOutQueue(60, total), newOutQueue(60, total)
	check := func(o *outQueue, n int, want bool) {
		t.Helper()
		if got := o.put(outMessage{bytes: make([]byte, n)}); got != want {
			t.Errorf("put of %d bytes: %v, want %v", n, got, want)
		}
	}
	check(a, 40, true)
	check(a, 21, false) // the queue's own limit
	check(a, 20, true)
	check(b, 41, false) // the limit of all queues together
	check(b, 40, true)
	msgs, closed := a.take()
	if len(msgs) != 2 || closed {
		t.Errorf("took %d messages, closed %v", len(msgs), closed)
	}
	check(a, 1, false) // messages that are being written still count
	a.release(40)
	check(a, 30, true)
	b.discard()
	check(b, 1, false)
	if got := total.used.Load(); got != 50 {
		t.Errorf("the budget has %d bytes in use, want 50", got)
	}
	a.discard()
	a.release(20)
	if got := total.used.Load(); got != 0 {
		t.Errorf("the budget has %d bytes in use at the end, want 0", got)
	}
	if spent != 1 {
		t.Errorf("onFull was called %d times", spent)
	}
}
