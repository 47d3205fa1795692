package outcomes

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/internal/app/certificate"
	"grapevine/internal/test/testkit"
)

func someConviction() *Conviction {
	key := sig.NewKey([32]byte{1})
	outcome := certificate.Outcome{State: certificate.State{Height: 5, Block: block.ID{5}, Hash: []byte{0xab, 0xcd}}}
	return &Conviction{outcome, certificate.Signatures{key.Public(): certificate.OfOutcome(outcome).Sign(key, block.ID{})}, 500}
}

func TestDamagedConvictionIsRefusedByName(t *testing.T) {
	dir := t.TempDir()
	c := someConviction()
	testkit.NoError(t, writeConviction(dir, c))
	if got := testkit.Must(ReadConviction(dir, block.ID{})); !reflect.DeepEqual(got, c) {
		t.Errorf("read %+v, want %+v", got, c)
	}

	path := filepath.Join(dir, ConvictionFile)
	for _, damaged := range [][]byte{nil, c.text()[:200], append(c.text(), 'x'), bytes.Replace(c.text(), []byte("abcd"), []byte("abce"), 1)} {
		testkit.NoError(t, os.WriteFile(path, damaged, 0o644))
		if _, err := ReadConviction(dir, block.ID{}); !strings.Contains(fmt.Sprint(err), path+" is damaged") {
			t.Errorf("%q: %v", damaged, err)
		}
	}
}

func TestOnlyAnotherBranchAbandonsAConviction(t *testing.T) {
	for tip, want := range map[block.Tip]bool{
		{}:                         false,
		{Height: 4, TimeNano: 499}: false,
		{Height: 4, TimeNano: 500}: true,
		{Height: 5, TimeNano: 500, ID: block.ID{5}}: false,
		{Height: 5, TimeNano: 400, ID: block.ID{6}}: true,
	} {
		if got := someConviction().isAbandonedBy(tip); got != want {
			t.Errorf("%+v: %v", tip, got)
		}
	}
}

func FuzzParseConviction(f *testing.F) {
	valid := someConviction()
	f.Add(valid.text())
	f.Fuzz(func(t *testing.T, text []byte) {
		if c, err := parseConviction(text, block.ID{}); err == nil && !c.Outcome.Equal(valid.Outcome) {
			t.Errorf("%q has an outcome that nobody has signed", text)
		}
	})
}
