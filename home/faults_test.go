package home

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"grapevine/block"
	"grapevine/durable"
	"grapevine/internal/files/homefile"
	"grapevine/internal/home/outdir"
	"grapevine/node"
)

var (
	faultSeeds     = flag.Uint64("seeds", 20, "number of cases of TestLargeBackupsUnderFaults")
	firstFaultSeed = flag.Uint64("first-seed", 1, "seed of its first case")
)

// history is a stopped orderer at height 9, and its backup at height 6, in two archives.
type history struct {
	peer    node.Config
	options BackupOptions
	backup  string
	parts   map[uint64]map[string]string // of the home, by height
	tips    map[uint64]block.Tip
}

func newHistory(t *testing.T) *history {
	h := &history{peer: newOrderer(t), backup: filepath.Join(t.TempDir(), "backup"), parts: map[uint64]map[string]string{}, tips: map[uint64]block.Tip{}}
	r := start(t, h.peer)
	for range 2 {
		r.grow(t, 3)
		r.backUp(t, h.backup)
	}
	h.parts[6], h.tips[6] = partsOf(t, h.peer.Dir), r.Tip()
	r.grow(t, 3)
	r.stop()
	h.parts[9], h.tips[9] = partsOf(t, h.peer.Dir), r.Tip()
	_, h.options = stoppedChain(t, h.peer)
	return h
}

// Whatever happens to a backup, Restore gives the same peer and chain, or fails and names the file. An update is killed, fails or overlaps
// with others at any step; any file is deleted, cut or changed; and the restore is interrupted too. VerifyBackup agrees with Restore, and
// the next update makes the backup whole, or names the file.
func TestLargeBackupsUnderFaults(t *testing.T) {
	h := newHistory(t)
	seeds := []uint64{171} // the disk is full when an archive has its name already
	for i := range *faultSeeds {
		seeds = append(seeds, *firstFaultSeed+i)
	}
	for _, seed := range seeds {
		if t.Failed() {
			return
		}
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			c := faultCase{history: h, t: t, random: rand.New(rand.NewPCG(seed, 0)), dir: copyOf(t, h.backup)}
			c.disturbedUpdate(int(seed % 5))
			damaged := c.damage(int(seed % 4))
			c.checkRestore(damaged)
			c.checkUpdate(damaged)
		})
	}
}

type faultCase struct {
	*history
	t      *testing.T
	random *rand.Rand
	dir    string // the backup
}

// disturb runs an operation twice: to count its changes of the disk, and with a fault at one of them. The fault replaces the step.
func (c *faultCase) disturb(trial, operation func() error, fault func(do func() error) error) error {
	defer func() { outdir.Steps = nil }()
	steps := 0
	outdir.Steps = func(_ string, do func() error) error { steps++; return do() }
	must(c.t, trial())
	left := c.random.IntN(steps)
	outdir.Steps = func(step string, do func() error) error {
		if left--; left != -1 {
			return do()
		}
		c.t.Logf("fault at a step %q", step)
		return fault(do)
	}
	return operation()
}

func (c *faultCase) update(ctx context.Context, dir string) (Info, error) {
	return Backup(ctx, c.peer, dir, c.options)
}

func (c *faultCase) disturbedUpdate(kind int) {
	t := c.t
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	killed := ""
	faults := []func(do func() error) error{
		func(do func() error) error { err := do(); killed = copyOf(t, c.dir); return err },
		func(func() error) error { return syscall.ENOSPC },
		func(do func() error) error { return errors.Join(do(), syscall.EIO) },
		func(do func() error) error { cancel(); return do() },
		func(do func() error) error {
			isLocked := slices.Contains(names(t, c.dir), outdir.LockName("backup"))
			if _, err := c.update(ctx, c.dir); isLocked || err != nil {
				wantError(t, err, ErrRefused, "another backup")
			}
			_, _, err := VerifyBackup(ctx, c.dir, nil, nil)
			must(t, err)
			return do()
		},
	}
	trial := func() error { _, err := c.update(ctx, copyOf(t, c.dir)); return err }
	err := c.disturb(trial, func() error { _, err := c.update(ctx, c.dir); return err }, faults[kind])
	t.Logf("update with fault %d: %v", kind, err)
	c.wantNoTemporaryFiles()
	info, _, verifyErr := VerifyBackup(t.Context(), c.dir, nil, nil)
	if verifyErr != nil || err == nil && info.Height != 9 {
		t.Fatalf("the backup has height %d, %v", info.Height, verifyErr)
	}
	if added := slices.Contains(names(t, c.dir), archiveName(7)); errors.Is(err, syscall.ENOSPC) && added && info.Height == 6 {
		t.Fatal("the failed update still takes disk space")
	}
	if killed != "" {
		c.dir = killed
	}
}

// wantNoTemporaryFiles checks all files but the given ones.
func (c *faultCase) wantNoTemporaryFiles(but ...string) {
	c.t.Helper()
	all := slices.DeleteFunc(names(c.t, c.dir), func(name string) bool { return slices.Contains(but, name) })
	if slices.ContainsFunc(all, func(name string) bool { return strings.HasSuffix(name, durable.Unfinished) || name[0] == '.' }) {
		c.t.Fatalf("temporary files remain: %q", all)
	}
}

