package archive

import (
	"bytes"
	"context"
	"errors"
	"iter"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/durable"
	"grapevine/genesis"
	"grapevine/internal/home/outdir"
	"grapevine/internal/test/testkit"
	"grapevine/ledger"
)

var ordererKey = sig.NewKey([32]byte{1})

func soloGenesis(t *testing.T, name string) *genesis.Genesis {
	t.Helper()
	g, err := genesis.New(genesis.Genesis{
		ChainID: name, Ordering: genesis.Ordering{Type: "solo", Orderer: genesis.PeerID(ordererKey.Public())},
		Admission: genesis.Admission{Type: "open"}, Limits: genesis.Limits{MaxLifetime: 10},
	})
	must(t, err)
	return g
}

var must = testkit.NoError

// grown returns a ledger in memory, whose blocks have three transactions with a payload.
func grown(t *testing.T, g *genesis.Genesis, blocks int, payload string) *ledger.Ledger {
	t.Helper()
	l, err := ledger.Open(ledger.Config{Genesis: g})
	must(t, err)
	t.Cleanup(func() { l.Close() })
	for range blocks {
		s, txs := l.State(), make([]*block.Tx, 3)
		for i := range txs {
			txs[i] = ordererKey.SignTx(g.ID(), block.TxFields{Nonce: s.Tip.Height*10 + uint64(i), Expiry: s.Tip.Height + 5, Payload: []byte(payload)})
		}
		must(t, l.Append(block.New(ordererKey.SignHeader(s.Draft(s.Tip.TimeNano+1, ordererKey.Public(), txs)), txs)))
	}
	return l
}

// exported exports a ledger into a new directory, in files of five blocks. File returns the path of the one that begins at a height.
func exported(t *testing.T, l *ledger.Ledger) (dir string, file func(first uint64) string) {
	t.Helper()
	dir = filepath.Join(t.TempDir(), "archive [1]")
	_, err := Export(t.Context(), FromLedger(l), dir, ExportOptions{MaxBlocks: 5})
	must(t, err)
	return dir, func(first uint64) string { return filepath.Join(dir, fileName(first)) }
}

// wantError checks the kind of an error, and parts of its text.
func wantError(t *testing.T, err, kind error, texts ...string) {
	t.Helper()
	if !errors.Is(err, kind) || slices.ContainsFunc(texts, func(s string) bool { return !strings.Contains(err.Error(), s) }) {
		t.Errorf("the error is %v: want %v with %q", err, kind, texts)
	}
}

func flip(t *testing.T, path string, fromEnd int) {
	t.Helper()
	raw, err := os.ReadFile(path)
	must(t, err)
	raw[len(raw)-fromEnd] ^= 2
	must(t, os.WriteFile(path, raw, 0o644))
}

// Archives also add blocks before the first one of a ledger.
func TestImportOfEarlierBlocks(t *testing.T) {
	g := soloGenesis(t, "earlier")
	dir, file := exported(t, grown(t, g, 25, "x"))
	cfg := ledger.Config{Dir: t.TempDir(), Genesis: g}
	l, err := ledger.Open(cfg)
	must(t, err)
	defer l.Close()
	add := func(blocks, base uint64, o ImportOptions, paths ...string) {
		t.Helper()
		if got, err := Import(t.Context(), l, paths, o); err != nil || got != (Imported{blocks, 3 * blocks}) || l.Base() != base || l.Tip().Height != 25 {
			t.Fatalf("imported %+v, %v, and the base is %d: want %d blocks and base %d", got, err, l.Base(), blocks, base)
		}
	}
	add(10, 16, ImportOptions{SkipEarlier: true}, file(16), file(21))
	_, err = Import(t.Context(), l, []string{file(6)}, ImportOptions{})
	wantError(t, err, ErrRefused, "begins at height 16, and the files end at height 10")
	_, err = Import(t.Context(), l, []string{file(1), file(11)}, ImportOptions{})
	wantError(t, err, ErrRefused, "the files do not have the blocks from 6 to 10")
	add(10, 6, ImportOptions{}, file(6), file(11))
	add(5, 1, ImportOptions{}, dir)
	add(0, 1, ImportOptions{}, dir)
	must(t, l.Close())
	if r, err := ledger.VerifyFrom(cfg, nil); err != nil || r.Blocks != 25 {
		t.Errorf("the ledger has %d valid blocks, %v", r.Blocks, err)
	}
}

