package actionlog

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"grapevine/internal/test/testkit"
)

func TestActionsAreReadBackAfterAnIncompleteWrite(t *testing.T) {
	dir := t.TempDir()
	if got := testkit.Must(Read(dir)); got != nil {
		t.Errorf("without a log: %v", got)
	}

	testkit.NoError(t, os.WriteFile(filepath.Join(dir, File), []byte("garbage\n"+`{"time":"20`), 0o600))
	testkit.NoError(t, Record(dir, Action{Kind: Cut, Peers: []int{2}, Sides: [][]int{{0, 1}, {2}}}))
	testkit.NoError(t, Record(dir, Action{Kind: Stop}))
	testkit.NoError(t, Record(dir, Action{Kind: Link, Peers: []int{0, 1}, Sides: [][]int{{0, 1, 2}}, Detail: "loss 1%"}))

	const want = "[cut peer 2; partition: peers 0, 1 | peer 2 link peers 0, 1: loss 1%]"
	got := testkit.Must(Read(dir))
	if fmt.Sprint(got) != want || got[0].Time.IsZero() {
		t.Errorf("got %v, want %s with times", got, want)
	}
}
