package genesis

import (
	"strings"
	"testing"

	"grapevine/block/sig"
)

func TestOnlyNetworksForApplicationsHaveVersion4(t *testing.T) {
	id := PeerID(sig.NewKey([32]byte{1}).Public())
	base := Genesis{ChainID: "a", Ordering: Ordering{Type: solo, Orderer: id}, Admission: Admission{Type: "open"}, Administrators: Administrators{[]string{id}, 1}}
	if g, err := New(base); err != nil || g.Version != 2 || strings.Contains(string(g.Bytes()), "idle") {
		t.Fatalf("%v, %v", g, err)
	}
	sum := strings.Repeat("a", 64)
	base.ChainID, base.AppGenesis, base.Skipping, base.IdleIntervalMs = "Chain_1", sum, SkipByPrefix, 1000
	g, err := New(base)
	if err != nil || g.Version != 4 {
		t.Fatalf("%v, %v", g, err)
	}
	for _, c := range [][3]string{
		{`"version": 4`, `"version": 2`, "need version 4"}, {`"version": 4`, `"version": 6`, "versions 1 to 5"},
		{`"version": 4`, `"version": 5`, "need version 4"},
		{`"version": 4`, `"version": 4, "max_block_gas": 1`, "need version 5"},
		{`"version": 4`, `"version": 5, "max_block_gas": 9223372036854775808`, "2^63"},
		{`"version": 4`, `"version": 4, "min_block_interval_ms": 1`, "need version 5"},
		{`"version": 4`, `"version": 5, "min_block_interval_ms": 10001`, "at most 10s"},
		{"prefix", "none", "need version 5"},
		{sum, "", "chain_id"}, {sum, strings.ToUpper(sum), "app_genesis"}, {"prefix", "halves", "skipping"}, {": 1000", ": 99", "100ms to 24h"},
		{`"limits"`, `"writers": [], "limits"`, "writers names 0"},
	} {
		raw := strings.Replace(string(g.Bytes()), c[0], c[1], 1)
		if _, err := Parse([]byte(raw)); err == nil || !strings.Contains(err.Error(), c[2]) {
			t.Errorf("%s instead of %s: %v", c[1], c[0], err)
		}
	}
}
