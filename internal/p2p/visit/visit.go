// Package visit tests the way to a peer, without becoming its neighbour.
//
//	visitor                        peer
//	── handshake, with its key ──▶         the peer applies its admission
//	◀── Hello ──                           its network, version, height and clock
//	── full packets ──▶  ◀── "na" ──       or an inquiry, and its findings
//
// The visitor sends no Hello. So a peer of any version neither uses the connection, nor takes it for a second node with
// the visitor's key. Visits use libp2p's transports directly, since the swarm would return an existing connection.
//
// This package is for contributors.
package visit

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/sec"
	"github.com/libp2p/go-libp2p/core/transport"
	"github.com/libp2p/go-libp2p/p2p/net/swarm"
	ma "github.com/multiformats/go-multiaddr"
	msmux "github.com/multiformats/go-multistream"
	"github.com/quic-go/quic-go"

	"grapevine/block"
	"grapevine/genesis"
	"grapevine/internal/p2p/address"
	"grapevine/internal/p2p/reach"
	"grapevine/p2p/wire"
)

const (
	// Timeout bounds the visits to a peer. It allows for one name server that is silent for 5 s.
	Timeout = 7 * time.Second
	// stagger is the delay from one address to the next, since a peer accepts only a few connections of one key.
	stagger = 100 * time.Millisecond
	// stallTime tells a peer that closes a surplus connection at once from one that has waited in vain for a Hello.
	stallTime = 2 * time.Second
	// maxIPs is the number of a name's IP addresses that are tried (a guess).
	maxIPs = 4
)

// Visitor visits peers. It is safe for concurrent use.
type Visitor struct {
	Swarm      *swarm.Swarm
	Network    block.ID
	CheckHello func(wire.Hello) error
	Lookup     func(ctx context.Context, family, name string) ([]netip.Addr, error)
	// Slots are semaphores. Each visit takes a place in all of them.
	Slots []chan struct{}
}

// Goal reports whether the outcome at an address still matters, after the attempts so far.
type Goal func(addr string, sofar []reach.Attempt) bool

// AnyWay is the goal of one address that works.
func AnyWay(_ string, sofar []reach.Attempt) bool {
	return !slices.ContainsFunc(sofar, reach.Attempt.IsReached)
}

// EachTransport is the goal of one address for each transport that leads to the owner of the key.
func EachTransport(addr string, sofar []reach.Attempt) bool {
	return !slices.ContainsFunc(sofar, func(a reach.Attempt) bool {
		hasArrived := a.IsReached() || a.Outcome == reach.Checking
		return hasArrived && address.Split(a.Addr).Transport == address.Split(addr).Transport
	})
}

// Try visits a peer at its addresses until the goal is met, or all have failed. It returns an attempt for each address.
func (v Visitor) Try(ctx context.Context, key block.PublicKey, addrs []string, matters Goal) []reach.Attempt {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	return race(ctx, addrs, matters, func(ctx context.Context, addr string) reach.Attempt {
		return v.tryHost(ctx, key, addr)
	})
}

// race begins an attempt for one address after the other, and ends them when no open one matters.
func race(ctx context.Context, addrs []string, matters Goal, try func(context.Context, string) reach.Attempt) []reach.Attempt {
	var running sync.WaitGroup
	defer running.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	attempts := make([]reach.Attempt, len(addrs))
	results := make([]reach.Attempt, len(addrs))
	ended := make(chan int, len(addrs))
	for i, addr := range addrs {
		attempts[i].Addr = addr
		running.Go(func() {
			select {
			case <-time.After(time.Duration(i) * stagger):
				results[i] = try(ctx, addr)
			case <-ctx.Done():
				results[i] = reach.Attempt{Addr: addr, Outcome: reach.Failed}
			}
			ended <- i
		})
	}

	isAwaited := func(a reach.Attempt) bool { return a.Outcome == reach.Untried && matters(a.Addr, attempts) }
	for slices.ContainsFunc(attempts, isAwaited) {
		i := <-ended
		attempts[i] = results[i]
	}
	return attempts
}

