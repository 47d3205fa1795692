package p2p

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"grapevine/durable"
	"grapevine/internal/files/homefile"
	"grapevine/p2p/membership"
	"grapevine/p2p/wire"
)

// A host stores the addresses of some neighbours. With these addresses the host can rejoin the network when no bootstrap
// peer is reachable, or when all peers restart at the same time.

// NeighboursFile is the name of the file in Config.Dir that contains the addresses of the stored neighbours. Each line is a
// multiaddr as in Config.Bootstrap.
const NeighboursFile = homefile.Neighbours

const (
	// maxSavedNeighbours is the maximum number of stored neighbours (a guess). A single neighbour that still runs
	// suffices. With many stored neighbours, dials to unreachable ones would delay dials to other peers.
	maxSavedNeighbours = 8
	// firstSaveAfter is the time from the start to the first save. The time is short, since the host may be stopped
	// soon. Each further interval is twice as long as the previous one, up to saveEvery.
	firstSaveAfter = time.Second
	saveEvery      = time.Minute
)

// SavedNeighbours returns the number of neighbours that are stored in a directory.
func SavedNeighbours(dir string, n Network) (int, error) {
	list, err := readNeighbours(dir, n, "")
	return len(list), err
}

// readNeighbours reads the stored neighbours from a directory. If some lines are invalid, it returns the valid ones and an
// error.
func readNeighbours(dir string, n Network, self peer.ID) ([]peer.AddrInfo, error) {
	if dir == "" {
		return nil, nil // nothing is stored
	}
	path := filepath.Join(dir, NeighboursFile)
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("reading the last run's neighbours: %w", err)
	}
	var valid []string
	var firstErr error // about the first invalid line
	for line := range strings.Lines(string(text)) {
		line = strings.TrimSpace(line)
		if _, err := (Config{Network: n, Bootstrap: []string{line}}).parseBootstrap(self); err == nil {
			valid = append(valid, line)
		} else if firstErr == nil {
			firstErr = fmt.Errorf("the last run's neighbours in %s: %w; remove the file: it is written again", path, err)
		}
	}
	list, err := Config{Network: n, Bootstrap: valid}.parseBootstrap(self)
	return list, errors.Join(firstErr, err)
}

// HasPeersToDial reports whether the host can find other peers when it starts: by MDNS, or because there are bootstrap peers
// or stored neighbours to dial.
func (h *Host) HasPeersToDial() bool {
	return h.cfg.MDNS || len(h.addrs.bootstrap)+len(h.lastNeighbours) > 0
}

// BootstrapPeers returns the other peers that Config.Bootstrap names, even if the rules do not admit them. It sets only Peer, Neighbour, and
// the Height that a neighbour had when it connected.
func (h *Host) BootstrapPeers() (list []Member) {
	for _, info := range h.addrs.bootstrap {
		m := Member{Peer: wire.PeerID(info.ID.String())}
		if l := h.table.neighbourLink(m.Peer); l != nil {
			m.Neighbour, m.Height = true, l.peerHello().Tip
		}
		list = append(list, m)
	}
	return list
}

// NeverConnected returns an error if the host has bootstrap peers, but has never had a neighbour, not even in an earlier run
// with the same directory. A host whose ledger has blocks has had a neighbour.
func (h *Host) NeverConnected() error {
	h.table.mu.RLock()
	hadNeighbour := h.table.hadNeighbour || len(h.lastNeighbours) > 0
	h.table.mu.RUnlock()
	if tip, _ := h.cfg.Status(); hadNeighbour || tip > 0 || len(h.addrs.bootstrap) == 0 {
		return nil
	}
	return fmt.Errorf("this peer has never found another: none of the %d that bootstrap names has answered, and the log has the reasons; name one that runs and can be reached from here, or put back the file %s of this home",
		len(h.addrs.bootstrap), NeighboursFile)
}

// Expected returns the other peers that are expected to be members. In a permissioned network these are the peers that the
// network's rules name. In a permissionless network they are the stored neighbours of the last run, unless a block has
// excluded them.
func (h *Host) Expected() (list []wire.PeerID) {
	if h.cfg.Network.rules().Permissioned {
		return slices.DeleteFunc(h.cfg.Network.named(), func(p wire.PeerID) bool { return p == h.ID() })
	}
	for _, info := range h.lastNeighbours {
		if h.cfg.Network.admits(info.ID) {
			list = append(list, wire.PeerID(info.ID.String()))
		}
	}
	return list
}

