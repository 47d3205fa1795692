package badgerfiles

import (
	"os"
	"strings"
	"testing"
)

// Nobody updates Badger without a look at the formats that this package reads.
func TestBadgerHasTheSupportedVersion(t *testing.T) {
	mod, err := os.ReadFile("../../../go.mod")
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(string(mod), "github.com/dgraph-io/badger/v4 "+Version+"\n") {
		t.Errorf("go.mod does not require Badger %s: follow the package comment, and then change Version", Version)
	}
}
