package change

import (
	"context"
	"fmt"
	"io"
	"slices"

	"grapevine/api/apipb"
	"grapevine/internal/text/errkind"
)

// stateTag is published by each member whose application has a state.
const stateTag = "grapevine.state"

// WarnOfCertifiers warns if the network has an application, and too few orderers could sign its results and snapshots after the change.
// They need the given protocol version. It refuses nothing, since ordering needs no certificates, and tags are only claims.
func (c *File) WarnOfCertifiers(ctx context.Context, n Node, current Current, protocol uint32, warnings io.Writer) error {
	if !has(c.Change.Steps, ordererActions...) {
		return nil
	}
	next, err := current.Preview(&c.Change)
	if err != nil {
		return errkind.Refusedf("%w", err)
	}

	got, err := n.Members(ctx)
	if err != nil {
		return err
	}
	replicas := slices.DeleteFunc(slices.Clone(got.Members), func(m *apipb.Member) bool { return m.Tags[stateTag] == "" })
	if len(replicas) == 0 {
		return nil
	}
	late, err := findLaggards(ctx, n, current, protocol)
	if err != nil {
		return err
	}

	var unable laggards
	for _, id := range IDs(next.Orderers) {
		if i := slices.IndexFunc(late, func(l laggard) bool { return l.peerID == id }); i >= 0 {
			unable = append(unable, late[i])
		} else if !slices.ContainsFunc(replicas, func(m *apipb.Member) bool { return m.PeerId == id }) {
			unable = append(unable, laggard{peerID: id, why: "reports no application"})
		}
	}

	if able := len(next.Orderers) - len(unable); able < next.Threshold {
		fmt.Fprintf(warnings, "warning: after this change %d of %s can certify results and snapshots, and a certificate needs %d: %s. "+
			"Run the application and this release there, or peers can neither prove results nor prune below new snapshots\n",
			able, count(len(next.Orderers), "orderer"), next.Threshold, unable)
	}
	return nil
}
