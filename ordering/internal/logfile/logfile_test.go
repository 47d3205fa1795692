package logfile

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"grapevine/block"
	"grapevine/internal/test/testkit"
)

type text string

func (t text) Size() int                { return len(t) }
func (t text) AppendTo(b []byte) []byte { return append(b, t...) }

// Records in the reserve are read like others. The reserve is no torn write, and hides neither one nor damage.
func TestReserve(t *testing.T) {
	const magic = "TST\x01"
	f := New(filepath.Join(t.TempDir(), "log"), magic, block.ID{1})
	f.Reserve = 32 * sector
	defer f.Close()
	long := strings.Repeat("x", 2*sector)
	saved := []string{"first", "extends", "inside", strings.Repeat("beyond the reserve", sector*2), "extends again", long}
	for _, s := range saved {
		if err := f.Save(text(s), text(s)); err != nil {
			t.Fatal(err)
		}
	}
	raw, err := os.ReadFile(f.Path)
	if want := int(f.Size()) + f.Reserve - padded(len(long)); err != nil || len(raw) != want {
		t.Fatalf("the file has %d bytes, %v: want %d", len(raw), err, want)
	}
	parse := func() (records []string, torn bool, err error) {
		f, err := Parse(raw, magic, func(c []byte) error { records = append(records, string(c)); return nil })
		return records, err == nil && f.Torn > 0, err
	}
	if got, torn, err := parse(); err != nil || torn || !slices.Equal(got, saved) {
		t.Errorf("%d records, torn: %v, %v", len(got), torn, err)
	}
	middle := raw[f.Size()-2*sector:][:sector] // of the last record
	middle[0]++
	if _, _, err := parse(); !errors.Is(err, ErrDamaged) {
		t.Errorf("with a changed byte: %v", err)
	}
	clear(middle)
	if got, torn, err := parse(); err != nil || !torn || !slices.Equal(got, saved[:len(saved)-1]) {
		t.Errorf("with a sector that was not written: %d records, torn: %v, %v", len(got), torn, err)
	}
}

// The running orderer has the only copy of its votes, which would be lost if it ended.
func TestDeletedLogIsWrittenAgainWithTheWholeState(t *testing.T) {
	const magic = "TST\x01"
	f := New(filepath.Join(t.TempDir(), "log"), magic, block.ID{1})
	defer f.Close()
	testkit.NoError(t, f.Save(text("first"), text("first")))

	testkit.NoError(t, os.Remove(f.Path))
	testkit.NoError(t, f.Save(text("second"), text("first and second")))

	var records []string
	_, err := Read(f.Path, magic, block.ID{1}, func(content []byte) error {
		records = append(records, string(content))
		return nil
	})
	if err != nil || !slices.Equal(records, []string{"first and second"}) {
		t.Errorf("the next start finds %q, %v", records, err)
	}
}

// The log shares its volume with the ledger, whose reserve it must leave free.
func TestFileStaysSmall(t *testing.T) {
	const blockSize, maxSize = 1 << 20, 6 << 20
	f := New(filepath.Join(t.TempDir(), "log"), "TST\x01", block.ID{1})
	defer f.Close()

	content := text(strings.Repeat("x", blockSize))
	for range 8 {
		testkit.NoError(t, f.Save(content, content))
		if f.Size() > maxSize {
			t.Fatalf("the file has %d bytes", f.Size())
		}
	}
}

func TestVoteDoesNotWriteItsBlockAgain(t *testing.T) {
	f := New(filepath.Join(t.TempDir(), "log"), "TST\x01", block.ID{1})
	defer f.Close()
	testkit.NoError(t, f.Rewrite(text("empty")))

	content := text(strings.Repeat("x", maxGrowth+1))
	testkit.NoError(t, f.Save(content, content))
	withBlock := f.Size()
	testkit.NoError(t, f.Save(text("vote"), content))

	if added := f.Size() - withBlock; added != sector {
		t.Errorf("a vote has changed the size by %d bytes", added)
	}
}
