package results

import (
	"errors"
	"testing"

	"grapevine/block"
	"grapevine/internal/test/testkit"
)

func TestCopyNoticesWhatTheWriterDeletes(t *testing.T) {
	put := func(s *Store, heights ...uint64) {
		for _, height := range heights {
			testkit.NoError(t, s.Put(AdoptedRecord(height, block.ID{}, nil)))
		}
	}

	for name, c := range map[string]struct {
		meanwhile func(*Store)
		want      error
	}{
		"appends":  {func(s *Store) { put(s, 6, 8) }, nil},
		"prunes":   {func(s *Store) { testkit.NoError(t, s.Prune(5)) }, ErrChanged},
		"replaces": {func(s *Store) { put(s, 1, 3, 5) }, ErrChanged},
	} {
		dir := t.TempDir()
		s := testkit.Must(Open(dir, block.ID{1}))
		put(s, 1, 3, 5) // each gap ends a segment

		err := ReadSegments(dir, block.ID{1}, 9, func(read *Segment) error {
			if read.First == 1 {
				c.meanwhile(s)
			}
			return nil
		})
		if !errors.Is(err, c.want) {
			t.Errorf("while the writer %s, the error is %v, want %v", name, err, c.want)
		}
		testkit.NoError(t, s.Close())
	}
}
