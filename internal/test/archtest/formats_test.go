package archtest

import (
	"fmt"
	"os"
	"regexp"
	"testing"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/genesis"
)

// TestSpecificationHasTheVersions holds the table of formats against what is written.
func TestSpecificationHasTheVersions(t *testing.T) {
	key := sig.NewKey([32]byte{1})
	g, err := genesis.New(genesis.Genesis{
		ChainID: "x", Ordering: genesis.Ordering{Type: "solo", Orderer: genesis.PeerID(key.Public())},
		Administrators: genesis.Administrators{Keys: []string{genesis.PeerID(key.Public())}, Threshold: 1}, Admission: genesis.Admission{Type: "open"}, Coding: genesis.ReedSolomon,
	})
	if err != nil {
		t.Fatal(err)
	}
	tx := key.SignTx(g.ID(), block.TxFields{Expiry: 9})
	header := func(nanos int64) block.SignedHeader {
		return key.SignHeader(block.Draft(g.ID(), g.BlockLimits(), block.Tip{ID: g.ID()}, nanos, key.Public(), []*block.Tx{tx}))
	}
	a, b := header(1), header(2)
	want := map[string]string{
		"genesis": fmt.Sprint(g.Version), "transaction": fmt.Sprint(tx.Bytes()[0]), "header": fmt.Sprint(a.Bytes()[0]),
		"evidence": fmt.Sprint(chain.Equivocation(a, b).Encode()[0]),
	}
	for format, in := range map[string]struct{ file, magic string }{"journal": {"mempool/record.go", "GVJ"}, "lock": {"ordering/lockformat.go", "GVL"},
		"log of Raft": {"ordering/wal/record.go", "GVR"}, "log of IBFT": {"ordering/votelog.go", "GVB"}} {
		text, err := os.ReadFile(in.file)
		if err != nil {
			t.Fatal(err)
		}
		m := regexp.MustCompile(`"` + in.magic + `\\x0(\d)"`).FindSubmatch(text) // the first is what is written
		if m == nil {
			t.Fatalf("%s: no %q with a version", in.file, in.magic)
		}
		want[format] = string(m[1])
	}
	page, err := os.ReadFile("docs/spec/limits.md")
	if err != nil {
		t.Fatal(err)
	}
	for format, version := range want {
		if row := `(?m)^\| [^|]*\[` + format + `\][^|]* \| ` + version + `\b`; !regexp.MustCompile(row).Match(page) {
			t.Errorf("docs/spec/limits.md, Format versions: version %s of %s is written, and no row says so", version, format)
		}
	}
}
