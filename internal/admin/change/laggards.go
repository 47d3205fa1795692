package change

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"grapevine/api/apipb"
	"grapevine/block"
	"grapevine/chain"
	"grapevine/internal/text/errkind"
)

// laggard is a member that lacks something which a change needs.
type laggard struct {
	peerID string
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

// among returns the laggards that have one of the keys.
func (all laggards) among(keys []block.PublicKey) laggards {
	ids := IDs(keys)
	return slices.DeleteFunc(slices.Clone(all), func(l laggard) bool { return !slices.Contains(ids, l.peerID) })
}

// releasedProtocols has the highest protocol version of each release that cannot follow every change. A node knows only the
// release of a member that is not its neighbour.
var releasedProtocols = map[string]uint32{"grapevine/0.1.0": 13, "grapevine/0.4.0": 17, "grapevine/0.5.0": 19}

func isRunning(m *apipb.Member) bool { return m.Self || m.Neighbour || m.State == "alive" }

// isOlder reports whether a member is known to lack a protocol version. Nobody knows with which software an absent one returns.
func isOlder(m *apipb.Member, protocol uint32) bool {
	release, _, _ := strings.Cut(m.Software, "+")
	highest := cmp.Or(m.Protocol, releasedProtocols[release])
	return isRunning(m) && highest != 0 && highest < protocol
}

// findLaggards returns the members that are known to lack a protocol version.
func findLaggards(ctx context.Context, n Node, protocol uint32) (late laggards, err error) {
	got, err := n.Members(ctx)
	if err != nil {
		return nil, err
	}

	for _, m := range got.Members {
		if isOlder(m, protocol) {
			late = append(late, laggard{m.PeerId, "has the software " + m.Software})
		}
	}
	return late, nil
}

// checkFollowers returns an error that names the members that could not follow a change, which needs a protocol version. With force
// only orderers count, since the chain could stop without them.
func (c *File) checkFollowers(ctx context.Context, n Node, current Current, what string, protocol uint32, force bool) error {
	late, err := findLaggards(ctx, n, protocol)
	if err != nil {
		return err
	}

	orderers := slices.Concat(current.Orderers, c.Keys(chain.AddOrderer))
	return late.refuse(what, orderers, "--force", force)
}

// refuse returns the error for a change that the laggards could not follow. A flag can force it, unless one of them is an orderer.
func (all laggards) refuse(what string, orderers []block.PublicKey, flag string, isForced bool) error {
	const cause = "these members could not follow %s: %s. Update them first; "
	switch {
	case len(all.among(orderers)) > 0:
		return errkind.Refusedf(cause+"every orderer that runs needs the new software", what, all)
	case len(all) > 0 && !isForced:
		return errkind.Refusedf(cause+"or use %s, and they continue when they have been updated", what, all, flag)
	}
	return nil
}
