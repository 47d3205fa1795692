package libp2phost

import (
	"context"
	"syscall"

	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/transport"
	manet "github.com/multiformats/go-multiaddr/net"
)

// bbrUpgrader asks for the congestion control BBR on each TCP connection. Unlike Reno and Cubic, it keeps its rate on a
// link with random loss.
type bbrUpgrader struct{ transport.Upgrader }

// Upgrade implements transport.Upgrader, for outbound connections.
func (u bbrUpgrader) Upgrade(ctx context.Context, t transport.Transport, conn manet.Conn, direction network.Direction,
	remote peer.ID, scope network.ConnManagementScope,
) (transport.CapableConn, error) {
	preferBBR(conn)
	return u.Upgrader.Upgrade(ctx, t, conn, direction, remote, scope)
}

// GateMaListener implements transport.Upgrader, for inbound connections.
func (u bbrUpgrader) GateMaListener(l manet.Listener) transport.GatedMaListener {
	return u.Upgrader.GateMaListener(bbrListener{l})
}

type bbrListener struct{ manet.Listener }

// Accept implements manet.Listener.
func (l bbrListener) Accept() (manet.Conn, error) {
	conn, err := l.Listener.Accept()
	if err == nil {
		preferBBR(conn)
	}
	return conn, err
}

// preferBBR selects BBR if the system allows it. Otherwise the connection keeps the system's default.
func preferBBR(conn manet.Conn) {
	socket, ok := conn.(syscall.Conn)
	if !ok {
		return
	}
	if raw, err := socket.SyscallConn(); err == nil {
		_ = raw.Control(selectBBR) // it fails only for a closed connection
	}
}
