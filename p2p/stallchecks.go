package p2p

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/libp2p/go-libp2p/core/network"
	"github.com/quic-go/quic-go"

	"grapevine/internal/p2p/upkeep"
	"grapevine/internal/p2p/visit"
	"grapevine/p2p/wire"
)

// errStalled is the cause of a link's end that a stallDetector has decided.
var errStalled = errors.New("the connection makes no progress although the peer is reachable: the path was down, its MTU has fallen, or the peer has restarted")

// watchForStalls drives a stallDetector until the link ends.
func (l *link) watchForStalls(ctx context.Context, c *quic.Conn) {
	tick := time.NewTicker(upkeep.StallSampleEvery)
	defer tick.Stop()

	proveReachable := func(ctx context.Context) error { return l.proveReachable(ctx, c) }

	var detector stallDetector
	var answer, handshake stallCheck
	for l.awaitSample(tick, &handshake) {
		found := stallFindings{isAnswered: answer.hasPassed(), hasHandshake: handshake.hasPassed()}
		step := detector.sample(c.ConnectionStats(), found)
		if step == replace {
			l.fail(errStalled)
			return
		}

		answer.runIf(ctx, step >= requestAnswer, &l.wg, l.askInFullPackets)
		handshake.runIf(ctx, step >= tryHandshake, &l.wg, proveReachable)
		if step >= nudge {
			l.nudge()
		}
	}
}

// awaitSample waits for the next tick, or for the handshake's success. It returns false if the link ends earlier.
func (l *link) awaitSample(tick *time.Ticker, handshake *stallCheck) bool {
	select {
	case err := <-handshake.result:
		handshake.end(err)
		return err == nil || l.awaitTick(tick)
	case <-tick.C:
		return true
	case <-l.closing:
		return false
	}
}

// nudge sends a keepalive, unless the control lane is busy.
func (l *link) nudge() {
	if l.queues[wire.Control].size() == 0 {
		l.sendControl(l.keepalive(time.Now()))
	}
}

// stallCheck is a check that runs in a goroutine of its own. The zero value does not run.
type stallCheck struct {
	cancel context.CancelFunc
	result chan error
	passed bool
}

// runIf starts the check if it is needed and does not run, and stops it if it is not needed.
func (c *stallCheck) runIf(ctx context.Context, isNeeded bool, wg *sync.WaitGroup, check func(context.Context) error) {
	if !isNeeded {
		c.stop()
		return
	}
	if c.cancel != nil {
		return
	}
	ctx, cancel := context.WithCancel(ctx)
	result := make(chan error, 1)
	*c = stallCheck{cancel: cancel, result: result}
	wg.Go(func() { result <- check(ctx) })
}

// hasPassed reports whether the check has succeeded.
func (c *stallCheck) hasPassed() bool {
	select {
	case err := <-c.result:
		c.end(err)
	default:
	}
	return c.passed
}

// end notes the check's result.
func (c *stallCheck) end(err error) {
	c.stop()
	c.passed = err == nil
}

// stop ends the check, and discards its result.
func (c *stallCheck) stop() {
	if c.cancel != nil {
		c.cancel()
	}
	*c = stallCheck{}
}

// askInFullPackets returns nil if the peer answers a request in full packets.
func (l *link) askInFullPackets(ctx context.Context) error {
	return visit.AskInFullPackets(ctx, l.openRaw)
}

// openRaw opens a stream without negotiating a protocol.
func (l *link) openRaw(ctx context.Context) (network.MuxedStream, error) {
	return l.conn.NewStream(ctx)
}

// proveReachable returns nil if a new handshake succeeds. The path may have returned only just now, so it first lets the
// link's own connection try once more.
func (l *link) proveReachable(ctx context.Context, own *quic.Conn) error {
	if err := l.shakeHands(ctx); err != nil {
		return err
	}

	l.nudge()
	select {
	case <-time.After(upkeep.LastChance(own.ConnectionStats().SmoothedRTT)):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// shakeHands opens another connection to the link's remote address, and closes it at once. It uses the transport,
// since the swarm would return the existing connection.
func (l *link) shakeHands(ctx context.Context) error {
	address := l.conn.RemoteMultiaddr()
	transport := l.host.dialer.swarm.TransportForDialing(address)
	if transport == nil {
		return errors.New("the host is closed")
	}

	c, err := transport.Dial(ctx, address, l.remote())
	if err != nil {
		return err
	}
	return c.Close()
}
