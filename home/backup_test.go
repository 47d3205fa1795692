package home

import (
	"archive/tar"
	"bytes"
	"encoding/json"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"grapevine/archive"
	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/internal/app/certificate"
	"grapevine/internal/app/results"
	"grapevine/internal/files/dirglob"
	"grapevine/internal/files/homefile"
	"grapevine/internal/test/testkit"
	"grapevine/ledger"
)

// These tests share one peer, since it takes most of their time.
func TestBackups(t *testing.T) {
	testkit.Slow(t)
	h := newHistory(t)
	for name, test := range map[string]func(*testing.T){
		"of another peer": h.testOtherPeer, "into a home": h.testIntoAHome, "of a stopped peer": h.testStoppedPeer, "of a damaged home": h.testDamagedHome,
		"of a peer that is behind": h.testBehind, "of a part of the chain": h.testPartOfTheChain, "by root": h.testByRoot,
		"of an earlier release": h.testEarlierRelease, "over other files": h.testOverOtherFiles,
		"of the tip alone": h.testOnlyTheTip, "of a peer that is behind and has no lock": h.testBehindWithoutLock,
		"of an orderer that has lost its lock": h.testLostLock,
	} {
		t.Run(name, test)
	}
}

// A backup never replaces that of another peer, also if its home.tar is lost, or an earlier release has written it.
func (h *history) testOtherPeer(t *testing.T) {
	other := newPeer(t, sig.NewKey([32]byte{2}), h.peer.Genesis)
	lost, earlier := copyOf(t, h.backup), h.earlierRelease(t)
	must(t, os.Remove(filepath.Join(lost, homefile.BackupTar)))
	for _, dir := range []string{h.backup, lost, earlier} {
		before := tree(t, dir)
		_, err := Backup(t.Context(), other, dir, BackupOptions{})
		wantError(t, err, ErrRefused, "has the backup of peer")
		if after := tree(t, dir); after != before {
			t.Errorf("the backup was\n%s\nand is\n%s", before, after)
		}
	}
}

// Neither a backup nor an export writes into a home, by whatever path.
func (h *history) testIntoAHome(t *testing.T) {
	other, link := newPeer(t, sig.NewKey([32]byte{2}), h.peer.Genesis), filepath.Join(t.TempDir(), "link")
	must(t, os.Symlink(filepath.Join(h.peer.Dir, homefile.Ledger), link))
	before := tree(t, h.peer.Dir) + tree(t, other.Dir)
	for _, dir := range []string{other.Dir, h.peer.Dir, filepath.Join(other.Dir, "a", "b"), link, filepath.Join(link, "new")} {
		_, err := Backup(t.Context(), h.peer, dir, h.options)
		wantError(t, err, ErrRefused, "the home of a peer")
		_, err = archive.Export(t.Context(), h.options.Chain, dir, archive.ExportOptions{})
		wantError(t, err, ErrRefused, "the home of a peer")
	}
	if after := tree(t, h.peer.Dir) + tree(t, other.Dir); after != before {
		t.Errorf("the homes were\n%s\nand are\n%s", before, after)
	}
}

// The backup of a stopped peer changes nothing in its home, which may be read-only. The files of macOS make no difference anywhere.
func (h *history) testStoppedPeer(t *testing.T) {
	peer, dir, home := h.peer, t.TempDir(), t.TempDir()
	peer.Dir = copyOf(t, peer.Dir)
	litter := func(dir string, names ...string) {
		for _, name := range names {
			must(t, os.WriteFile(filepath.Join(dir, name), []byte("\x00\x05\x16\x07"), 0o644))
		}
	}
	litterBeside(t, peer.Dir)
	litter(dir, ".DS_Store", "._"+archiveName(1), "._home.tar", "._backup-of-somebody")
	before := tree(t, peer.Dir)
	_, err := Backup(t.Context(), peer, dir, BackupOptions{})
	must(t, err)
	if after := tree(t, peer.Dir); after != before {
		t.Errorf("the home was\n%s\nand is\n%s", before, after)
	}
	litter(home, ".DS_Store")
	_, err = Restore(t.Context(), dir, home, RestoreOptions{})
	must(t, err)
	wantHome(t, home, h.parts[9], h.tips[9])
	if tip := start(t, peer).Tip(); tip != h.tips[9] {
		t.Errorf("among the files of macOS the node starts at %v", tip)
	}
}