// The import for a backup ends within an archive.
func TestImportUpToAHeight(t *testing.T) {
	g := soloGenesis(t, "last")
	dir, _ := exported(t, grown(t, g, 10, "x"))
	l := grown(t, g, 0, "")
	for _, last := range []uint64{7, 5, 9} {
		if _, err := Import(t.Context(), l, []string{dir}, ImportOptions{Last: last}); err != nil || l.Tip().Height != max(last, 7) {
			t.Errorf("after the import up to height %d the ledger ends at height %d, %v", last, l.Tip().Height, err)
		}
	}
}

// An import does not pass over a file because a damaged height says that the ledger has its blocks.
func TestImportNamesADamagedHeight(t *testing.T) {
	g := soloGenesis(t, "height")
	dir, file := exported(t, grown(t, g, 10, "x"))
	flip(t, file(6), endSize-11) // it ends at height 8
	_, err := Import(t.Context(), grown(t, g, 8, "x"), []string{dir}, ImportOptions{})
	wantError(t, err, ErrInvalid, file(6))
}

// Whichever byte of an archive is changed, the import names the file as invalid.
func TestImportNamesAnyDamage(t *testing.T) {
	g := soloGenesis(t, "damage")
	dir, file := exported(t, grown(t, g, 6, "x"))
	info, err := os.Stat(file(6))
	must(t, err)
	l := grown(t, g, 5, "x")
	for fromEnd := int(info.Size()); fromEnd > 0; fromEnd -= 13 {
		flip(t, file(6), fromEnd)
		_, err := Import(t.Context(), l, []string{dir}, ImportOptions{})
		wantError(t, err, ErrInvalid, file(6))
		flip(t, file(6), fromEnd)
	}
}

// Two branches of a chain, each of which is valid, do not go together, whichever is longer.
func TestTwoBranches(t *testing.T) {
	g := soloGenesis(t, "branches")
	dir, _ := exported(t, grown(t, g, 5, "x"))
	long, short := grown(t, g, 7, "another branch"), grown(t, g, 2, "another branch")
	_, err := Export(t.Context(), FromLedger(long), dir, ExportOptions{})
	wantError(t, err, ErrRefused, "at height 5, and this chain has", "name another directory")
	_, err = Export(t.Context(), FromLedger(short), dir, ExportOptions{})
	wantError(t, err, ErrRefused, "at height 2, and this chain has")
	_, err = Import(t.Context(), long, []string{dir}, ImportOptions{})
	wantError(t, err, ErrInvalid, "fork", dir)

	_, other := exported(t, long)
	_, err = Verify(t.Context(), g, []string{other(6)}, nil)
	must(t, err)
	_, err = Verify(t.Context(), g, []string{other(6), dir}, nil)
	wantError(t, err, ErrInvalid, "height 6", "fork")
}

// An intact archive of another network is not called damaged.
func TestVerifyWithAnotherGenesis(t *testing.T) {
	g := soloGenesis(t, "one")
	dir, _ := exported(t, grown(t, g, 1, "x"))
	v, err := Verify(t.Context(), soloGenesis(t, "another"), []string{dir}, nil)
	if wantError(t, err, ErrInvalid, "is intact", g.ID().String()); v.Invalid != "" {
		t.Errorf("%s is called invalid", v.Invalid)
	}
}

// An export that succeeds leaves a whole chain: it writes a missing file again, names a damaged one, and ignores the files of macOS.
func TestExportChecksTheDirectory(t *testing.T) {
	g := soloGenesis(t, "whole")
	l := grown(t, g, 25, "x")
	dir, file := exported(t, l)
	must(t, os.WriteFile(filepath.Join(dir, "._"+fileName(1)), []byte("\x00\x05\x16\x07"), 0o644))
	flip(t, file(6), 300)
	_, err := Export(t.Context(), FromLedger(l), dir, ExportOptions{})
	wantError(t, err, ErrInvalid, file(6))
	must(t, os.Remove(file(6)))

	pruned := grown(t, g, 0, "")
	_, err = Import(t.Context(), pruned, []string{file(16), file(21)}, ImportOptions{SkipEarlier: true})
	must(t, err)
	_, err = Export(t.Context(), FromLedger(pruned), dir, ExportOptions{})
	wantError(t, err, ErrInvalid, file(6), "from 6 to 10")

	must(t, os.Remove(file(1))) // old files may be moved away
	must(t, os.Remove(file(16)))
	for _, c := range []struct {
		earlier bool
		added   uint64
	}{{false, 16}, {true, 1}} {
		if e, err := Export(t.Context(), FromLedger(l), dir, ExportOptions{Earlier: c.earlier}); err != nil || len(e.Added) != 1 || e.Added[0].Path != file(c.added) {
			t.Errorf("it has added %v, %v: want %s", e.Added, err, file(c.added))
		}
	}
	if v, err := Verify(t.Context(), g, []string{dir}, nil); err != nil || v.Blocks != 25 {
		t.Errorf("%d blocks are valid, %v", v.Blocks, err)
	}
}

