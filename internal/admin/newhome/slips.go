package newhome

import (
	"fmt"
	"slices"
	"strings"

	"grapevine/genesis"
)

// Slips describes what is valid but probably unintended in the genesis of a new network. Founder is the ID of the peer
// that has defined it, and bootstrap has that peer's bootstrap addresses.
func Slips(g *genesis.Genesis, founder string, bootstrap []string) []string {
	return slices.Concat(
		mixedRoles(g, founder, "an orderer", g.Ordering.PeerIDs()),
		mixedRoles(g, founder, "an admitted peer", g.Admission.Peers),
		strangers(g, bootstrap),
	)
}

// mixedRoles describes the peers whose IDs are also those of other keys. All IDs look alike.
func mixedRoles(g *genesis.Genesis, founder, role string, peers []string) (slips []string) {
	others := map[string]string{}
	for _, id := range g.Writers {
		others[id] = "a writer"
	}
	for _, id := range g.Administrators.Keys {
		others[id] = "an administrator"
	}

	for _, id := range peers {
		if id != founder && others[id] != "" {
			slips = append(slips, fmt.Sprintf("%s is both %s and %s: a peer's ID is what peer key show --home prints", id, role, others[id]))
		}
	}
	return slips
}

// strangers describes the bootstrap peers that the genesis does not name.
func strangers(g *genesis.Genesis, bootstrap []string) (slips []string) {
	orderers := g.Ordering.PeerIDs()
	seen := slices.Concat(orderers, g.Admission.Peers)
	for _, addr := range bootstrap {
		_, id, _ := strings.Cut(addr, "/p2p/")
		if slices.Contains(seen, id) {
			continue
		}
		seen = append(seen, id)

		switch {
		case g.Admission.Type == "list":
			slips = append(slips, "the bootstrap peer "+id+" is not admitted: name it in --orderer or --admit")
		case len(orderers) > 1:
			slips = append(slips, "the bootstrap peer "+id+" is not an orderer: if it should be one, name it in --orderer")
		default:
			return []string{"this command has defined a new network: to join that of the bootstrap peer " + id + ", add --genesis FILE"}
		}
	}
	return slips
}
