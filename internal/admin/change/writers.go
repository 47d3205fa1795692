package change

import (
	"context"
	"fmt"

	"grapevine/chain"
)

// writerActions are the actions that change who may write.
var writerActions = []chain.Action{chain.AddWriter, chain.RemoveWriter, chain.SetWriteAccess}

// isFirstOfWriters reports whether the change concerns the writers, and the rules show no earlier one that did.
func (c *File) isFirstOfWriters(r *chain.Rules) bool {
	return has(c.Change.Steps, writerActions...) && !r.WritersOnly && r.Writers.Len() == 0
}

// CheckWriters returns an error that names the members that could not follow the first change of the writers, which needs the given protocol
// version. With force only orderers with older software count. Later changes are not checked: an old member must not delay the
// removal of a leaked key.
func (c *File) CheckWriters(ctx context.Context, n Node, current Current, protocol uint32, force bool) error {
	if !c.isFirstOfWriters(current.Rules) {
		return nil
	}
	return c.checkFollowers(ctx, n, current, "a change of the writers", protocol, force)
}

// writerNotes returns the notes about the writers for a change from the rules r to next.
func (c *File) writerNotes(r, next *chain.Rules) (notes []string) {
	switch listed := next.Writers.Len(); {
	case !has(c.Change.Steps, writerActions...):
	case !next.WritersOnly:
		notes = append(notes, "every key may write, so the list of writers has no effect until write_access is list")
	case listed == 0:
		notes = append(notes, "the list of writers is empty, so nobody can write; pending transactions are dropped")
	case !r.WritersOnly || has(c.Change.Steps, chain.RemoveWriter):
		notes = append(notes, fmt.Sprintf("only %s may then write; pending transactions of other keys are dropped", count(listed, "key")))
	}
	if c.isFirstOfWriters(r) {
		notes = append(notes, "peers with older software stay below this block until they are updated")
	}
	return notes
}
