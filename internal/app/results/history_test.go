package results

import (
	"testing"

	"grapevine/block"
)

func TestHistoryBeginsAfterTheLastGap(t *testing.T) {
	s := openSmall(t, t.TempDir())
	var history History
	for _, adopted := range []uint64{0, 20, 40, 0} {
		put(t, s, AdoptedRecord(adopted, block.ID{}, nil))
		for height := adopted + 1; height < adopted+10; height++ {
			put(t, s, recordOf(height, "executed"))
			if first, err := history.First(s); err != nil || first != adopted+1 {
				t.Fatalf("at height %d the history begins at %d, %v; want %d", height, first, err, adopted+1)
			}
		}
	}
}
