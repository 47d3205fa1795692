package clientsuite

import (
	"context"
	"strings"
	"testing"

	"grapevine/app"
	"grapevine/block"
	"grapevine/internal/test/testkit"
	"grapevine/node"
)

// pausedRegister is a countingRegister whose checks wait until it is resumed.
type pausedRegister struct {
	countingRegister
	resumed chan struct{}
}

func (r *pausedRegister) Check(ctx context.Context, txs []*block.Tx) ([]app.Result, error) {
	<-r.resumed
	return r.countingRegister.Check(ctx, txs)
}

// lateCheck lets the application accept a payload after the client has given up.
func (s *submitter) lateCheck() {
	paused := &pausedRegister{resumed: make(chan struct{})}
	paused.values = map[string][]byte{}
	s.connectToMember(node.Config{App: paused}, 1e-6)

	payload := s.payloads("late")[0]
	got := s.call(request{Call: "submit", Payload: payload})
	close(paused.resumed)

	key, _, _ := strings.Cut(payload, "=")
	testkit.Wait(s.T, "the payload is committed", func() bool { return len(s.world.plain.copies(key)) > 0 })
	s.check(payload, got, "Unknown")
}

func TestLargeLateCheckIsNoRefusal(t *testing.T) {
	w := newWorld(t)
	for language, d := range startDrivers(t) {
		t.Run(language, func(t *testing.T) { (&submitter{T: t, world: w, driver: d}).lateCheck() })
	}
}
