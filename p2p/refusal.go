package p2p

import (
	"errors"
	"fmt"

	"github.com/libp2p/go-libp2p/core/network"
)

// errNotAdmitted is the cause of a link's end after the peer has sent a Goodbye with the code NotAdmitted.
var errNotAdmitted = fmt.Errorf("%w: the network's rules do not admit this peer", errGoodbye)

// The probable reasons why a peer has closed a connection before its Hello.
const (
	gateReason        = "closed by the peer before its Hello: probably the network's rules do not admit our identity, or the peer refuses us for a while after misbehaviour"
	limitReason       = "closed by the peer: it has too many connections"
	certificateReason = "closed by the peer, which rejects our certificate: probably its clock is more than an hour behind ours; " +
		"if ours was ahead when this peer started, restart this peer"
)

// noHelloReason returns the probable reason why a peer has closed a connection before its Hello.
func noHelloReason(cause error) string {
	var connErr *network.ConnError
	switch {
	case isCertificateRefused(cause):
		return certificateReason
	case errors.As(cause, &connErr) && connErr.Remote && connErr.ErrorCode == network.ConnResourceLimitExceeded:
		return limitReason
	}
	return gateReason
}

// noteGateRefusal records the refusal for NotAdmitted. A connection that is lost before the Hello looks like a refusal, unless the
// peer has sent libp2p's code for one. So without the code the refusal counts only if this host's own rules do not admit the host.
func (h *Host) noteGateRefusal(l *link, cause error) {
	var connErr *network.ConnError
	isGated := errors.As(cause, &connErr) && connErr.Remote && connErr.ErrorCode == network.ConnGated
	if isGated || !h.cfg.Network.rules().Admits(h.cfg.Key.Public()) {
		why := fmt.Sprintf("peer %s: %s", l.peer, gateReason)
		h.table.refusal.Store(&why)
	}
}

// logNoHello logs that a bootstrap peer has closed the connection before its Hello.
func (h *Host) logNoHello(l *link, cause error) {
	if h.addrs.isBootstrap(l.remote()) && h.dials.shouldLog(l.remote()) {
		h.log.Warn("cannot connect", "peer", l.peer, "addr", l.conn.RemoteMultiaddr().String(), "err", noHelloReason(cause), "cause", l.endText(), "own", h.ID())
	}
}