// A home with which no node would start does not replace a good backup.
func (h *history) testDamagedHome(t *testing.T) {
	journal, err := segments(h.peer.Dir)
	must(t, err)
	for _, name := range []string{homefile.Lock, journal[0], homefile.Owner} {
		peer := h.peer
		peer.Dir = copyOf(t, peer.Dir)
		must(t, os.WriteFile(filepath.Join(peer.Dir, name), bytes.Repeat([]byte("damage"), 30), 0o600))
		before := tree(t, h.backup)
		_, err := Backup(t.Context(), peer, h.backup, h.options)
		if wantError(t, err, ErrInvalid, filepath.Join(peer.Dir, name)); tree(t, h.backup) != before {
			t.Errorf("with a damaged %s the backup has changed", name)
		}
	}
}

// A home that was made anew with the same key does not replace the backup that has the chain.
func (h *history) testBehind(t *testing.T) {
	_, err := Backup(t.Context(), newOrderer(t), copyOf(t, h.backup), BackupOptions{})
	wantError(t, err, ErrRefused, "reaches height 6, and this peer only height 0")
}

// A peer without the first blocks is restored as it is. If the blocks are too few for that, all commands say so, and Restore reports the
// height 0. Blocks that the peer fetches later are added, and lost ones that it does not have are named.
func (h *history) testPartOfTheChain(t *testing.T) {
	whole, err := ledger.Open(ledger.Config{Genesis: h.peer.Genesis})
	must(t, err)
	defer whole.Close()
	for key := h.peer.Key; whole.Tip().Height < 14; {
		s := whole.State()
		txs := []*block.Tx{key.SignTx(h.peer.Genesis.ID(), block.TxFields{Expiry: s.Tip.Height + 1})}
		must(t, whole.Append(block.New(key.SignHeader(s.Draft(s.Tip.TimeNano+1, key.Public(), txs)), txs)))
	}
	e, err := archive.Export(t.Context(), archive.FromLedger(whole), t.TempDir(), archive.ExportOptions{MaxBlocks: 1})
	must(t, err)
	peer, dir := newPeer(t, sig.NewKey([32]byte{2}), h.peer.Genesis), t.TempDir()
	must(t, os.WriteFile(filepath.Join(peer.Dir, homefile.Lock), []byte(partsOf(t, newOrderer(t).Dir)[homefile.Lock]), 0o600)) // as of one of several orderers
	from := func(base int) BackupOptions {
		l, err := ledger.Open(ledger.Config{Genesis: peer.Genesis})
		must(t, err)
		t.Cleanup(func() { l.Close() })
		_, err = archive.Import(t.Context(), l, paths(e.Files[base-1:]), archive.ImportOptions{SkipEarlier: true})
		must(t, err)
		return BackupOptions{Chain: archive.FromLedger(l)}
	}
	for _, c := range []struct{ base, warnings, first, height int }{{5, 1, 0, 0}, {3, 0, 4, 14}} {
		o := from(c.base)
		if c.height == 0 {
			_, err := Backup(t.Context(), peer, dir, o)
			wantError(t, err, ErrRefused, "--allow-no-chain")
			o.AllowNoChain = true
		}
		saved, err := Backup(t.Context(), peer, dir, o)
		must(t, err)
		home := t.TempDir()
		got, err := Restore(t.Context(), dir, home, RestoreOptions{})
		if err != nil || len(saved.Warnings) != c.warnings || len(got.Warnings) != c.warnings || int(got.First) != c.first || int(got.Height) != c.height {
			t.Fatalf("with base %d it has saved %+v and restored %+v, %v", c.base, saved, got, err)
		}
		if hasLock := partsOf(t, home)[homefile.Lock] != ""; hasLock != (c.height > 0) {
			t.Errorf("a ledger at height %d has the lock of a new orderer: %t", c.height, hasLock)
		}
	}
	must(t, os.Remove(filepath.Join(dir, archiveName(4))))
	_, err = Backup(t.Context(), peer, dir, from(5))
	wantError(t, err, ErrInvalid, archiveName(4))
}