// damage deletes, cuts or changes a file, and returns its name. It returns "" if it has done nothing.
func (c *faultCase) damage(kind int) string {
	all := append(names(c.t, c.dir), homefile.BackupTar, homefile.BackupTar) // it has the most parts
	name := all[c.random.IntN(len(all))]
	path := filepath.Join(c.dir, name)
	raw, _ := os.ReadFile(path)
	if kind == 0 {
		return ""
	}
	if kind == 1 || len(raw) == 0 {
		c.t.Logf("%s is deleted", name)
		must(c.t, os.RemoveAll(path))
		return name
	}
	at := c.random.IntN(len(raw))
	for kind == 3 && raw[at] == 0 && c.random.IntN(20) > 0 { // most of home.tar is padding
		at = c.random.IntN(len(raw))
	}
	c.t.Logf("%s has the damage %d at byte %d of %d", name, kind, at, len(raw))
	if raw[at] ^= 1 << c.random.IntN(8); kind == 2 {
		raw = raw[:at]
	}
	must(c.t, os.WriteFile(path, raw, 0o600))
	return name
}

func (c *faultCase) checkRestore(damaged string) {
	t, home := c.t, filepath.Join(c.t.TempDir(), "restored")
	verified, _, verifyErr := VerifyBackup(t.Context(), c.dir, c.peer.Genesis, nil)
	if verifyErr == nil && c.random.IntN(2) == 0 {
		home = c.interruptedRestore(home)
	}
	info, err := Restore(t.Context(), c.dir, home, RestoreOptions{})
	if damaged != "" && verifyErr != nil {
		wantError(t, verifyErr, ErrInvalid, damaged)
		wantError(t, err, ErrInvalid, damaged)
		if _, err := os.Stat(home); err == nil {
			t.Fatal("the failed restore has left a home")
		}
		return
	}
	must(t, errors.Join(verifyErr, err))
	if info.Height != verified.Height || info.First != 1 || len(info.Warnings) > 0 {
		t.Fatalf("it has verified %+v, and restored %+v", verified, info)
	}
	wantHome(t, home, c.parts[info.Height], c.tips[info.Height])
}

// interruptedRestore returns a home into which a restore has failed or was killed, before it has written the key.
func (c *faultCase) interruptedRestore(home string) string {
	t, killed := c.t, ""
	restoreInto := func(home string) func() error {
		return func() error { _, err := Restore(t.Context(), c.dir, home, RestoreOptions{}); return err }
	}
	c.disturb(restoreInto(t.TempDir()), restoreInto(home), func(do func() error) error {
		if _, err := os.Stat(home); err == nil && c.random.IntN(2) == 0 {
			killed = copyOf(t, home)
		}
		return syscall.ENOSPC
	})
	if killed != "" {
		home = killed
	}
	if _, err := os.Stat(filepath.Join(home, homefile.Key)); err == nil { // whoever has the key has everything
		info, _, err := VerifyBackup(t.Context(), c.dir, nil, nil)
		must(t, err)
		wantHome(t, home, c.parts[info.Height], c.tips[info.Height])
		return t.TempDir()
	}
	return home
}

func (c *faultCase) checkUpdate(damaged string) {
	t := c.t
	_, _, fault := VerifyBackup(t.Context(), c.dir, nil, nil)
	before := names(t, c.dir)
	info, err := c.update(t.Context(), c.dir)
	if err != nil && damaged != "" {
		wantError(t, err, ErrInvalid, damaged, "delete the file")
		c.wantNoTemporaryFiles(before...) // those of a killed run may remain until an update succeeds
		must(t, os.Remove(filepath.Join(c.dir, damaged)))
		info, err = c.update(t.Context(), c.dir)
	}
	must(t, err)
	if fault != nil && !strings.Contains(strings.Join(info.Warnings, "\n"), damaged) {
		t.Fatalf("the warnings %q do not name %s", info.Warnings, damaged)
	}
	c.wantNoTemporaryFiles()
	if info, v, err := VerifyBackup(t.Context(), c.dir, nil, nil); err != nil || info.Height != 9 || v.Tip != c.tips[9] || v.Blocks != 9 {
		t.Fatalf("after the update the backup has %+v and %+v, %v", info, v, err)
	}
}

func TestNewerManifestAsksForAnUpgrade(t *testing.T) {
	_, err := decodeManifest([]byte(`{"version": 2, "files": []}`))
	if err == nil || !strings.Contains(err.Error(), "upgrade") {
		t.Errorf("the error is %v", err)
	}
}

// No changed bit of backup.json is read as another backup, or as one of an earlier release, which has no checksums.
func TestEachBitOfTheManifest(t *testing.T) {
	raw, err := manifest{Info: Info{Version: formatVersion, Height: 6}, Archives: map[string]string{"a": "b"}, Files: map[string]string{"c": "d"}}.encode()
	must(t, err)
	_, err = decodeManifest(raw)
	must(t, err)
	for bit := range 8 * len(raw) {
		changed := slices.Clone(raw)
		changed[bit/8] ^= 1 << (bit % 8)
		if _, err := decodeManifest(changed); err == nil {
			t.Fatalf("this is accepted:\n%s", changed)
		}
	}
}
