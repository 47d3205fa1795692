package founders

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"grapevine/block"
	"grapevine/genesis"
	"grapevine/internal/files/homefile"
)

// An orderer with an empty home begins a chain only if all founders have reported that they have no block.
func TestGate(t *testing.T) {
	id := func(i byte) string { return genesis.PeerID(block.PublicKey{i}) }
	self, all := id(1), []string{id(1), id(2), id(3)}
	for name, c := range map[string]struct {
		founders []string
		hasLog   bool
		height   uint64
		reports  map[string]uint64
		reason   string
	}{
		"all are empty":             {founders: all, reports: map[string]uint64{id(2): 0, id(3): 0, id(9): 5}},
		"one is down":               {founders: all, reports: map[string]uint64{id(2): 0}, reason: id(3)},
		"one has a chain":           {founders: all, reports: map[string]uint64{id(2): 0, id(3): 7}, reason: "catches up"},
		"it has caught up":          {founders: all, height: 1},
		"it has taken part before":  {founders: all, hasLog: true},
		"it is the only one":        {founders: all[:1]},
		"the chain exists":          {reports: map[string]uint64{id(2): 0, id(3): 0}, reason: "the chain exists"},
		"the chain has been copied": {height: 1},
	} {
		home := t.TempDir()
		err := Write(home, c.founders)
		if c.hasLog {
			err = errors.Join(err, os.WriteFile(filepath.Join(home, homefile.VoteLog), nil, 0o600))
		}
		g, loadErr := Load(home, self)
		if err := errors.Join(err, loadErr); err != nil {
			t.Fatal(err)
		}
		err = g.Wait(c.height, func() map[string]uint64 { return c.reports })
		if (err != nil) != (c.reason != "") || err != nil && !strings.Contains(err.Error(), c.reason) || g.Err() != err {
			t.Errorf("%s: the reason is %v, want %q", name, err, c.reason)
		}
	}
}
