package change

import (
	"context"
	"slices"

	"grapevine/chain"
)

// CheckApplications returns an error that names the members that could not follow the first change of the idle interval or of the rule for
// skipping, which needs the given protocol version. With force only orderers with older software count.
func (c *File) CheckApplications(ctx context.Context, n Node, current Current, protocol uint32, force bool) error {
	areInUse := current.IdleInterval > 0 || current.SkipByPrefix || current.SkipNothing
	if areInUse || !has(c.Change.Steps, chain.SetIdleInterval, chain.SetSkipping) {
		return nil
	}
	return c.checkFollowers(ctx, n, current, "a change of idle_interval or skipping", protocol, force)
}

// CheckBlockRules is like CheckApplications, for the first change to one of the rules that need a genesis of version 5.
func (c *File) CheckBlockRules(ctx context.Context, n Node, current Current, protocol uint32, force bool) error {
	areInUse := current.MaxBlockGas > 0 || current.MinBlockInterval > 0 || current.SkipNothing
	first := slices.IndexFunc(c.Change.Steps, setsBlockRule)
	if areInUse || first < 0 {
		return nil
	}
	return c.checkFollowers(ctx, n, current, "the step "+c.Change.Steps[first].String(), protocol, force)
}

func setsBlockRule(s chain.Step) bool {
	skipsNothing := s.Action == chain.SetSkipping && s.Value == chain.SkipNothing
	return s.Action == chain.SetMaxBlockGas || s.Action == chain.SetMinBlockInterval || skipsNothing
}
