package home

import (
	"os"
	"path/filepath"
	"testing"

	"grapevine/internal/test/testkit"
)

func TestSegmentMayGrowButNotShrinkDuringItsCopy(t *testing.T) {
	f := testkit.Must(os.Create(filepath.Join(t.TempDir(), "segment")))
	defer f.Close()
	for size, isWhole := range map[int64]bool{99: false, 100: true, 101: true} {
		testkit.NoError(t, f.Truncate(size))
		if err := checkNotTruncated([]*os.File{f}, []int64{100}); (err == nil) != isWhole {
			t.Errorf("with %d of 100 bytes: %v", size, err)
		}
	}
}
