package node_test

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/genesis"
	"grapevine/internal/test/testkit"
	"grapevine/node"
)

func TestGenesisWithoutCodingCausesOneWarning(t *testing.T) {
	for coding, want := range map[int]int{0: 1, genesis.ReedSolomon: 0} {
		synctest.Test(t, func(t *testing.T) {
			log := new(testkit.Buffer)
			w := newTestNetwork(t, 1, func(_ int, c *node.Config) {
				definition := *c.Genesis
				definition.Coding = coding
				c.Genesis = testkit.Must(genesis.New(definition))
				c.Logger = slog.New(slog.NewTextHandler(log, nil))
			})
			time.Sleep(time.Minute) // virtual: time to repeat it
			w.stop()

			if got := strings.Count(log.String(), `WARN msg="the genesis has no erasure coding`); got != want {
				t.Errorf("coding %d: %d warnings, want %d:\n%s", coding, got, want, log)
			}
		})
	}
}
