package home

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"grapevine/archive"
	"grapevine/durable"
	"grapevine/internal/admin/newhome"
	"grapevine/internal/app/snapshots"
	"grapevine/internal/files/homefile"
	"grapevine/internal/home/outdir"
	"grapevine/internal/text/errkind"
	"grapevine/ledger"
)

// RestoreOptions are the options of Restore. The zero value is valid.
type RestoreOptions struct {
	// Progress is called while the blocks are imported.
	Progress func(done, total uint64)
}

// Restore makes a home from a backup, and returns what it has restored. The directory must not exist, or be empty; a config.toml in it is
// kept. If root calls Restore, the files belong to the owner of the directory, or for a new directory to the owner of the backup.
//
// If a part of the backup is missing or damaged, Restore writes nothing, and the error names the part and matches ErrInvalid. It writes the
// key last, so that no peer starts with an incomplete home. After an interruption, call it again.
//
// The original peer must never run again: two orderers with one key can halt the network.
func Restore(ctx context.Context, backup, dir string, o RestoreOptions) (Info, error) {
	r := &restorer{home: filepath.Clean(dir), options: o}
	if err := r.checkNames(); err != nil { // before the backup is read, which may take long
		return Info{}, err
	}
	var err error
	if r.tar, r.files, err = openBackup(ctx, backup); err != nil {
		return Info{}, err
	}
	defer r.tar.close()
	if r.snapshot, err = r.tar.snapshot(ctx, backup, r.files); err != nil {
		return Info{}, err
	}
	r.results = r.tar.results(backup)
	if err := r.results.verify(ctx); err != nil {
		return Info{}, err
	}
	owner, err := outdir.OwnerOf(dir)
	if errors.Is(err, fs.ErrNotExist) {
		owner, err = outdir.OwnerOf(r.tar.file.Name())
	}
	if err != nil {
		return Info{}, err
	}
	if r.out, err = outdir.Open(dir, 0o700, owner, restoring); err != nil {
		return Info{}, err
	}
	info, err := r.run(ctx)
	return info, errors.Join(err, r.out.Close())
}

// restoring names the operation that locks the home.
const restoring = "restore"

// restorer is the state of Restore.
type restorer struct {
	tar      *homeTar
	files    []archive.File
	snapshot *snapshots.Snapshot // nil: the backup has none
	results  savedResults
	home     string
	out      *outdir.Dir
	options  RestoreOptions
}

func (r *restorer) run(ctx context.Context) (info Info, err error) {
	if err := r.checkNames(); err != nil { // again, since another restore may have ended meanwhile
		return info, err
	}
	if err := r.checkLinks(); err != nil {
		return info, err
	}
	if err := r.checkContents(); err != nil {
		return info, err
	}
	journal := filepath.Join(r.home, homefile.Journal)
	if err := r.out.MkdirAll(journal, 0o700); err != nil {
		return info, err
	}
	if err := r.out.Give(journal); err != nil { // it may have existed, as the root of a volume
		return info, err
	}
	if err := r.writeParts(func(name string) bool { return name != homefile.Key }); err != nil {
		return info, err
	}
	if info, err = r.restoreChain(ctx); err != nil {
		return Info{}, err
	}
	if r.snapshot != nil {
		if err := copySnapshot(ctx, r.snapshot, r.home, r.out); err != nil {
			return Info{}, err
		}
	}
	if err := r.results.restore(ctx, r.home, r.out); err != nil {
		return Info{}, err
	}
	info.Warnings = append(info.Warnings, r.tar.manifest.stateWarnings()...)
	if err := r.writeOwner(); err != nil {
		return Info{}, err
	}
	if err := r.out.Write(filepath.Join(r.home, homefile.Restored), 0o644, func(io.Writer) error { return nil }); err != nil {
		return Info{}, err
	}
	return info, r.writeParts(func(name string) bool { return name == homefile.Key })
}

// writeOwner marks the home as that of a peer that has run, if the backup has a journal. See checkMounted.
func (r *restorer) writeOwner() error {
	if !slices.ContainsFunc(slices.Collect(maps.Keys(r.tar.sums)), isSegment) {
		return nil
	}
	return r.out.Write(filepath.Join(r.home, homefile.Owner), 0o644, func(w io.Writer) error {
		_, err := fmt.Fprintln(w, r.tar.manifest.PeerID)
		return err
	})
}

// checkNames returns an error if the home has a peer, or other files than an interrupted restore leaves.
func (r *restorer) checkNames() error {
	entries, err := os.ReadDir(r.home)
	if errors.Is(err, fs.ErrNotExist) {
		_, err = newhome.Inspect(r.home)
	}
	if err != nil {
		return err
	}
	if slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return e.Name() == homefile.Key }) {
		return errkind.Refusedf("home %s already belongs to a peer, and nothing was changed: name a new directory, or stop that peer and rename its home", r.home)
	}
	written := append([]string{homefile.Owner, homefile.Restored, outdir.LockName(restoring)}, directories...)
	for _, e := range entries {
		name := strings.TrimSuffix(e.Name(), durable.Unfinished)
		if !isPart(name) && !slices.Contains(written, name) && !homefile.IsLitter(name) {
			return errkind.Refusedf("home %s has other files (%s, …): name a new directory", r.home, e.Name())
		}
	}
	return nil
}