// tryHost visits an address whose host may be a name.
func (v Visitor) tryHost(ctx context.Context, key block.PublicKey, addr string) reach.Attempt {
	parts := address.Split(addr)
	if parts.IP().IsValid() {
		return v.tryIP(ctx, key, addr)
	}

	began := time.Now()
	ips, err := v.lookUp(ctx, parts)
	if err != nil {
		return reach.Attempt{Addr: addr, Outcome: reach.Unresolved, Detail: err.Error()}
	}
	lookup := time.Since(began)

	var resolved []string
	for _, ip := range ips[:min(len(ips), maxIPs)] {
		resolved = append(resolved, parts.At(ip).String())
	}
	attempts := race(ctx, resolved, EachTransport, func(ctx context.Context, addr string) reach.Attempt {
		return v.tryIP(ctx, key, addr)
	})
	best := reach.MostTelling(attempts)
	best.Addr, best.Lookup = addr, lookup
	return best
}

func (v Visitor) lookUp(ctx context.Context, parts address.Parts) ([]netip.Addr, error) {
	release, err := v.takeSlots(ctx)
	if err != nil {
		return nil, err
	}
	defer release()
	return v.Lookup(ctx, "ip"+parts.Version(), parts.Host)
}

// takeSlots waits for a place in each semaphore.
func (v Visitor) takeSlots(ctx context.Context) (release func(), err error) {
	taken := 0
	release = func() {
		for _, slots := range v.Slots[:taken] {
			<-slots
		}
	}
	for _, slots := range v.Slots {
		select {
		case slots <- struct{}{}:
			taken++
		case <-ctx.Done():
			release()
			return nil, ctx.Err()
		}
	}
	return release, nil
}

func (v Visitor) tryIP(ctx context.Context, key block.PublicKey, addr string) reach.Attempt {
	release, err := v.takeSlots(ctx)
	if err != nil {
		return reach.Attempt{Addr: addr, Outcome: reach.Failed}
	}
	defer release()

	// A peer accepts only a few connections of one key, and a check at either side may have them for a moment.
	attempt := v.visitOnce(ctx, key, addr)
	for pause := stagger; attempt.Outcome == reach.Full && pause < stallTime && ctx.Err() == nil; pause *= 4 {
		select {
		case <-time.After(pause):
			attempt = v.visitOnce(ctx, key, addr)
		case <-ctx.Done():
		}
	}
	return attempt
}

func (v Visitor) visitOnce(ctx context.Context, key block.PublicKey, addr string) reach.Attempt {
	conn, attempt := v.enter(ctx, key, addr)
	if conn == nil {
		return attempt
	}
	defer conn.Close()

	began := time.Now()
	err := AskInFullPackets(ctx, conn.OpenStream)
	switch {
	case err == nil:
	case ctx.Err() == nil && time.Since(began) < stallTime:
		attempt.Outcome = reach.Full
	default:
		attempt.Outcome = reach.Stalled
	}
	return attempt
}

// enter connects to an IP address, and reads the peer's Hello. The connection is nil unless the peer is reached.
func (v Visitor) enter(ctx context.Context, key block.PublicKey, addr string) (transport.CapableConn, reach.Attempt) {
	a := reach.Attempt{Addr: addr, Dialled: addr}
	began := time.Now()
	conn, err := v.dial(ctx, key, addr)
	if err != nil {
		a.Outcome, a.Detail = explainDial(err)
		return nil, a
	}

	stop := context.AfterFunc(ctx, func() { conn.Close() })
	defer stop()
	first, err := readFirstMessage(conn)
	hello, isHello := first.(wire.Hello)
	switch {
	case err != nil && ctx.Err() != nil:
		a.Outcome = reach.Stalled
	case err != nil:
		a.Outcome = explainClose(err)
	case !isHello:
		a.Outcome = reach.Checking
	default:
		// The peer has read its clock at some time between the dial and now.
		a.ClockAhead = max(time.Until(hello.Clock), min(hello.Clock.Sub(began), 0))
		a.Hello = &hello
		a.Outcome = reach.Reached
		if err := v.CheckHello(hello); err != nil {
			a.Outcome, a.Detail = reach.Incompatible, err.Error()
		}
	}

	if !a.IsReached() {
		conn.Close()
		return nil, a
	}
	return conn, a
}