// dialLastNeighbours suggests the stored neighbours of the last run to the membership core, which dials them.
func (h *Host) dialLastNeighbours(now time.Time) {
	for _, info := range h.lastNeighbours {
		if key, err := keyOf(info.ID); err == nil {
			h.members.Suggest(now, membership.Contact{Key: key, Addrs: addrTexts(info.Addrs)})
		}
	}
}

// withSavedAddrs adds the stored addresses of a bootstrap peer whose dial has failed, for example because no name server
// answers. The membership core ignores suggestions for such a peer.
func (h *Host) withSavedAddrs(info peer.AddrInfo) peer.AddrInfo {
	saved := slices.IndexFunc(h.lastNeighbours, func(other peer.AddrInfo) bool { return other.ID == info.ID })
	if saved < 0 || !h.addrs.isBootstrap(info.ID) || !h.dials.hasFailed(info.ID) {
		return info
	}
	return peer.AddrInfo{ID: info.ID, Addrs: slices.Concat(info.Addrs, h.lastNeighbours[saved].Addrs)}
}

// saveNeighbours regularly selects the neighbours to store, and writes the file if they have changed.
func (h *Host) saveNeighbours(ctx context.Context) {
	selected := h.lastNeighbours
	savedText := "" // the content of the file
	for wait := firstSaveAfter; ; wait = min(2*wait, saveEvery) {
		select {
		case <-ctx.Done():
			return
		case <-time.After(wait):
		}
		selected = h.neighboursToSave(selected)
		text := addrLines(selected)
		if text == savedText {
			continue
		}
		if err := durable.Replace(filepath.Join(h.cfg.Dir, NeighboursFile), []byte(text), 0o600); err != nil {
			h.log.Warn("cannot save the neighbours", "err", err)
			continue
		}
		savedText = text
	}
}

// neighboursToSave selects the neighbours with the longest connections, since these neighbours are the most likely to stay
// (Maymounkov and Mazières, Kademlia, 2002, §2.1). Neighbours that this host has dialled come first, since they are reachable.
// So an attacker cannot make other peers store its address by dialling them. If there are too few neighbours, peers from the
// last selection are added.
func (h *Host) neighboursToSave(lastSelected []peer.AddrInfo) []peer.AddrInfo {
	links := slices.DeleteFunc(h.table.neighbourLinks(), func(l *link) bool { // a stranger is not stored, but a member of later rules stays
		return !l.admitted.Load() && !slices.ContainsFunc(lastSelected, func(i peer.AddrInfo) bool { return i.ID == l.remote() })
	})
	slices.SortFunc(links, func(a, b *link) int {
		switch {
		case a.outbound() == b.outbound():
			return a.upSince.Compare(b.upSince)
		case a.outbound():
			return -1
		}
		return 1
	})
	var out []peer.AddrInfo
	for _, l := range links {
		if len(out) == maxSavedNeighbours {
			break
		}
		if info := h.addrsOf(l); len(info.Addrs) > 0 {
			out = append(out, info)
		}
	}
	for _, info := range lastSelected {
		state := h.Member(wire.PeerID(info.ID.String())).State
		isDeparted := state == membership.Dead.String() || state == membership.Left.String()
		hasCurrentView := len(links) > 0 // without neighbours, the states are outdated
		isSelected := slices.ContainsFunc(out, func(i peer.AddrInfo) bool { return i.ID == info.ID })
		if len(out) < maxSavedNeighbours && !(hasCurrentView && isDeparted) && !isSelected {
			out = append(out, info)
		}
	}
	return out
}

// addrsOf returns a neighbour's valid addresses: the address at which this host has dialled it, and those in its member
// record.
func (h *Host) addrsOf(l *link) peer.AddrInfo {
	out := peer.AddrInfo{ID: l.remote()}
	addrs := h.Member(l.peer).Addrs
	if l.outbound() {
		addrs = append([]string{l.conn.RemoteMultiaddr().String()}, addrs...)
	}
	for _, a := range addrs {
		info, err := peer.AddrInfoFromString(fmt.Sprintf("%s/p2p/%s", a, out.ID))
		if err != nil || info.ID != out.ID || len(info.Addrs) != 1 {
			continue // an invalid address in the member record
		}
		if addr := info.Addrs[0]; !slices.ContainsFunc(out.Addrs, addr.Equal) {
			out.Addrs = append(out.Addrs, addr)
		}
	}
	return out
}

// addrLines returns the content of NeighboursFile. The lines are sorted, so that the content does not depend on the order of
// the peers.
func addrLines(list []peer.AddrInfo) string {
	var lines []string
	for _, info := range list {
		for _, addr := range info.Addrs {
			lines = append(lines, fmt.Sprintf("%s/p2p/%s\n", addr, info.ID))
		}
	}
	slices.Sort(lines)
	return strings.Join(lines, "")
}
