package textfile

import (
	"errors"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestFileBeyondItsLimitIsRefusedUnread(t *testing.T) {
	f, err := os.Create(filepath.Join(t.TempDir(), "large"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if err := f.Truncate(100); err != nil {
		t.Fatal(err)
	}
	if _, err := Read(f.Name(), 99); !errors.Is(err, ErrTooLarge) || !strings.Contains(err.Error(), f.Name()+": ") || !strings.Contains(err.Error(), "100 bytes") {
		t.Errorf("got %v, want the path and the size", err)
	}
	if _, err := ReadAll(f, 99); !errors.Is(err, ErrTooLarge) {
		t.Errorf("an open file: %v", err)
	}
	if file, err := ReadAll(f, 100); len(file) != 100 || err != nil {
		t.Errorf("after the refusal, %d of 100 bytes are left: %v", len(file), err)
	}
	pipe := strings.NewReader(strings.Repeat("x", 100))
	if _, err := ReadAll(pipe, 10); !errors.Is(err, ErrTooLarge) || pipe.Len() != 89 {
		t.Errorf("%d bytes of a pipe are left: %v", pipe.Len(), err)
	}
}

func TestBulkIsCheckedWithoutACutCharacterAndReadWhole(t *testing.T) {
	text, checked := strings.Repeat("x", MaxSmall-1)+"€ and more", 0
	file, err := ReadAllBulk(strings.NewReader(text), func(head []byte) error {
		checked = len(head)
		return Check(head)
	})
	if string(file) != text || checked != MaxSmall-1 || err != nil {
		t.Errorf("got %d of %d bytes, after a check of %d: %v", len(file), len(text), checked, err)
	}
}

func TestLinesSkipCommentsAndKeepTheirNumbers(t *testing.T) {
	got := maps.Collect(Lines([]byte("# one\r\n\r\n a b\t# two\r\nc#d\n  #\ne")))
	if want := map[int]string{3: "a b", 4: "c#d", 6: "e"}; !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
