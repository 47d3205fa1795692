package ordering

import (
	"context"
	"errors"
	"testing"
	"time"
)

// stepDown returns the leader after a peer has stepped down.
func (p *clusterPeer) stepDown() (*clusterPeer, error) {
	ctx, cancel := context.WithTimeout(p.c.t.Context(), 5*time.Second)
	defer cancel()
	key, err := p.replica.StepDown(ctx)
	if err != nil {
		return nil, err
	}
	return p.c.peerOf(key), nil
}

func TestBFTLeadersOfAnIdleChainStepDownInTurn(t *testing.T) {
	runBFT(t, func(t *testing.T, c *cluster) {
		leader := c.leader()
		for turn := range 5 { // the first one leads again
			for range 2 { // a repeated request changes nothing
				got, err := leader.stepDown()
				if got != leader.after(1) {
					t.Fatalf("in turn %d the next orderer does not lead: %v", turn, err)
				}
			}
			leader = leader.after(1)
		}
	})
}

func TestBFTStepDownSkipsASuccessorThatIsDown(t *testing.T) {
	runBFT(t, func(t *testing.T, c *cluster) {
		leader := c.leader()
		leader.after(1).stop()
		got, err := leader.stepDown()
		if got != leader.after(2) {
			t.Errorf("the next running orderer does not lead: %v", err)
		}
	})
}

func TestBFTStepDownFailsWithoutAQuorum(t *testing.T) {
	runBFT(t, func(t *testing.T, c *cluster) {
		leader := c.leader()
		leader.after(2).stop()
		leader.after(3).stop()
		_, err := leader.stepDown()
		if !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("the error is %v, want a time-out", err)
		}
	})
}