// checkLinks returns an error if root would write through a link in another user's home. That user may own the backup too, and could
// then have root create any file. Root's own link to the settings is allowed, as the Debian package makes it.
func (r *restorer) checkLinks() error {
	owner, err := outdir.OwnerOf(r.home)
	if err != nil || !owner.IsServedByRoot() {
		return err
	}
	for _, name := range append([]string{homefile.Config}, directories...) {
		path := filepath.Join(r.home, name)
		info, err := os.Lstat(path)
		if err != nil || info.Mode()&fs.ModeSymlink == 0 {
			continue
		}
		if _, err := os.Stat(path); name == homefile.Config && (err == nil || outdir.BelongsToRoot(info)) { // settings that exist are kept
			continue
		}
		return errkind.Refusedf("%s is a symbolic link in the home of another user, and nothing was changed: run this command as that user", path)
	}
	return nil
}

// checkContents returns an error if the home has a part that is not from this backup. It may be the only copy of a later lock or journal.
func (r *restorer) checkContents() error {
	if err := checkKey(r.home, r.tar.manifest.PeerID); errors.Is(err, ErrInvalid) {
		return errkind.Refusedf("%s names another peer, and nothing was changed: name a new directory, or empty this one", filepath.Join(r.home, homefile.Owner))
	} else if err != nil {
		return err
	}
	names, err := segments(r.home)
	if err != nil {
		return err
	}
	sums := maps.Clone(r.tar.sums)
	for _, file := range resultsNames(r.home) {
		if isResultsPart(file) {
			name := filepath.Join(homefile.Results, file)
			names = append(names, name)
			sums[name] = r.results.sums[file]
		}
	}

	for _, name := range append(names, singleParts()...) {
		if name == homefile.Config {
			continue
		}
		f, err := openPart(r.home, name)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return err
		}
		sum, err := checksumOf(f)
		if err = errors.Join(err, f.Close()); err != nil {
			return err
		}
		if sum != sums[name] {
			return errkind.Refusedf("%s is not from this backup, and nothing was changed: name a new directory, or empty this one", f.Name())
		}
	}
	return nil
}

func (r *restorer) writeParts(wanted func(name string) bool) error {
	return r.tar.each(func(name string, content io.Reader) error {
		fill := func(w io.Writer) error {
			_, err := io.Copy(w, content)
			return err
		}
		switch {
		case name == manifestName || !wanted(name):
			return nil
		case name == homefile.Config:
			return r.writeConfig(fill)
		case name == homefile.Genesis, name == homefile.AppGenesis:
			return r.out.Write(filepath.Join(r.home, name), 0o644, fill)
		}
		return r.out.Write(filepath.Join(r.home, name), 0o600, fill)
	})
}

// writeConfig writes config.toml, unless it exists. If it is a link, the file is written where the link points: the Debian package has the
// settings in /etc, where they belong to root, and the peer's user must be able to read them whatever the umask is.
func (r *restorer) writeConfig(fill func(io.Writer) error) error {
	path, err := newhome.ConfigPath(r.home)
	if err != nil || path == "" {
		return err
	}
	if err := r.out.Write(path, 0o644, fill); err != nil || filepath.Dir(path) == r.home {
		return err
	}
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NOFOLLOW, 0) // the peer's user may write to this directory
	if err != nil {
		return err
	}
	return errors.Join(f.Chmod(0o644), f.Close(), outdir.ChownToParent(path))
}

// restoreChain imports the blocks that belong to the backup, and returns the description of the home.
func (r *restorer) restoreChain(ctx context.Context) (info Info, err error) {
	info = r.tar.manifest.Info
	if info.Warnings, err = chainWarnings(r.tar.genesis, r.files, info.Height); err != nil {
		return info, err
	}
	tooShort := len(info.Warnings) > 0
	if tooShort {
		info.First, info.Height, r.files = 0, 0, nil
	}
	if tooShort || info.Height == 0 && len(r.tar.genesis.Ordering.PeerIDs()) > 1 {
		removed, err := r.removeNewLock()
		if err != nil {
			return info, err
		}
		if removed && !tooShort {
			info.Warnings = []string{"the backup has no blocks, and this orderer may have signed some: it takes part when other peers have given it the chain; only if the network has never had a block, start it once with --reset-lock"}
		}
	}
	dir := filepath.Join(r.home, homefile.Ledger)
	l, err := ledger.Open(ledger.Config{Dir: dir, Genesis: r.tar.genesis})
	if err != nil {
		return info, err
	}
	_, err = archive.Import(ctx, l, paths(r.files), archive.ImportOptions{SkipEarlier: true, Last: info.Height, Progress: r.options.Progress})
	if tip := l.Tip().Height; err == nil && tip != info.Height {
		err = errkind.Refusedf("%s ends at height %d, and is not from this backup: name a new directory, or empty this one", dir, tip)
	}
	return info, errors.Join(err, l.Close(), r.out.GiveAll(dir))
}

// removeNewLock removes a lock at height 0, as one of several orderers has it for ever. Beside an empty ledger it would mean that the
// orderer has signed nothing.
func (r *restorer) removeNewLock() (removed bool, err error) {
	lock, err := checkParts(r.home, r.tar.genesis)
	if err != nil || !lock.exists || lock.height > 0 {
		return false, err
	}
	return true, os.Remove(filepath.Join(r.home, homefile.Lock))
}
