package txslice

import (
	"fmt"
	"testing"
	"time"

	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// Some members announce batches, and never send a slice.
func TestAnnouncedBytesTakeNoMemoryFromOthers(t *testing.T) {
	m := newMesh(t)
	l := m.peers[leader]
	sent := 0
	for i := range 11 {
		id := wire.PeerID(fmt.Sprint("silent", i))
		m.peers[id] = &peer{Core: New(id, 0)}
		l.PeerUp(id, delay, false)

		next := uint64(0)
		for count := 64; count > 0; {
			manifest := &message.Manifest{First: next, Bytes: count * message.MaxSliceBytes, Digests: make([]uint64, count)}
			before := l.heldBytes
			l.Receive(m.now, id, manifest)
			next = endOf(manifest)
			sent += message.Size(manifest)
			if l.heldBytes == before || next > 2048 {
				count /= 2
			}
		}
	}
	m.run(time.Minute)
	t.Logf("a minute later, %d bytes of manifests hold %d bytes", sent, l.heldBytes)

	m.load(2)
	m.run(time.Second)
	m.wantAll()
}

// Origins come and go, each with a new identity.
func TestNothingRemainsOfOriginsThatHaveLeft(t *testing.T) {
	m := newMesh(t)
	l := m.peers[leader]
	for i := range 1000 {
		id := wire.PeerID(fmt.Sprint("passing", i))
		l.PeerUp(id, delay, false)
		l.Receive(m.now, id, &message.Manifest{Bytes: 1000, Digests: []uint64{1}})
		l.Receive(m.now, id, &message.Slice{Origin: uint64(i), Data: []byte{1}})
		l.PeerDown(m.now, id)
		m.run(delay)
	}
	m.run(3 * keepFor)
	if len(l.streams)+len(l.byOrigin)+l.heldBytes > 0 || !l.Deadline().IsZero() {
		t.Errorf("%d streams and %d bytes remain", len(l.streams), l.heldBytes)
	}
}
