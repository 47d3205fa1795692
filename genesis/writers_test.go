package genesis

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"grapevine/block"
)

func withWriters(writers ...string) Genesis {
	return Genesis{
		ChainID: "x", Ordering: Ordering{Type: "solo", Orderer: peerID(1)}, Admission: Admission{Type: "open"},
		Administrators: Administrators{Keys: []string{peerID(2)}, Threshold: 1}, Writers: writers,
	}
}

func TestWritersNeedVersionThree(t *testing.T) {
	without, err := New(withWriters())
	if err != nil || without.Version != 2 || bytes.Contains(without.Bytes(), []byte("writers")) {
		t.Fatalf("without writers: %+v, %v", without, err)
	}
	g, err := New(withWriters(peerID(3), peerID(4)))
	if err != nil || g.Version != 3 || !slices.Equal(g.Writers, []string{peerID(3), peerID(4)}) || g.BlockLimits().HeaderVersion != block.HeaderVersion3 {
		t.Fatalf("with writers: %+v, %v", g, err)
	}
	for _, c := range []struct {
		of             *Genesis
		old, new, want string
	}{
		{g, `"version": 3`, `"version": 2`, "writers need version 3"},
		{g, peerID(4), peerID(3), "writers[1]: " + peerID(3) + " is in the list twice"},
		{g, peerID(4), "alice", `writers[1]: peer ID "alice" is invalid`},
		{without, `"version": 2`, `"version": 3`, "writers names 0"},
		{without, `"version": 2`, `"version": 3, "writers": []`, "writers names 0"},
		{without, `"version": 2`, `"version": 2, "writers": []`, "writers need version 3"},
	} {
		if _, err := Parse(bytes.Replace(c.of.Bytes(), []byte(c.old), []byte(c.new), 1)); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("with %s: %v, want %q", c.new, err, c.want)
		}
	}
	fixed := withWriters(peerID(3))
	fixed.Administrators = Administrators{}
	if _, err := New(fixed); err == nil || !strings.Contains(err.Error(), "writers need administrators") {
		t.Errorf("without administrators: %v", err)
	}
}

func TestMostWriters(t *testing.T) {
	ids := make([]string, MaxWriters+1)
	for i := range ids {
		ids[i] = PeerID(block.PublicKey{byte(i), byte(i >> 8)})
	}
	g := withWriters(ids[1:]...)
	if _, err := New(g); err != nil {
		t.Error(err)
	}
	if _, err := New(withWriters(ids...)); err == nil || !strings.Contains(err.Error(), "writers names 10001: want 1 to 10000") {
		t.Errorf("with one more: %v", err)
	}
	g.Admission = Admission{Type: "list", Peers: ids}
	if _, err := New(g); err == nil || !strings.Contains(err.Error(), "add the others later") {
		t.Errorf("with as many peers: %v", err)
	}
}
