package change

import (
	"context"

	"grapevine/chain"
)

// CheckApplications returns an error that names the members that could not follow the first change of the idle interval or of the rule for
// skipping, which needs the given protocol version. With force only orderers with older software count.
func (c *File) CheckApplications(ctx context.Context, n Node, current Current, protocol uint32, force bool) error {
	if !has(c.Change.Steps, chain.SetIdleInterval, chain.SetSkipping) || current.IdleInterval > 0 || current.SkipByPrefix {
		return nil
	}
	return c.checkFollowers(ctx, n, current, "a change of idle_interval or skipping", protocol, force)
}
