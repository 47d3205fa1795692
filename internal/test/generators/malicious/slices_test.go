package malicious

import (
	"slices"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/dissemination/message"
	"grapevine/p2p"
	"grapevine/p2p/wire"
)

// The ways in which the member sends a flood as slices. It answers no request for them.
const (
	slicesToRelays  = "slices to relays"     // the targets relay them, however few they are
	slicesToTargets = "slices to targets"    // the other peers get only the manifest
	hiddenManifest  = "hidden manifest"      // all peers get the slices, but only the targets the manifest
	repeatedSlices  = "repeated slices"      // the targets relay the same transactions again and again
	lateSlices      = "slices for some late" // the other peers get them just before they would ask
)

var slicedWays = []string{slicesToRelays, slicesToTargets, hiddenManifest, repeatedSlices, lateSlices}

// cutSlices returns the messages with which an origin sends a batch. First is the number of the first slice.
func cutSlices(origin wire.PeerID, first uint64, batch []*block.Tx) (*message.Manifest, []message.Slice) {
	const count = 8
	data := message.PackBatch(batch)
	manifest := &message.Manifest{First: first, Bytes: len(data), Digests: make([]uint64, count)}

	list := make([]message.Slice, count)
	for i := range list {
		begin, end := manifest.Bounds(i)
		list[i] = message.Slice{Origin: message.OriginID(origin), Number: first + uint64(i), Salt: 1, Data: data[begin:end]}
		list[i].SetDigest()
		manifest.Digests[i] = list[i].Digest
	}
	return manifest, list
}

func signedManifest(m *message.Manifest, key sig.Key, network block.ID) *message.Manifest {
	signed := *m
	signed.Origin = p2p.PeerIDFromKey(key.Public())
	signed.Signature = key.Sign(block.DomainManifest, network, m.SignedBytes())
	return &signed
}

// pushSlices sends a batch in the way that the strategy's Type names.
func (a *attack) pushSlices(batch []*block.Tx, targets []int) {
	manifest, list := cutSlices(a.w.ids[0], uint64(time.Now().UnixMicro()), batch)
	if a.Claim == anEdge {
		manifest = signedManifest(manifest, keyOf(0), a.mutator.network)
	}

	all := peersFrom(1, len(a.w.ids))
	if a.Type == hiddenManifest {
		a.emit(manifest, targets...)
	} else {
		a.emit(manifest, all...)
	}

	for i, slice := range list {
		if a.Type != slicesToTargets && a.Type != lateSlices {
			slice.Relay = true
			a.emit(&slice, targets[i%len(targets)])
			continue
		}

		a.emit(&slice, targets...)
		for _, to := range all {
			if a.Type == lateSlices && !slices.Contains(targets, to) {
				a.locked(func() { a.deliverAfter(200*time.Millisecond, to, frameOf(&slice)) })
			}
		}
	}
}
