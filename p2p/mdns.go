package p2p

import (
	"context"
	"encoding/hex"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/p2p/discovery/mdns"

	"grapevine/p2p/membership"
)

// Peers on the same local network can find each other by multicast DNS, without configured addresses. Since responses are
// not authenticated, the host only dials the addresses in them.

// mdnsService returns the network's mDNS service name. The name contains only a part of the genesis ID, since DNS-SD allows
// only 15 characters.
func (h *Host) mdnsService() string {
	genesis := h.cfg.Network.ID
	return "_gv-" + hex.EncodeToString(genesis[:5]) + "._udp"
}

// discover advertises this host on the local network and searches for other peers, until ctx is done.
func (h *Host) discover(ctx context.Context) {
	s := mdns.NewMdnsService(h.libp2p, h.mdnsService(), finder{h})
	if err := s.Start(); err != nil {
		h.log.Warn("mdns does not start", "err", err, "remedy", "use a network interface with multicast, or set bootstrap addresses")
		return
	}
	<-ctx.Done()
	s.Close()
}

// finder implements mdns.Notifee.
type finder struct{ *Host }

// HandlePeerFound implements mdns.Notifee. It passes the peer to the loop.
func (f finder) HandlePeerFound(info peer.AddrInfo) {
	key, err := keyOf(info.ID)
	if err == nil && info.ID != f.libp2p.ID() && f.admission.mayDial(key) {
		f.log.Debug("mdns found a peer", "peer", info.ID.String())
		found := membership.Contact{Key: key, Addrs: addrTexts(info.Addrs)}
		f.post(call(func(now time.Time) { f.members.Suggest(now, found) }))
	}
}
