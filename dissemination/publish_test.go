package dissemination

import (
	"slices"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/dissemination/message"
	"grapevine/dissemination/txs"
	"grapevine/p2p"
	"grapevine/p2p/wire"
)

// Submitted transactions are sent directly to all neighbours if nearly all members are neighbours, or if the number of
// members is not known yet. Otherwise they are published by GossipSub.
func TestSubmittedTxsAreSentDirectlyOrByGossipSub(t *testing.T) {
	for _, c := range []struct {
		name          string
		members       int
		sent, publish int
	}{
		{"all are neighbours", 4, 3, 0},
		{"half are neighbours", 7, 0, 1},
		{"unknown number of members", 0, 3, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			runHarness(t, func(d *harness) {
				d.driver.SetMembers(4, nil) // the previous state
				d.driver.SetMembers(c.members, nil)
				d.settle()
				d.driver.Publish(d.txs(2))
				time.Sleep(txs.BatchEvery) // virtual
				to := map[string]int{}
				for _, x := range d.settle() {
					if m, ok := x.msg.(*message.Txs); ok && m.Pushed && len(m.Txs) == 2 {
						to[string(x.to)]++
					}
				}
				if published := int(d.published.Load()); len(to) != c.sent || published != c.publish {
					t.Errorf("sent to %v, and published %d times: want %d neighbours, and %d", to, published, c.sent, c.publish)
				}
			})
		})
	}
}

// A peer with few neighbours always sends batches directly: GossipSub would send as many copies.
func TestFewNeighboursGetAllBatchesDirectly(t *testing.T) {
	runHarness(t, func(d *harness) {
		d.driver.SetMembers(4, nil)
		d.settle()
		list := d.txs(200)
		for n := range 100 {
			d.driver.Publish(list)
			if d.settle(); d.published.Load() > 0 {
				t.Fatalf("after %d batches at once, a batch is left to GossipSub", n)
			}
		}
		if got := d.driver.publisher.stats().Direct; got < 99*uint64(len(list)) {
			t.Errorf("%d transactions were sent directly, want those of all full batches", got)
		}
	})
}

func TestDisconnectedNeighbourGetsNoBatch(t *testing.T) {
	runHarness(t, func(d *harness) {
		d.driver.PeerDown("a")
		d.driver.PeerDown("b")
		d.driver.SetMembers(2, nil)
		d.settle()

		d.driver.Publish(d.txs(1))
		time.Sleep(txs.BatchEvery) // virtual
		if got := find[*message.Txs](d.settle(), ""); len(got) != 1 {
			t.Errorf("sent %d times, want once, to the remaining neighbour", len(got))
		}
	})
}

// On a lightly loaded network no transaction waits for a batch at its own peer, or for a group at the receiver.
func TestSingleTxsDoNotWait(t *testing.T) {
	runHarness(t, func(d *harness) {
		list := d.txs(poolMax)
		for i := 0; i < len(list); i += 2 {
			d.driver.Publish(list[i : i+1])
			sent := find[*message.Txs](d.settle(), "")
			d.receive("a", &message.Txs{Txs: list[i+1 : i+2], Pushed: true})
			if pooled := d.pool.Has(list[i+1].ID()); len(sent) != 3 || !pooled {
				t.Fatalf("round %d: sent to %d neighbours, in the pool: %v; want 3 and true at once", i/2, len(sent), pooled)
			}
			time.Sleep(3 * time.Millisecond) // virtual
		}
	})
}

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
		d.driver.PeerUp(id, wire.Hello{Base: 1, VersionHigh: p2p.VersionPredecessors})
	}
	d.receive("origin", manifest)
	return halves
}

func TestSlicedAndPushedBatchesEnterThePoolInTheirOrder(t *testing.T) {
	runHarness(t, func(d *harness) {
		txs := d.txs(4)
		halves := d.listSlices(message.PackTxs(txs[:3]))
		d.push("origin", txs[3].WithPredecessor(txs[2].ID()))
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

func TestCarriedManifestNeedsTheSignatureOfItsOrigin(t *testing.T) {
	runHarness(t, func(d *harness) {
		origin, hub := sig.NewKey([32]byte{40}), sig.NewKey([32]byte{41})
		m := &message.Manifest{First: 1, Bytes: 500, Digests: []uint64{7}, Origin: p2p.PeerIDFromKey(origin.Public())}
		signAs := func(key sig.Key) { m.Signature = key.Sign(block.DomainManifest, d.genesis.ID(), m.SignedBytes()) }

		signAs(origin)
		d.receive("a", m)
		d.wantNoCharge()

		m.Digests[0]++
		d.receive("a", m)
		d.wantCharge("its origin has not signed")

		signAs(hub)
		d.receive("b", m)
		d.wantCharge("its origin has not signed")
	})
}
