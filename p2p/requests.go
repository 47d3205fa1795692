package p2p

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/protocol"
	"github.com/prometheus/client_golang/prometheus"

	"grapevine/block"
	"grapevine/internal/p2p/penalty"
	"grapevine/internal/p2p/request"
)

var (
	errNoLiveMember = errors.New("it is not a live member")
	errNoAdmission  = errors.New("the network's rules do not admit it")
)

// requests implements request.Network.
type requests struct {
	host              *Host
	protocol          protocol.ID
	incoming          chan request.Stream
	bytesIn, bytesOut prometheus.Counter
}

func init() {
	request.NetworkOf = func(host any) request.Network { return newRequests(host.(*Host)) }
}

func newRequests(h *Host) *requests {
	r := &requests{
		host:     h,
		protocol: protocol.ID(prefix(h.cfg.Network.ID) + "state/1"),
		incoming: make(chan request.Stream),
		bytesIn:  h.metrics.bytes.WithLabelValues("state", "in"),
		bytesOut: h.metrics.bytes.WithLabelValues("state", "out"),
	}
	h.libp2p.SetStreamHandler(r.protocol, r.accept)
	return r
}

func (r *requests) Incoming() <-chan request.Stream { return r.incoming }

func (r *requests) accept(s network.Stream) {
	l := r.host.table.linkOf(s.Conn())
	if l == nil || !l.awaitUp() || !l.admitted.Load() {
		s.Reset()
		return
	}

	select {
	case r.incoming <- &requestStream{Stream: s, owner: r, link: l, release: func() {}}:
	case <-l.closing:
		s.Reset()
	}
}

func (r *requests) Neighbours() (keys []block.PublicKey) {
	for _, id := range r.host.Neighbours() {
		if l := r.host.table.neighbourLink(id); l != nil && l.admitted.Load() {
			keys = append(keys, l.key())
		}
	}
	return keys
}

func (r *requests) Penalize(member block.PublicKey, offence penalty.Offence, detail string) {
	r.host.Charge(PeerIDFromKey(member), Offence(offence), detail)
}

func (r *requests) Open(ctx context.Context, member block.PublicKey) (_ request.Stream, err error) {
	id := PeerIDFromKey(member)
	release, isHeld := r.hold(member)
	if !isHeld && r.host.table.neighbourLink(id) == nil {
		return nil, errNoLiveMember
	}
	defer func() {
		if err != nil {
			release()
		}
	}()

	l := r.host.table.awaitNeighbour(ctx, id)
	if l == nil {
		return nil, fmt.Errorf("there is no connection to it: %w", context.Cause(ctx))
	}
	if !l.admitted.Load() {
		return nil, errNoAdmission
	}

	s, err := l.openStream(ctx, r.protocol)
	if errors.Is(err, errNotSpoken) {
		return nil, request.ErrUnsupported
	}
	if err != nil {
		return nil, err
	}
	return &requestStream{Stream: s, owner: r, link: l, release: release}, nil
}

// hold makes the host connect to a member, and keep the connection until release is called.
func (r *requests) hold(member block.PublicKey) (release func(), isHeld bool) {
	h := r.host
	end := query(h, func(now time.Time) call { return h.members.Hold(now, member) })
	if end == nil {
		return func() {}, false
	}
	return sync.OnceFunc(func() { h.post(end) }), true
}

// requestStream implements request.Stream.
type requestStream struct {
	network.Stream
	owner   *requests
	link    *link
	release func()
}

func (s *requestStream) Member() block.PublicKey { return s.link.key() }

func (s *requestStream) Read(p []byte) (int, error) {
	n, err := s.Stream.Read(p)
	s.owner.bytesIn.Add(float64(n))
	return n, err
}

// Write fails once a block has removed the peer, whose connection lasts some seconds longer.
func (s *requestStream) Write(p []byte) (int, error) {
	if !s.link.admitted.Load() {
		return 0, errNoAdmission
	}
	n, err := s.Stream.Write(p)
	s.owner.bytesOut.Add(float64(n))
	return n, err
}

func (s *requestStream) Close() error {
	defer s.release()
	return s.Stream.Close()
}

func (s *requestStream) Reset() error {
	defer s.release()
	return s.Stream.Reset()
}
