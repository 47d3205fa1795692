package node

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"grapevine/ordering"
)

var errDuringHandOver = errors.New("the log cannot be written")

// failingHandOver is a consensus that fails while it hands over.
type failingHandOver struct {
	ordering.Consensus
	begun, closed chan struct{}
	hasEnded      atomic.Bool
}

func (c *failingHandOver) Run(context.Context, ordering.Blocks) error {
	<-c.begun
	return errDuringHandOver
}

func (c *failingHandOver) HandOver(ctx context.Context) {
	close(c.begun)
	<-ctx.Done()
	select {
	case <-c.closed:
	case <-time.After(200 * time.Millisecond): // its last work
		c.hasEnded.Store(true)
	}
}

func (c *failingHandOver) Close() error {
	close(c.closed)
	return nil
}

func TestNodeClosesNothingDuringItsHandOver(t *testing.T) {
	c, cfg := &failingHandOver{begun: make(chan struct{}), closed: make(chan struct{})}, soloConfig(t)
	cfg.NewConsensus = func(ordering.ReplicaConfig) (ordering.Consensus, error) { return c, nil }
	n, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	stop()
	if err := n.Run(ctx); !errors.Is(err, errDuringHandOver) {
		t.Errorf("Run: %v, want %v", err, errDuringHandOver)
	}
	if !c.hasEnded.Load() {
		t.Error("the consensus was closed, and Run has returned, before the end of HandOver")
	}
}
