package txslice

import "testing"

func TestOriginUnderLoadKeepsOnlyItsRecentSlices(t *testing.T) {
	m := newMesh(t)
	o := m.peers[origin]
	for range 2 * keepFor / (10 * delay) {
		m.load(1)
		if age := m.now.Sub(o.sent.list[0].at); age > keepFor+delay {
			t.Fatalf("the origin keeps a slice for %v", age)
		}
		m.run(9 * delay)
	}

	if age := m.now.Sub(o.sent.list[0].at); age < keepFor-10*delay {
		t.Errorf("the origin's oldest slice is only %v old", age)
	}
}