// A second export at the same time is refused. One that fails leaves no temporary file, and removes that of one that was killed.
func TestExportFailsCleanly(t *testing.T) {
	from, dir := FromLedger(grown(t, soloGenesis(t, "clean"), 10, "x")), t.TempDir()
	must(t, os.WriteFile(filepath.Join(dir, fileName(77)+durable.Unfinished), nil, 0o644))
	syncs := 0
	outdir.Steps = func(step string, do func() error) error {
		if step != durable.StepSync {
			return do()
		}
		if syncs++; syncs > 1 {
			return syscall.ENOSPC
		}
		_, err := Export(t.Context(), from, dir, ExportOptions{})
		wantError(t, err, ErrRefused, "another export")
		return do()
	}
	defer func() { outdir.Steps = nil }()
	_, err := Export(t.Context(), from, dir, ExportOptions{MaxBlocks: 5})
	wantError(t, err, syscall.ENOSPC, fileName(6))
	if left, err := os.ReadDir(dir); err != nil || len(left) != 1 || left[0].Name() != fileName(1) {
		t.Errorf("the directory has %v, %v: want the first archive alone", left, err)
	}
}

// changedSource is a source whose stream of blocks is faulty.
type changedSource struct {
	Source
	blocks []chain.Sealed
}

func (s changedSource) Blocks(context.Context, uint64) iter.Seq2[chain.Sealed, error] {
	return func(yield func(chain.Sealed, error) bool) {
		for i := 0; i < len(s.blocks) && yield(s.blocks[i], nil); i++ {
		}
	}
}

// A damaged block, or a stream that ends early, gives no archive.
func TestExportOfAFaultySource(t *testing.T) {
	g := soloGenesis(t, "faulty")
	l := grown(t, g, 1, "x")
	good, err := l.Block(1)
	must(t, err)
	other, err := grown(t, g, 1, "y").Block(1)
	must(t, err)
	for want, blocks := range map[string][]chain.Sealed{"has ended before height 1": nil, "not those of its header": {{Block: block.New(good.SignedHeader, other.Txs)}}} {
		if e, err := Export(t.Context(), changedSource{FromLedger(l), blocks}, t.TempDir(), ExportOptions{}); err == nil || !strings.Contains(err.Error(), want) || len(e.Files) > 0 {
			t.Errorf("it has written %v, %v: want %q", e.Files, err, want)
		}
	}
}

// In a network with several orderers, a block without its seal is not valid.
func TestArchivesNeedSeals(t *testing.T) {
	keys := []sig.Key{sig.NewKey([32]byte{1}), sig.NewKey([32]byte{2})}
	slices.SortFunc(keys, func(a, b sig.Key) int { return strings.Compare(a.Public().String(), b.Public().String()) })
	ids := []string{genesis.PeerID(keys[0].Public()), genesis.PeerID(keys[1].Public())}
	g, err := genesis.New(genesis.Genesis{
		ChainID: "two", Ordering: genesis.Ordering{Type: "raft", Orderers: genesis.NewPeerList(ids...)}, Admission: genesis.Admission{Type: "open"},
		Administrators: genesis.Administrators{Keys: ids[:1], Threshold: 1},
	})
	if err != nil {
		t.Fatal(err)
	}
	txs := []*block.Tx{keys[0].SignTx(g.ID(), block.TxFields{Expiry: 9})}
	b := block.New(keys[1].SignHeader(chain.AtGenesis(g).Draft(1, keys[1].Public(), txs)), txs)
	id := b.ID()
	seal := &block.Seal{Kind: block.SealByOrderers, Signers: 3}
	for _, key := range keys {
		seal.Signatures = append(seal.Signatures, key.Sign(block.DomainSeal, g.ID(), id[:]))
	}
	for want, s := range map[string]*block.Seal{"": seal, "it has no seal, and 2 orderers must sign it": nil} {
		var raw bytes.Buffer
		w, err := NewWriter(&raw, Header{Network: g.ID(), First: 1})
		if err == nil {
			err = errors.Join(w.Add(chain.Sealed{Block: b, Seal: s}), w.Close())
		}
		if err != nil {
			t.Fatal(err)
		}
		dir := t.TempDir()
		must(t, os.WriteFile(filepath.Join(dir, fileName(1)), raw.Bytes(), 0o644))
		if res, err := Verify(t.Context(), g, []string{dir}, nil); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("with the seal %v the result is %+v, %v", s, res, err)
		}
	}
}
