package archtest

import (
	"slices"
	"strings"
	"testing"
)

// homeWriters are the directories with the code by which a running node changes its home.
const homeWriters = "api durable ledger mempool node ordering p2p internal/api internal/app internal/home/founders internal/home/witness"

func TestNodeChangesNoPathOfALostHome(t *testing.T) {
	for _, f := range readModule(t) {
		isWriter := slices.ContainsFunc(strings.Fields(homeWriters), func(dir string) bool { return within(f.dir, dir) })
		writesOutsideHome := f.path == "ledger/readonly.go"
		if f.test || !isWriter || writesOutsideHome {
			continue
		}
		for name := range strings.FieldsSeq("Create CreateTemp MkdirAll MkdirTemp OpenFile Remove RemoveAll Truncate WriteFile") {
			if f.usesImport("os", name) {
				t.Errorf("%s uses os.%s: the path may be another node's by now, which packages diskwatch and durable check", f.path, name)
			}
		}
	}
}
