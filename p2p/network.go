package p2p

import (
	"errors"
	"fmt"

	"github.com/libp2p/go-libp2p/core/peer"
	rcmgr "github.com/libp2p/go-libp2p/p2p/host/resource-manager"
	ma "github.com/multiformats/go-multiaddr"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/p2p/wire"
)

// Network describes the network that a host joins.
type Network struct {
	ID   block.ID // ID of the genesis, which identifies the network
	Name string   // the chain ID, for display
	// State returns the current state of the chain: the admitted peers, the orderers, and the limits, which determine
	// the maximum size of messages. Each block may change the state: see RulesChanged.
	State func() *chain.State
	// FormOf compares the genesis of another network with the genesis of this network. same reports whether the two have
	// the same content, and form describes the formatting of the other genesis file. A nil FormOf always returns false.
	FormOf func(network block.ID) (form string, same bool)
}

func (n Network) rules() *chain.Rules { return n.State().Rules() }

// limits returns upper bounds of the limits that apply to later blocks, since neighbours may be ahead of this host.
func (n Network) limits() block.Limits { return n.State().MaxLimits() }

func (n Network) admits(p peer.ID) bool {
	r := n.rules()
	if !r.Permissioned && len(r.Excluded) == 0 {
		return true
	}
	key, err := keyOf(p)
	return err == nil && r.Admits(key)
}

// removed reports whether a block has removed a peer from the network.
func (n Network) removed(p peer.ID) bool {
	key, err := keyOf(p)
	return err == nil && n.State().Removed(key)
}

// named returns the IDs of the peers that the network's rules name.
func (n Network) named() []wire.PeerID {
	keys := n.rules().Keys()
	ids := make([]wire.PeerID, len(keys))
	for i, k := range keys {
		ids[i] = PeerIDFromKey(k)
	}
	return ids
}

// names reports whether the network's rules name a peer.
func (n Network) names(p peer.ID) bool {
	key, err := keyOf(p)
	return err == nil && n.rules().Names(key)
}

func (n Network) isOrderer(p peer.ID) bool {
	key, err := keyOf(p)
	return err == nil && n.rules().IsOrderer(key)
}

// isFellow reports whether this host and a peer are both orderers. Orderers vote over direct connections.
func (c *Config) isFellow(p peer.ID) bool {
	return c.Network.rules().IsOrderer(c.Key.Public()) && c.Network.isOrderer(p)
}

func (n Network) validate() error {
	if n.ID == (block.ID{}) || n.State == nil {
		return errors.New("p2p: Config.Network is required, with ID and State")
	}
	return nil
}

// RulesChanged reports that a block has changed the admitted peers, the orderers or the limits. The host then removes the
// members that are no longer admitted, and disconnects them a few seconds later.
func (h *Host) RulesChanged() { h.post(rulesChanged{}) }

// reserve reserves connections for the peers that the network's rules name.
func (h *Host) reserve() error {
	return h.reserved.update(h.cfg.Network.named(), rcmgr.GetAllowlist(h.libp2p.Network().ResourceManager()))
}

// reservation has the peers that the network's rules name. The resource manager's allow list contains them at any
// address.
type reservation map[wire.PeerID]bool

// update updates the reservation and the allow list, after the named peers have changed.
func (r reservation) update(named []wire.PeerID, list *rcmgr.Allowlist) error {
	isNamed := make(map[wire.PeerID]bool, len(named))
	for _, p := range named {
		isNamed[p] = true
		if r[p] {
			continue
		}
		r[p] = true
		if err := eachAddress(p, list.Add); err != nil {
			return err
		}
	}
	for p := range r {
		if !isNamed[p] {
			delete(r, p)
			if err := eachAddress(p, list.Remove); err != nil {
				return err
			}
		}
	}
	return nil
}

// eachAddress calls do with two multiaddrs, which match a peer at any IPv4 address and at any IPv6 address.
func eachAddress(p wire.PeerID, do func(ma.Multiaddr) error) error {
	for _, anyIP := range []string{"/ip4/0.0.0.0/ipcidr/0", "/ip6/::/ipcidr/0"} {
		m, err := ma.NewMultiaddr(anyIP + "/p2p/" + string(p))
		if err == nil {
			err = do(m)
		}
		if err != nil {
			return fmt.Errorf("reserving connections for peer %s: %w", p, err)
		}
	}
	return nil
}
