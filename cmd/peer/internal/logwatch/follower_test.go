package logwatch

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"grapevine/internal/test/testkit"
)

func TestFollowerBeginsAgainAfterARotation(t *testing.T) {
	l := &logFollower{path: filepath.Join(t.TempDir(), "peer.log")}
	wantLines := func(content string, want ...string) {
		t.Helper()
		testkit.NoError(t, os.WriteFile(l.path, []byte(content), 0o600))
		testkit.NoError(t, l.open())
		defer l.close()

		var got []string
		for line, err := l.next(false); err == nil; line, err = l.next(false) {
			got = append(got, string(line))
		}
		if !slices.Equal(got, want) {
			t.Errorf("got %.20q, want %q", got, want)
		}
	}

	wantLines("one\n", "one")
	testkit.NoError(t, os.Rename(l.path, l.path+".1"))
	wantLines("a longer file\n", "a longer file")
	wantLines(strings.Repeat("\x00", 2*maxLine)+"after a truncation\n", "after a truncation")
}
