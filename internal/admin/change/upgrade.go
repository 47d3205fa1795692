package change

import (
	"context"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/genesis"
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
func CheckUpgrade(ctx context.Context, n Node, protocol uint32, force bool) error {
	late, err := findLaggards(ctx, n, protocol)
	if err != nil {
		return err
	}
	return late.refuse("the upgrade", nil, "--force", force)
}
