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
	ma "github.com/multiformats/go-multiaddr"

	"grapevine/durable"
	"grapevine/internal/files/homefile"
	"grapevine/p2p/membership"
	"grapevine/p2p/wire"
)

// A host stores the addresses of all orderers and of some neighbours, and the membership core dials those that are missing. So the host
// rejoins the network when no bootstrap peer or name server is reachable, or when all peers restart at the same time.

// NeighboursFile is the name of the file in Config.Dir that contains the addresses of the stored neighbours and orderers. Each line
// is a multiaddr as in Config.Bootstrap.
const NeighboursFile = homefile.Neighbours

const (
	// maxSavedNeighbours is the maximum number of stored neighbours besides the orderers (a guess). A single neighbour that still runs
	// suffices. With many stored neighbours, dials to unreachable ones would delay dials to other peers.
	maxSavedNeighbours = 8
	// maxSavedAddrs is the maximum number of stored addresses of a peer. Those of a record leave room for resolved and earlier ones.
	maxSavedAddrs = 2 * membership.MaxAddrs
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

// contactsOf converts stored peers for the membership core.
func contactsOf(list []peer.AddrInfo) (contacts []membership.Contact) {
	for _, info := range list {
		if key, err := keyOf(info.ID); err == nil {
			contacts = append(contacts, membership.Contact{Key: key, Addrs: addrTexts(info.Addrs)})
		}
	}
	return contacts
}

// saveSoon restarts the intervals between saves, since there may be a new address of an orderer, or a member that had departed has returned.
func (h *Host) saveSoon() {
	select {
	case h.saveDue <- struct{}{}:
	default:
	}
}

// awaitSave waits until a save is due, or ctx is done. It returns the next interval.
func (h *Host) awaitSave(ctx context.Context, interval time.Duration) time.Duration {
	due := time.After(interval)
	for {
		select {
		case <-ctx.Done():
			return interval
		case <-due:
			return min(2*interval, saveEvery)
		case <-h.saveDue:
			if interval > firstSaveAfter {
				interval = firstSaveAfter
				due = time.After(interval)
			}
		}
	}
}

// saveNeighbours regularly selects the peers to store. If they have changed, it tells the membership core, and writes the file.
func (h *Host) saveNeighbours(ctx context.Context) {
	selected := h.lastNeighbours
	savedText := "" // the content of the file
	for interval := firstSaveAfter; ; {
		interval = h.awaitSave(ctx, interval)

		selected = slices.Concat(h.orderersToSave(selected), h.neighboursToSave(selected))
		if ctx.Err() != nil { // a host that stops has no membership table, so the selection may be incomplete
			return
		}
		text := addrLines(selected)
		if text == savedText {
			continue
		}

		contacts := contactsOf(selected)
		h.post(call(func(now time.Time) { h.members.Remember(now, contacts) }))

		if err := h.writeNeighbours(text); err != nil {
			h.log.Warn("cannot save the neighbours", "err", err)
			continue
		}
		savedText = text
	}
}

func (h *Host) writeNeighbours(text string) error {
	if h.cfg.Dir == "" {
		return nil
	}
	return durable.Replace(filepath.Join(h.cfg.Dir, NeighboursFile), []byte(text), 0o600)
}

// orderersToSave returns the other orderers that have a known address, in any state. Their earlier addresses stay until a dial has proved
// a current one.
func (h *Host) orderersToSave(lastSelected []peer.AddrInfo) (out []peer.AddrInfo) {
	for _, key := range h.cfg.Network.rules().Orderers {
		p := PeerIDFromKey(key)
		id, err := peer.Decode(string(p))
		if err != nil || id == h.self {
			continue
		}

		l := h.table.neighbourLink(p)
		addrs := h.currentAddrsOf(p, l)

		isProven := l != nil && l.outbound()
		earlier := slices.IndexFunc(lastSelected, func(info peer.AddrInfo) bool { return info.ID == id })
		if !isProven && earlier >= 0 {
			addrs = append(addrs, addrTexts(lastSelected[earlier].Addrs)...)
		}

		if info := storable(id, addrs); len(info.Addrs) > 0 {
			out = append(out, info)
		}
	}
	return out
}

// neighboursToSave selects the neighbours with the longest connections, since these neighbours are the most likely to stay
// (Maymounkov and Mazières, Kademlia, 2002, §2.1). Neighbours that this host has dialled come first, since they are reachable.
// So an attacker cannot make other peers store its address by dialling them. If there are too few neighbours, peers from the
// last selection are added, unless they have departed. A peer that has not been heard of in this run has not departed: it may
// return and hold the last block, so a restored orderer has to find it in its backup. The result has no orderers.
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
		if h.cfg.Network.isOrderer(l.remote()) {
			continue
		}
		if info := storable(l.remote(), h.currentAddrsOf(l.peer, l)); len(info.Addrs) > 0 {
			out = append(out, info)
		}
	}
	for _, info := range lastSelected {
		if h.cfg.Network.isOrderer(info.ID) {
			continue
		}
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

// currentAddrsOf returns the addresses in a peer's member record, and those that its link shows, which need no DNS. The link may be nil.
func (h *Host) currentAddrsOf(p wire.PeerID, l *link) []string {
	published := h.Member(p).Addrs
	if l == nil {
		return published
	}
	remote := l.conn.RemoteMultiaddr()
	if l.outbound() {
		return append([]string{remote.String()}, published...)
	}

	// The source port of an inbound connection may be temporary, but the peer's names probably resolve to its IP address.
	sourceIP, _ := ma.SplitFirst(remote)
	var resolved []string
	for _, text := range published {
		if a, err := ma.NewMultiaddr(text); err == nil && nameOf(a) != (dnsName{}) {
			_, transport := ma.SplitFirst(a)
			resolved = append(resolved, sourceIP.Encapsulate(transport).String())
		}
	}
	return append(published, resolved...)
}

// storable returns the first maxSavedAddrs valid and distinct addresses of a peer.
func storable(id peer.ID, addrs []string) peer.AddrInfo {
	out := peer.AddrInfo{ID: id}
	for _, a := range addrs {
		info, err := peer.AddrInfoFromString(fmt.Sprintf("%s/p2p/%s", a, out.ID))
		if err != nil || info.ID != out.ID || len(info.Addrs) != 1 {
			continue // an invalid address in the member record
		}
		if addr := info.Addrs[0]; len(out.Addrs) < maxSavedAddrs && !slices.ContainsFunc(out.Addrs, addr.Equal) {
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
