package diskwatch

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// A disk that stops answering is noticed within 10 s even if the node writes nothing. Slow writes, and writes elsewhere, are no failure.
func TestProbeFindsAnIdleDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		answer := make(chan struct{})
		w := Start("home", func() {
			defer Begin("home/journal")()
			<-answer
		}, slog.New(slog.DiscardHandler))
		defer w.Close()
		defer Begin("home2/journal")()
		for range 10 {
			time.Sleep(4 * time.Second) // virtual
			if answer <- struct{}{}; w.Err() != nil {
				t.Fatalf("a slow disk: %v", w.Err())
			}
		}
		time.Sleep(10 * time.Second)
		if err := w.Err(); err == nil || !strings.Contains(err.Error(), "home/journal") {
			t.Errorf("after 10 s without an answer: %v", err)
		}
		close(answer)
		if time.Sleep(2 * time.Second); w.Err() != nil {
			t.Errorf("after the answer: %v", w.Err())
		}
	})
}
