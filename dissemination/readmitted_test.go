package dissemination

import (
	"testing"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/p2p"
	"grapevine/p2p/wire"
)

// A peer that catches up passes a block that excludes its neighbour, and the next one, which admits it again. The connection lasts.
func TestReadmittedNeighbourKeepsItsVersion(t *testing.T) {
	runHarness(t, func(d *harness) {
		key := sig.NewKey([32]byte{40}).Public()
		p := p2p.PeerIDFromKey(key)
		d.driver.PeerUp(p, wire.Hello{Base: 1, VersionHigh: p2p.VersionBFT})
		other := d.connect(sig.NewKey([32]byte{41}))
		for _, action := range []chain.Action{chain.Exclude, chain.Readmit} {
			tip := d.ledger.Tip()
			b := d.blockOn(tip, []*block.Tx{d.change(tip, chain.Step{Action: action, Key: key})})
			if d.receive(other, announce(b, 0)); d.ledger.Tip() != b.Tip() {
				t.Fatal("the change is not appended")
			}
		}
		d.driver.inLoop(func(l *loop, _ time.Time) {
			if !l.knowsRefutations[p] {
				t.Error("the neighbour counts as one of version 0: no snapshots, transaction IDs, refutations, routes or forests")
			}
		})
	})
}
