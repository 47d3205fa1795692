package change

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"

	"grapevine/api/apipb"
	"grapevine/block"
	"grapevine/chain"
	"grapevine/genesis"
	"grapevine/internal/text/errkind"
)

// The tags by which members describe their applications.
const (
	stateTag   = "grapevine.state"   // published by each member whose application has a state
	historyTag = "grapevine.history" // the height from which the member has all results
)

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
	replicas := slices.DeleteFunc(slices.Clone(got.Members), func(m *apipb.Member) bool { return !isReplica(m) })
	if len(replicas) == 0 {
		return nil
	}

	all := certifiers{got.Members, current, protocol}
	unable := all.lacking(next, current.Height+1)
	if able := len(next.Orderers) - len(unable); able < next.Threshold {
		fmt.Fprintf(warnings, "warning: after this change %d of %s can certify results and snapshots, and a certificate needs %d: %s. "+
			"Run the application and this release there, or peers can neither prove results nor prune below new snapshots\n",
			able, count(len(next.Orderers), "orderer"), next.Threshold, unable)
		return nil
	}

	// A proof also needs a replica that has the block.
	oldest := slices.MinFunc(replicas, func(a, b *apipb.Member) int { return cmp.Compare(a.Base, b.Base) })
	before := max(all.provableFrom(current.Rules), oldest.Base)
	after := all.provableFrom(next)
	if after > before {
		fmt.Fprintf(warnings, "warning: after this change the results of blocks %d to %d cannot be proved, since too few orderers have them: %s. "+
			"To rebuild them at a peer that has all blocks, stop it, run peer reset results, reset its application, and start it once with "+
			"--snapshot-interval 0. Otherwise, fetch the proofs that you need before the change\n",
			before, after-1, all.lacking(next, before))
	}
	return nil
}

func isReplica(m *apipb.Member) bool { return m.Tags[stateTag] != "" || m.Tags[historyTag] != "" }

// certifiers is what a node knows about the results that members could sign as orderers.
type certifiers struct {
	members  []*apipb.Member
	current  Current
	protocol uint32
}

// never is the first height of a member that signs no results.
const never = math.MaxUint64

// firstHeight returns the height from which a member could sign all results, and why it could sign no earlier ones.
func (all certifiers) firstHeight(key block.PublicKey) (height uint64, why string) {
	id := genesis.PeerID(key)
	i := slices.IndexFunc(all.members, func(m *apipb.Member) bool { return m.PeerId == id })
	if i < 0 { // absence is no evidence that it lacks anything
		return 1, ""
	}

	m := all.members[i]
	nextBlock := all.current.Height + 1
	claimed, _ := strconv.ParseUint(m.Tags[historyTag], 10, 64) // 0 without a claim
	switch {
	case isOlder(m, all.protocol):
		return never, "has the software " + m.Software
	case isRunning(m) && !isReplica(m):
		return never, "reports no application"
	case claimed == 0 && !all.current.IsOrderer(key):
		return nextBlock, "does not report which results it has, and lacks them if it has started from a snapshot"
	}

	height = min(max(claimed, m.Base, 1), nextBlock)
	return height, fmt.Sprintf("has them from block %d on", height)
}

// provableFrom returns the height from which a quorum of orderers could sign all results.
func (all certifiers) provableFrom(r *chain.Rules) uint64 {
	heights := make([]uint64, len(r.Orderers))
	for i, key := range r.Orderers {
		heights[i], _ = all.firstHeight(key)
	}
	slices.Sort(heights)
	return heights[r.Threshold-1]
}

// lacking returns the orderers that could not sign all results from a height on.
func (all certifiers) lacking(r *chain.Rules, height uint64) (late laggards) {
	for _, key := range r.Orderers {
		if first, why := all.firstHeight(key); first > height {
			late = append(late, laggard{genesis.PeerID(key), why})
		}
	}
	return late
}
