package mempool

import (
	"testing"
	"time"
)

// The machine's clock is set back by a second between two requests of a sender.
func TestReplayKeepsTheOrderAcrossAClockStep(t *testing.T) {
	cfg, list := Config{Journal: t.TempDir()}, run(1, 2)
	p := mustOpen(t, cfg)
	mustSubmit(t, p, t0, list[0])
	mustSubmit(t, p, t0.Add(-time.Second), list[1])
	p.Close()
	if got := mustOpen(t, cfg).Local(); got[0].ID() != list[0].ID() {
		t.Error("after the restart the second transaction is sent first")
	}
}