func (v Visitor) dial(ctx context.Context, key block.PublicKey, addr string) (transport.CapableConn, error) {
	id, err := peer.Decode(genesis.PeerID(key))
	if err != nil {
		return nil, err
	}
	at, err := ma.NewMultiaddr(addr)
	if err != nil {
		return nil, err
	}
	way := v.Swarm.TransportForDialing(at)
	if way == nil {
		return nil, swarm.ErrNoTransport
	}
	return way.Dial(ctx, at, id)
}

// readFirstMessage accepts the control lane of any network, and reads one message. It leaves the stream open, since the
// peer would end the connection with it.
func readFirstMessage(conn transport.CapableConn) (wire.ControlMessage, error) {
	protocols := msmux.NewMultistreamMuxer[string]()
	protocols.AddHandlerWithFunc(controlSuffix, func(id string) bool { return strings.HasSuffix(id, controlSuffix) }, nil)
	for {
		s, err := conn.AcceptStream()
		if err != nil {
			return nil, err
		}
		if _, _, err := protocols.Negotiate(s); err != nil { // such as libp2p's identify
			s.Reset()
			continue
		}

		raw, err := wire.NewReader(s, wire.MaxControl).Next()
		if err != nil {
			return nil, err
		}
		return wire.DecodeControl(raw)
	}
}

// explainDial returns the outcome for the error of a dial. It compares texts where libp2p does not wrap errors.
func explainDial(err error) (_ reach.Outcome, detail string) {
	var mismatch sec.ErrPeerIDMismatch
	var errno syscall.Errno
	var timeout interface{ Timeout() bool }
	hasErrno := errors.As(err, &errno)
	hasTimedOut := errors.As(err, &timeout) && timeout.Timeout()
	isPortOpen := strings.Contains(err.Error(), "failed to negotiate")

	switch {
	case errors.As(err, &mismatch):
		return reach.WrongPeer, mismatch.Actual.String()
	case isAboutDates(err):
		return reach.BadClock, ""
	case isPortOpen && hasTimedOut:
		return reach.Mute, ""
	case isPortOpen:
		return reach.Foreign, ""
	case hasTimedOut:
		return reach.Silent, ""
	case errno == syscall.ECONNREFUSED:
		return reach.Refused, ""
	case hasErrno && slices.Contains(routeErrors, errno):
		return reach.NoRoute, errno.Error()
	}
	if closed, ok := errors.AsType[*quic.ApplicationError](err); ok && closed.Remote { // before Dial has returned
		return explainClose(&network.ConnError{ErrorCode: network.ConnErrorCode(closed.ErrorCode)}), ""
	}
	return reach.Failed, err.Error()
}

// routeErrors are the errors of missing, prohibited and discarding routes, and of a local firewall.
var routeErrors = []syscall.Errno{
	syscall.ENETUNREACH, syscall.EHOSTUNREACH, syscall.EADDRNOTAVAIL, syscall.EACCES, syscall.EINVAL, syscall.EPERM,
}

// explainClose returns the outcome for a connection that the peer has closed before its Hello.
func explainClose(err error) reach.Outcome {
	closed, hasCode := errors.AsType[*network.ConnError](err)
	switch {
	case isAboutDates(err):
		return reach.BadClock
	case hasCode && closed.ErrorCode == network.ConnResourceLimitExceeded:
		return reach.Full
	case errors.Is(err, wire.ErrMalformed):
		return reach.Incompatible
	}
	return reach.NotAdmitted
}

// isAboutDates reports whether a side has refused a certificate of libp2p, which begins an hour before its creation.
func isAboutDates(err error) bool {
	return strings.Contains(err.Error(), "not yet valid") || strings.Contains(err.Error(), "bad certificate")
}
