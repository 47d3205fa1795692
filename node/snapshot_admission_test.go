package node_test

import (
	"testing"
	"time"

	"grapevine/node"
)

func TestLargeOnlyMembersGetTheState(t *testing.T) {
	withSnapshots(t, oneOfThree, func(t *testing.T, w *stateNetwork) {
		w.closeNetwork(0)
		w.prunedPeriods()
		// wantAnswers asks the orderer for its offers, a manifest and an outcome.
		wantAnswers := func(i int, want bool) {
			t.Helper()
			peers, orderer, held := node.ExchangeOf(w.nodes[i]), nodeKey(0).Public(), w.snapshots(0)
			_, offers := peers.Offers(t.Context(), orderer)
			_, manifest := peers.Manifest(t.Context(), orderer, held.Manifest)
			_, _, outcome := peers.Outcome(t.Context(), orderer, held.Height)
			if (offers == nil) != want || (manifest == nil) != want || (outcome == nil) != want {
				t.Fatalf("node %d gets the errors %v, %v and %v; want answers: %v", i, offers, manifest, outcome, want)
			}
		}

		wantAnswers(2, true)
		w.include(0, w.change(1, remove(2)))
		wantAnswers(2, false)
		w.down(2)

		unlisted := w.newcomer(func(c *node.Config) { c.AppSnapshot = w.snapshots(0).Manifest })
		for range 10 {
			wantAnswers(unlisted, false)
			time.Sleep(time.Second)
		}
		if files := w.files(unlisted, "*"); len(files) > 0 {
			t.Fatalf("the unlisted peer has %v", files)
		}

		w.commitAt(0, w.change(2, add(unlisted)))
		w.wantRestores(unlisted, 1)
		wantAnswers(unlisted, true)
	})
}
