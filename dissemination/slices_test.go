package dissemination

import (
	"slices"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/dissemination/message"
	"grapevine/p2p"
	"grapevine/p2p/wire"
)

// listSlices connects an origin and a relay. The origin sends a manifest at once, and the result has its two slices.
func (d *harness) listSlices(data []byte) (halves [2]*message.Slice) {
	manifest := &message.Manifest{Bytes: len(data), Digests: make([]uint64, len(halves))}
	for i := range halves {
		begin, end := manifest.Bounds(i)
		halves[i] = &message.Slice{Origin: message.OriginID("origin"), Number: uint64(i), Data: data[begin:end]}
		halves[i].SetDigest()
		manifest.Digests[i] = halves[i].Digest
	}

	// The loop is busy, and learns of the neighbours only after the manifest has arrived.
	d.driver.post(func(*loop, time.Time) { time.Sleep(time.Millisecond) }) // virtual
	for _, id := range []wire.PeerID{"relay", "origin"} {
		d.driver.PeerUp(id, wire.Hello{Base: 1, VersionHigh: p2p.VersionSlices})
	}
	d.receive("origin", manifest)
	return halves
}

func TestSlicedAndPushedBatchesEnterThePoolInTheirOrder(t *testing.T) {
	runHarness(t, func(d *harness) {
		txs := d.txs(4)
		halves := d.listSlices(message.PackTxs(txs[:3]))
		d.push("origin", txs[3])
		d.receive("relay", halves[1])
		d.receive("relay", halves[0])
		d.driver.inflow.pushed.flush()

		got := d.pool.Select(time.Time{}, 1, 10, 1<<20, 1<<20)
		if !slices.EqualFunc(got, txs, func(a, b *block.Tx) bool { return a.ID() == b.ID() }) {
			t.Errorf("the pool has %d transactions, want all four in their order", len(got))
		}
		d.wantNoCharge()
	})
}

func TestOriginIsPenalizedForAnInvalidSlicedBatch(t *testing.T) {
	for name, damage := range map[string]func([]byte) []byte{
		"truncated": func(data []byte) []byte { return data[:len(data)-1] },
		"forged": func(data []byte) []byte {
			data[len(data)-2] ^= 1
			return data
		},
	} {
		t.Run(name, func(t *testing.T) {
			runHarness(t, func(d *harness) {
				for _, slice := range d.listSlices(damage(message.PackTxs(d.txs(1)))) {
					d.receive("relay", slice)
				}
				d.wantCharge("origin")
			})
		})
	}
}
