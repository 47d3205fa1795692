package visit

import (
	"context"
	"io"
	"net"

	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/protocol"
	"github.com/libp2p/go-libp2p/p2p/net/swarm"
	msmux "github.com/multiformats/go-multistream"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/genesis"
	"grapevine/internal/p2p/libp2phost"
	"grapevine/p2p/wire"
)

// Standalone is a visitor with sockets of its own.
type Standalone struct {
	Visitor
	host host.Host
}

// NewStandalone returns a visitor that does not listen. The caller must close it.
func NewStandalone(key sig.Key, id block.ID, checkHello func(wire.Hello) error) (*Standalone, error) {
	private, err := libp2phost.PrivateKey(key)
	if err != nil {
		return nil, err
	}
	securities, err := libp2phost.Securities(private, nil)
	if err != nil {
		return nil, err
	}
	h, err := libp2phost.New(libp2phost.Config{Key: private, TCP: securities})
	if err != nil {
		return nil, err
	}

	v := Visitor{
		Swarm: h.Network().(*swarm.Swarm), Network: id, CheckHello: checkHello, Lookup: net.DefaultResolver.LookupNetIP,
	}
	return &Standalone{v, h}, nil
}

// Close closes all sockets.
func (s *Standalone) Close() error { return s.host.Close() }

// Listen receives visits in place of a peer that does not run, until stop is called. Admitted peers get the Goodbye of
// a node that stops, which one that wants a neighbour takes without a warning.
func (s *Standalone) Listen(addrs []string, admits func(block.PublicKey) bool) (stop func(), err error) {
	control := protocol.ID(protocolID(s.Network, controlSuffix))
	s.host.SetStreamHandler(control, func(stream network.Stream) { io.CopyN(io.Discard, stream, wire.MaxControl) })
	s.Swarm.Notify(&network.NotifyBundle{ConnectedF: func(_ network.Network, conn network.Conn) {
		go func() {
			key, err := genesis.ParsePeerID(conn.RemotePeer().String())
			if err != nil || !admits(key) || sayGoodbye(conn, control) != nil {
				conn.Close()
			}
		}()
	}})

	stop = func() { s.Swarm.ListenClose(s.Swarm.ListenAddresses()...) }
	return stop, libp2phost.Listen(s.host, addrs...)
}

func sayGoodbye(conn network.Conn, control protocol.ID) error {
	s, err := conn.NewStream(context.Background())
	if err != nil {
		return err
	}
	if err := msmux.SelectProtoOrFail(control, s); err != nil {
		return err
	}
	return wire.NewWriter(s).Write(wire.EncodeControl(wire.Goodbye{Code: wire.Leaving, Text: "only peer check runs"}))
}