// What root backs up belongs to the owner of the home. What root restores belongs to the owner of the directory, or else of the backup.
func (h *history) testByRoot(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("for root alone")
	}
	const user, other = 61184, 61185 // IDs that no account has
	wantOwner := func(dir string, uid uint32) {
		must(t, filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
			if err == nil && info.Sys().(*syscall.Stat_t).Uid != uid {
				t.Errorf("%s does not belong to user %d", path, uid)
			}
			return err
		}))
	}
	peer, parent, existing, created := h.peer, filepath.Join(t.TempDir(), "backups"), t.TempDir(), filepath.Join(t.TempDir(), "new")
	peer.Dir = copyOf(t, peer.Dir)
	must(t, os.Chown(peer.Dir, user, user))
	must(t, os.Chown(existing, other, other))
	dir := filepath.Join(parent, "alice")
	_, err := Backup(t.Context(), peer, dir, h.options)
	must(t, err)
	wantOwner(parent, user)
	for home, uid := range map[string]uint32{existing: other, created: user} {
		_, err := Restore(t.Context(), dir, home, RestoreOptions{})
		must(t, err)
		wantOwner(home, uid)
	}
	must(t, os.Symlink(filepath.Join(existing, homefile.Key), filepath.Join(peer.Dir, homefile.Evidence)))
	_, err = Backup(t.Context(), peer, dir, h.options) // it would give the user a file of another one
	wantError(t, err, syscall.ELOOP, homefile.Evidence)
}

// rewriteTar changes the files in the home.tar of a backup.
func rewriteTar(t *testing.T, dir string, change func(name string, content []byte) []byte) {
	t.Helper()
	from, err := openTar(dir)
	must(t, err)
	defer from.close()
	var out bytes.Buffer
	w := tarWriter{tar.NewWriter(&out), map[string]string{}}
	must(t, from.each(func(name string, r io.Reader) error {
		content, err := io.ReadAll(r)
		must(t, err)
		return w.addBytes(name, change(name, content))
	}))
	must(t, w.tar.Close())
	must(t, os.WriteFile(from.file.Name(), out.Bytes(), 0o600))
}

// earlierRelease returns a copy of the backup as d6b3c6d wrote it: without checksums, a list of archives, and the peer's mark.
func (h *history) earlierRelease(t *testing.T) string {
	dir := copyOf(t, h.backup)
	rewriteTar(t, dir, func(name string, content []byte) []byte {
		if name != manifestName {
			return content
		}
		var fields map[string]any
		must(t, json.Unmarshal(content, &fields))
		must(t, os.Remove(filepath.Join(dir, homefile.BackupMarkPrefix+fields["peer_id"].(string))))
		for _, added := range []string{"first", "archives", "files", "checksum"} {
			delete(fields, added)
		}
		content, err := json.Marshal(fields)
		must(t, err)
		return content
	})
	return dir
}

// A backup of an earlier release is restored and updated, and damage that shows without checksums is named.
func (h *history) testEarlierRelease(t *testing.T) {
	home := t.TempDir()
	_, err := Restore(t.Context(), h.earlierRelease(t), home, RestoreOptions{})
	must(t, err)
	wantHome(t, home, h.parts[6], h.tips[6])
	for _, part := range []string{homefile.Key, homefile.Lock, homefile.Genesis, manifestName} {
		dir := h.earlierRelease(t)
		rewriteTar(t, dir, func(name string, content []byte) []byte {
			if name == part {
				content[0] ^= 1
			}
			return content
		})
		_, err := Restore(t.Context(), dir, t.TempDir(), RestoreOptions{})
		wantError(t, err, ErrInvalid, homefile.BackupTar, part)
	}
	for _, first := range []int{1, 4} {
		dir := h.earlierRelease(t)
		must(t, os.Remove(filepath.Join(dir, archiveName(first))))
		if first == 4 { // without the first one it is like the backup of a peer that has deleted old blocks
			_, _, err = VerifyBackup(t.Context(), dir, nil, nil)
			wantError(t, err, ErrInvalid, archiveName(4), "from 4 to 6")
		}
		_, err := Backup(t.Context(), h.peer, dir, h.options)
		must(t, err)
		if info, v, err := VerifyBackup(t.Context(), dir, nil, nil); err != nil || info.Height != 9 || v.Blocks != 9 {
			t.Errorf("after the update the backup has %+v and %+v, %v", info, v, err)
		}
	}
}

