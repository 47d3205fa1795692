package change

import (
	"context"
	"fmt"
	"strings"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/genesis"
	"grapevine/internal/errkind"
)

// UpgradeSteps returns the steps by which a network gets its first administrators. They replace the orderer's key.
func UpgradeSteps(a genesis.Administrators, r *chain.Rules) []chain.Step {
	steps := []chain.Step{{Action: chain.SetHeaderVersion, Value: block.HeaderVersion3}}
	isStill := map[block.PublicKey]bool{}
	for _, id := range a.Keys {
		key, _ := genesis.ParsePeerID(id) // the caller has checked it
		if isStill[key] = true; !r.IsAdministrator(key) {
			steps = append(steps, chain.Step{Action: chain.AddAdministrator, Key: key})
		}
	}
	for _, key := range r.Administrators {
		if !isStill[key] {
			steps = append(steps, chain.Step{Action: chain.RemoveAdministrator, Key: key})
		}
	}
	if a.Threshold != r.AdministratorThreshold {
		steps = append(steps, chain.Step{Action: chain.SetAdministratorThreshold, Value: uint64(a.Threshold)})
	}
	return steps
}

// CheckUpgrade returns an error that names the members that could not follow an upgrade, which needs the given protocol version.
func CheckUpgrade(ctx context.Context, n Node, current Current, protocol uint32) error {
	got, err := n.Members(ctx)
	if err != nil {
		return err
	}
	var problems []string
	seen, ownSoftware := map[string]bool{}, ""
	for _, m := range got.Members {
		if seen[m.PeerId] = true; m.Self {
			ownSoftware = m.Software
		}
	}
	for _, m := range got.Members {
		isOld := m.Protocol < protocol
		if m.Protocol == 0 { // this node is not connected to the member, and knows only the name of its software
			isOld = m.Software != ownSoftware
		}
		switch {
		case !m.Self && !m.Neighbour && m.State != "alive":
			problems = append(problems, fmt.Sprintf("%s is away (%s)", m.PeerId, m.State))
		case isOld:
			problems = append(problems, fmt.Sprintf("%s has the software %s", m.PeerId, m.Software))
		}
	}
	if current.Permissioned {
		for _, key := range current.Keys() {
			if id := genesis.PeerID(key); !seen[id] {
				problems = append(problems, id+" is away")
			}
		}
	}
	if len(problems) == 0 {
		return nil
	}
	return errkind.Refusedf("these members could not follow the upgrade: %s. Start and update them first; or use --force, and they go on when they have been updated", strings.Join(problems, "; "))
}
