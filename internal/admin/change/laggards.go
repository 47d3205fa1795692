package change

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"grapevine/chain"
	"grapevine/genesis"
	"grapevine/internal/text/errkind"
)

// laggard is a member that may be unable to follow a change: either its software is too old, or it is down, so that its version is unknown.
type laggard struct {
	peerID string
	isAway bool   // it is down
	why    string // follows the peer ID in a message
}

type laggards []laggard

func (all laggards) String() string {
	var texts []string
	for _, l := range all {
		texts = append(texts, l.peerID+" "+l.why)
	}
	return strings.Join(texts, "; ")
}

// findLaggards returns the members that are away, or do not speak a protocol version.
func findLaggards(ctx context.Context, n Node, current Current, protocol uint32) (late laggards, err error) {
	got, err := n.Members(ctx)
	if err != nil {
		return nil, err
	}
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
			late = append(late, laggard{m.PeerId, true, fmt.Sprintf("is down (%s)", m.State)})
		case isOld:
			late = append(late, laggard{m.PeerId, false, "has the software " + m.Software})
		}
	}
	if current.Permissioned {
		for _, key := range current.Keys() {
			if id := genesis.PeerID(key); !seen[id] {
				late = append(late, laggard{id, true, "is down"})
			}
		}
	}
	return late, nil
}

// remainingLaggards is like findLaggards. Members that are away do not count if the steps remove them.
func remainingLaggards(ctx context.Context, n Node, current Current, protocol uint32, steps []chain.Step) (laggards, error) {
	late, err := findLaggards(ctx, n, current, protocol)
	return slices.DeleteFunc(late, func(l laggard) bool {
		return l.isAway && slices.ContainsFunc(steps, func(s chain.Step) bool {
			return (s.Action == chain.RemoveOrderer || s.Action == chain.RemoveMember || s.Action == chain.Exclude) && genesis.PeerID(s.Key) == l.peerID
		})
	}), err
}

// checkFollowers returns an error that names the members that could not follow a change, which needs a protocol version. With force
// only orderers with older software count, since the chain could stop without them.
func (c *File) checkFollowers(ctx context.Context, n Node, current Current, what string, protocol uint32, force bool) error {
	late, err := remainingLaggards(ctx, n, current, protocol, c.Change.Steps)
	if err != nil {
		return err
	}
	orderers := IDs(slices.Concat(current.Orderers, c.Keys(chain.AddOrderer)))
	isOldOrderer := func(l laggard) bool { return !l.isAway && slices.Contains(orderers, l.peerID) }
	switch {
	case slices.ContainsFunc(late, isOldOrderer):
		return errkind.Refusedf("these members could not follow %s: %s. Update them first; every orderer that runs needs the new software", what, late)
	case len(late) > 0 && !force:
		return errkind.Refusedf("these members could not follow %s: %s. Start and update them first; or use --force, and they continue when they have been updated", what, late)
	}
	return nil
}
