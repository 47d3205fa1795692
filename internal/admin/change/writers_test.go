package change

import (
	"strings"
	"testing"

	"grapevine/block"
	"grapevine/chain"
)

// The first change of the writers is refused while a member could not follow it. No member delays a later one.
func TestFirstChangeOfWritersNamesOldMembers(t *testing.T) {
	open := fourOrderers(keys(9), 1)
	listed := *open
	listed.WritersOnly, listed.Writers = true, chain.NewKeySet(block.PublicKey{1})
	for _, c := range []struct {
		rules    *chain.Rules
		step     chain.Step
		node     mixedNode
		refusal  string
		canForce bool
	}{
		{open, chain.Step{Action: chain.AddWriter}, mixedNode{}, "", true},
		{open, chain.Step{Action: chain.AddWriter}, mixedNode{old: 7}, id(7) + " has the software old", true},
		{open, chain.Step{Action: chain.SetWriteAccess, Value: chain.WriteListed}, mixedNode{dead: 7}, "", true},
		{open, chain.Step{Action: chain.AddWriter}, mixedNode{old: 2}, id(2) + " has the software old", false},
		{open, chain.Step{Action: chain.SetMaxBlockTxs, Value: 5}, mixedNode{old: 2}, "", true},
		{&listed, chain.Step{Action: chain.RemoveWriter, Key: block.PublicKey{1}}, mixedNode{old: 7, dead: 2}, "", true},
	} {
		for _, force := range []bool{false, true} {
			err := New(c.rules, []chain.Step{c.step}).CheckWriters(t.Context(), c.node, Current{Rules: c.rules}, versionBFT, force)
			if refuses := c.refusal != "" && !(force && c.canForce); (err != nil) != refuses || refuses && !strings.Contains(err.Error(), c.refusal) {
				t.Errorf("%v with %+v and force %v: the error is %v", c.step, c.node, force, err)
			}
		}
	}
}
