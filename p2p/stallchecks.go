package p2p

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/libp2p/go-libp2p/core/network"
	"github.com/quic-go/quic-go"

	"grapevine/internal/p2p/visit"
	"grapevine/p2p/wire"
)

// errStalled is the cause of a link's end that a stallDetector has decided.
var errStalled = errors.New("the connection makes no progress although the peer is reachable: it has restarted, or the path's MTU has fallen")

// watchForStalls drives a stallDetector until the link ends.
func (l *link) watchForStalls(ctx context.Context, c *quic.Conn) {
	tick := time.NewTicker(stallSampleEvery)
	defer tick.Stop()

	var detector stallDetector
	var answer, handshake stallCheck
	for l.awaitTick(tick) {
		found := stallFindings{isAnswered: answer.hasPassed(), hasHandshake: handshake.hasPassed()}
		switch detector.sample(c.ConnectionStats(), found) {
		case noStall:
			answer.stop()
			handshake.stop()
			continue
		case replace:
			l.fail(errStalled)
			return
		case requestAnswer:
			answer.start(ctx, &l.wg, l.askInFullPackets)
		case tryHandshake:
			handshake.start(ctx, &l.wg, l.shakeHands)
		case nudge:
		}

		if l.queues[wire.Control].size() == 0 {
			l.sendControl(l.keepalive(time.Now()))
		}
	}
}

// stallCheck is a check that runs in a goroutine of its own. The zero value does not run.
type stallCheck struct {
	cancel context.CancelFunc
	result chan error
}

// start starts the check unless it runs.
func (c *stallCheck) start(ctx context.Context, wg *sync.WaitGroup, check func(context.Context) error) {
	if c.cancel != nil {
		return
	}
	ctx, cancel := context.WithCancel(ctx)
	result := make(chan error, 1)
	*c = stallCheck{cancel, result}
	wg.Go(func() { result <- check(ctx) })
}

// hasPassed reports whether the check has succeeded since the last call.
func (c *stallCheck) hasPassed() bool {
	select {
	case err := <-c.result:
		c.stop()
		return err == nil
	default:
		return false
	}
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
