package logwatch

import (
	"os"
	"path/filepath"
	"testing"

	"grapevine/internal/test/testkit"
)

func TestReplacedLogIsReadFromItsStart(t *testing.T) {
	l := &logFollower{path: filepath.Join(t.TempDir(), "log")}
	for _, line := range []string{"of the first testnet", "of the next"} {
		testkit.NoError(t, os.WriteFile(l.path, []byte(line+"\n"), 0o600))
		if got, err := l.read(); err != nil || len(got) != 1 || string(got[0]) != line {
			t.Errorf("the new lines are %q, %v: want %q", got, err, line)
		}
	}
}
