package origin

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"grapevine/internal/files/homefile"
	"grapevine/internal/home/witness"
	"grapevine/internal/test/testkit"
)

func TestOf(t *testing.T) {
	var (
		intact    = Origin{}
		copied    = Origin{MayBeOld: true}
		declared  = Origin{DeclaredNew: true}
		doubtful  = Origin{DeclaredNew: true, MayBeOld: true}
		generated = Origin{HasWitness: true}
	)
	for name, c := range map[string]struct {
		files string
		start Start
		want  Origin
	}{
		"a generated key":                  {"never-voted", Start{IsFirst: true}, generated},
		"a copied witness":                 {"never-voted restored", Start{}, copied},
		"an existing key":                  {"", Start{IsFirst: true}, copied},
		"a founder's existing key":         {"orderer.lock", Start{IsFirst: true, HasValidLock: true}, doubtful},
		"a founder that has met nobody":    {"orderer.lock", Start{HasValidLock: true}, doubtful},
		"a founder without its ledger":     {"orderer.lock orderer.wal", Start{HasValidLock: true}, declared},
		"a founder with blocks":            {"orderer.lock orderer.wal", Start{Height: 1, HasValidLock: true}, intact},
		"a founder's unmarked backup":      {"orderer.lock " + homefile.Neighbours, Start{IsFirst: true, HasValidLock: true}, copied},
		"a damaged or foreign lock":        {"orderer.lock", Start{}, intact},
		"a used lock":                      {"orderer.lock", Start{Locked: 1, HasValidLock: true}, intact},
		"a reset lock":                     {"orderer.lock", Start{HasValidLock: true, ResetLock: true}, copied},
		"a lost lock":                      {"orderer.lock.used orderer.wal", Start{}, copied},
		"NewChain":                         {"restored", Start{NewChain: true}, doubtful},
		"NewChain with blocks":             {"", Start{NewChain: true, Height: 1}, intact},
		"no record, and fixed rules":       {"", Start{}, intact},
		"no record, and rules that change": {"", Start{IsAmendable: true}, copied},
		"a ledger below the roll call":     {"restored.height", Start{Height: 4}, copied},
		"a ledger at the roll call":        {"restored.height", Start{Height: 5}, intact},
		"a lock at the roll call":          {"restored.height orderer.lock", Start{Locked: 5}, intact},
	} {
		c.start.Dir = t.TempDir()
		files := strings.Fields(c.files)
		for _, file := range files {
			testkit.NoError(t, os.WriteFile(filepath.Join(c.start.Dir, file), []byte("5\n"), 0o644))
		}
		if slices.Contains(files, homefile.Witness) {
			testkit.NoError(t, witness.Write(c.start.Dir, c.start.Key))
		}
		if got, err := Of(c.start); got != c.want || err != nil {
			t.Errorf("%s: got %+v, %v; want %+v", name, got, err, c.want)
		}
	}
}
