package change

import (
	"context"
	"fmt"
	"io"
	"slices"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/internal/text/errkind"
)

// The names of the protocols by which several orderers agree, in flags, the genesis and the API.
const (
	BFT  = "bft"
	Raft = "raft"
)

// Ordering is the administrators' choice of the ordering protocol.
type Ordering struct {
	Protocol string // BFT or Raft; empty: see Apply
	Version  uint32 // the lowest protocol version of peers that know BFT
}

// Apply adds the switch to BFT to steps, if Protocol asks for it. Without a protocol it does so if the steps take a network from one
// orderer to several. A threshold that only Raft has asks for Raft, and Apply says so in notes.
func (o Ordering) Apply(current Current, steps []chain.Step, notes io.Writer) ([]chain.Step, error) {
	switched := append(slices.Clip(steps), chain.Step{Action: chain.SetOrdering, Value: chain.OrderByBFT})
	count := orderersAfter(steps, current.Rules)
	switch {
	case current.BFT && o.Protocol == Raft:
		return nil, errkind.Refusedf("network %s uses BFT, and cannot return to Raft: leave --ordering out", current.ChainID)
	case current.BFT && o.Protocol == BFT && len(steps) == 0:
		return nil, errkind.Refusedf("network %s uses BFT already", current.ChainID)
	case current.BFT || o.Protocol == Raft:
		return steps, nil
	case o.Protocol == BFT:
		return switched, nil
	case len(current.Orderers) > 1 || count < 2:
		return steps, nil
	}
	const usesRaft = "the orderers will use Raft, in which one faulty orderer can stop the chain"
	for _, s := range steps {
		if s.Action == chain.SetOrdererThreshold && s.Value != uint64(block.Quorum(count)) {
			fmt.Fprintf(notes, "%s: orderer_threshold=%d implies --ordering raft, since with bft %d of %d orderers sign a block\n", usesRaft, s.Value, block.Quorum(count), count)
			return steps, nil
		}
	}
	return switched, nil
}

// CheckMembers returns an error that names the members that could not follow a change, if it switches the network to BFT. With force
// only orderers with older software count, since the chain could stop without them.
func (o Ordering) CheckMembers(ctx context.Context, n Node, current Current, c *File, force bool) error {
	if !c.SwitchesToBFT() {
		return nil
	}
	return c.checkFollowers(ctx, n, current, "the switch to BFT", o.Version, force)
}

// CheckRecovery is CheckMembers for a recovery, in which naming the protocol forces the switch. The orderers that it removes do
// not count, since they may be faulty, and sign nothing more.
func (o Ordering) CheckRecovery(ctx context.Context, n Node, current Current, c *File) error {
	if !c.SwitchesToBFT() {
		return nil
	}
	late, err := findLaggards(ctx, n, o.Version)
	if err != nil {
		return err
	}

	removed := IDs(c.Keys(chain.RemoveOrderer))
	late = slices.DeleteFunc(late, func(l laggard) bool { return slices.Contains(removed, l.peerID) })
	orderers := slices.Concat(current.Orderers, c.Keys(chain.AddOrderer))
	return late.refuse("the switch to BFT", orderers, "--ordering bft", o.Protocol == BFT)
}

// SwitchesToBFT reports whether the orderers use BFT after the change, and did not before.
func (c *File) SwitchesToBFT() bool { return has(c.Change.Steps, chain.SetOrdering) }

// orderersAfter returns the number of orderers after steps.
func orderersAfter(steps []chain.Step, r *chain.Rules) int {
	c := New(r, steps)
	return len(r.Orderers) + len(c.Keys(chain.AddOrderer)) - len(c.Keys(chain.RemoveOrderer))
}
