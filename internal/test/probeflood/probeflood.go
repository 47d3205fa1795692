// Package probeflood is a member that floods a peer with probes, each of which costs the peer a signature. It is for the tests of
// peers whose key is in an agent.
package probeflood

import (
	"context"
	"io"
	"sync/atomic"
	"time"

	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/protocol"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/internal/p2p/libp2phost"
	"grapevine/internal/test/testkit"
	"grapevine/p2p"
	"grapevine/p2p/wire"
)

// probesPerConnection is the most that a peer answers.
const probesPerConnection = 64

// Send joins an open network with a new identity, and asks a peer for as many signatures as a connection allows. It returns
// when it has them, the peer has hung up, or ctx is done.
func Send(ctx context.Context, genesis block.ID, address string, replies *atomic.Int64) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	host := testkit.Must(libp2phost.New(libp2phost.Config{Key: testkit.Must(libp2phost.PrivateKey(sig.Generate()))}))
	defer host.Close()

	protocolOf := func(lane wire.Lane) protocol.ID { return protocol.ID(p2p.ProtocolID(genesis, lane)) }
	host.SetStreamHandler(protocolOf(wire.Control), func(s network.Stream) {
		countProbeReplies(s, replies)
		cancel()
	})
	for lane := wire.Control + 1; lane < wire.NumLanes; lane++ {
		host.SetStreamHandler(protocolOf(lane), func(s network.Stream) { io.Copy(io.Discard, s) })
	}
	host.Network().Notify(&network.NotifyBundle{DisconnectedF: func(network.Network, network.Conn) { cancel() }})

	target := testkit.Must(peer.AddrInfoFromString(address))
	host.Peerstore().AddAddrs(target.ID, target.Addrs, time.Hour)
	stream, err := host.NewStream(ctx, target.ID, protocolOf(wire.Control))
	if err != nil {
		return
	}

	hello := wire.Hello{
		Genesis: genesis, Base: 1,
		VersionLow: 1, VersionHigh: 1 << 10,
		Instance: 1, Started: time.Now(), Clock: time.Now(),
	}
	writer := wire.NewWriter(stream)
	writer.Write(wire.EncodeControl(hello))
	for range probesPerConnection {
		writer.Write(wire.EncodeControl(wire.Probe{}))
	}
	<-ctx.Done()
}

// countProbeReplies reads a peer's control lane until it has answered all probes, or has hung up.
func countProbeReplies(s network.Stream, replies *atomic.Int64) {
	reader := wire.NewReader(s, wire.MaxControl)
	for missing := probesPerConnection; missing > 0; {
		raw, err := reader.Next()
		if err != nil {
			return
		}
		m, _ := wire.DecodeControl(raw)
		if _, isReply := m.(wire.ProbeReply); isReply {
			replies.Add(1)
			missing--
		}
	}
}
