package testkit

import (
	"fmt"
	"slices"
	"testing"
)

// View is what one peer knows about its network.
type View struct {
	Self    string   // the peer's ID
	Tip     string   // names its last block
	Members []string // the IDs of the members that it takes for alive, with or without its own
}

// WaitForAgreement waits until all peers have the same tip and members: each takes exactly these peers for alive. That one
// peer is ready, or has a block, says nothing about the others.
func WaitForAgreement[Peer any](t testing.TB, peers []Peer, viewOf func(Peer) (View, error)) {
	t.Helper()
	WaitNoError(t, "all peers have the same tip and members", func() error {
		var views []View
		for _, p := range peers {
			view, err := viewOf(p)
			if err != nil {
				return err
			}
			views = append(views, view)
		}
		return disagreement(views)
	})
}

// disagreement returns the first difference between the views, or nil.
func disagreement(views []View) error {
	var all []string
	for _, v := range views {
		all = append(all, v.Self)
	}
	slices.Sort(all)

	for _, v := range views {
		if first := views[0]; v.Tip != first.Tip {
			return fmt.Errorf("peer %s has the tip %s, and peer %s has %s", first.Self, first.Tip, v.Self, v.Tip)
		}

		members := append([]string{v.Self}, v.Members...)
		slices.Sort(members)
		members = slices.Compact(members)
		if !slices.Equal(members, all) {
			return fmt.Errorf("peer %s takes %v for alive, want %v", v.Self, members, all)
		}
	}
	return nil
}