// A restore does not overwrite or mix in a lock, a journal or a ledger that is not from its backup.
func (h *history) testOverOtherFiles(t *testing.T) {
	for _, name := range []string{homefile.Lock, homefile.Journal, homefile.Ledger} {
		home := t.TempDir()
		must(t, os.Rename(filepath.Join(copyOf(t, h.peer.Dir), name), filepath.Join(home, name)))
		_, err := Restore(t.Context(), h.backup, home, RestoreOptions{})
		if wantError(t, err, ErrRefused, name, "is not from this backup"); slices.Contains(names(t, home), homefile.Key) {
			t.Errorf("beside another %s the home has got the key", name)
		}
	}
}

// Each file that a node writes is restored, or homefile.Entries has the reason why not. The source is read for those that this node does
// not write.
func TestNoFileIsSilentlyMissingFromBackups(t *testing.T) {
	peer, dir, home := newOrderer(t), t.TempDir(), t.TempDir()
	peer.API = "127.0.0.1:0"
	r := start(t, peer)
	r.grow(t, 1)
	written := names(t, peer.Dir)
	storeSnapshot(t, peer, certificate.State{Height: 1, Block: r.Tip().ID}, peer.Key)
	store := testkit.Must(results.Open(filepath.Join(peer.Dir, homefile.Results), peer.Genesis.ID()))
	must(t, store.Put(results.AdoptedRecord(1, r.Tip().ID, nil)))
	must(t, store.Close())
	r.stop()
	for _, name := range append(written, names(t, peer.Dir)...) {
		name = strings.TrimSuffix(name, ".new")
		if !slices.ContainsFunc(homefile.Entries, func(e homefile.Entry) bool { return e.Name == name }) {
			t.Errorf("a node writes %s: add it to homefile.Entries", name)
		}
	}
	for _, e := range homefile.Entries {
		if _, err := os.Stat(filepath.Join(peer.Dir, e.Name)); err != nil {
			must(t, os.WriteFile(filepath.Join(peer.Dir, e.Name), nil, 0o600))
		}
	}
	_, err := Backup(t.Context(), peer, dir, BackupOptions{})
	must(t, err)
	_, err = Restore(t.Context(), dir, home, RestoreOptions{})
	must(t, err)
	for _, e := range homefile.Entries {
		if restored := slices.Contains(names(t, home), e.Name); restored != (e.Omitted == "" || e.Name == homefile.Owner || e.Name == homefile.Restored) {
			t.Errorf("%s is restored: %t; the reason for omitting it is %q", e.Name, restored, e.Omitted)
		}
	}

	inDir := regexp.MustCompile(`(?:\bn\.path\(|filepath\.Join\([\w.]*(?:\bc|cfg)\.Dir, )([\w."-]+)\)`)
	table := source(t, "internal/files/homefile")
	for _, pkg := range []string{"node", "p2p", "api"} {
		text := source(t, pkg)
		for _, m := range inDir.FindAllStringSubmatch(text, -1) {
			constant, isDeclared := strings.CutPrefix(m[1], "homefile.")
			if alias := regexp.MustCompile(regexp.QuoteMeta(m[1]) + ` += homefile\.(\w+)`).FindStringSubmatch(text); alias != nil {
				constant, isDeclared = alias[1], true
			}
			if m[1] != "name" && (!isDeclared || !regexp.MustCompile(`\{(Name: )?`+constant+`[,}]`).MatchString(table)) {
				t.Errorf("package %s has %s: declare the name in package homefile, with a row in Entries", pkg, m[0])
			}
		}
	}
}

// source returns the code of a package, without its tests.
func source(t *testing.T, pkg string) (text string) {
	files, err := dirglob.Match(filepath.Join("..", pkg), "*.go")
	must(t, err)
	for _, path := range files {
		if raw, err := os.ReadFile(path); !strings.HasSuffix(path, "_test.go") {
			must(t, err)
			text += string(raw)
		}
	}
	return text
}

// litterBeside puts a file of macOS beside each file below a directory.
func litterBeside(t *testing.T, dir string) {
	for _, name := range names(t, dir) {
		if info, err := os.Stat(filepath.Join(dir, name)); err == nil && info.IsDir() {
			litterBeside(t, filepath.Join(dir, name))
		}
		must(t, os.WriteFile(filepath.Join(dir, "._"+name), bytes.Repeat([]byte("\x00\x05\x16\x07"), 20), 0o644))
	}
}
