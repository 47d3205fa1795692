package home

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"syscall"

	"grapevine/block"
	"grapevine/genesis"
	"grapevine/internal/files/homefile"
	"grapevine/internal/home/appgenesis"
	"grapevine/internal/home/outdir"
	"grapevine/internal/text/errkind"
	"grapevine/mempool"
	"grapevine/ordering"
)

// The parts of a home are the files that home.tar has. Their names are relative to the home, with slashes.

// directories are those of a home that a restore fills.
var directories = []string{homefile.Journal, homefile.Ledger, homefile.Snapshots, homefile.Results}

// singleParts returns the names of the parts besides the journal's segments.
func singleParts() (names []string) {
	for _, e := range homefile.Entries {
		if e.Omitted == "" && !slices.Contains(directories, e.Name) {
			names = append(names, e.Name)
		}
	}
	return names
}

func isSegment(name string) bool {
	return name == path.Join(homefile.Journal, path.Base(name)) && path.Ext(name) == homefile.SegmentSuffix && !homefile.IsLitter(path.Base(name))
}

func isPart(name string) bool { return isSegment(name) || slices.Contains(singleParts(), name) }

// hasRun reports whether the peer of a home has ever started.
func hasRun(home string) bool {
	_, err := os.Lstat(filepath.Join(home, homefile.Owner))
	return err == nil
}

func isMissing(path string) bool {
	_, err := os.Stat(path)
	return errors.Is(err, fs.ErrNotExist)
}

// checkMounted returns an error if a peer has run in a home, and its ledger or journal is an empty directory or a link to nothing. A peer
// leaves neither empty, so the files may be on a volume that is not mounted.
func checkMounted(home string) error {
	if !hasRun(home) {
		return nil
	}
	for _, name := range []string{homefile.Ledger, homefile.Journal} {
		path := filepath.Join(home, name)
		if _, err := os.Lstat(path); err != nil {
			continue
		}
		entries, err := os.ReadDir(path)
		entries = slices.DeleteFunc(entries, func(e fs.DirEntry) bool { return homefile.IsLitter(e.Name()) })
		if len(entries) == 0 && (err == nil || errors.Is(err, fs.ErrNotExist)) {
			return errkind.Invalidf("%s has no files, although the peer has run: mount its volume; if the files are lost, remove it or start the peer", path)
		}
	}
	return nil
}

// segments returns the names of the segments of a home's journal, in ascending order.
func segments(home string) (names []string, err error) {
	entries, err := os.ReadDir(filepath.Join(home, homefile.Journal))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, e := range entries {
		if name := path.Join(homefile.Journal, e.Name()); isSegment(name) {
			names = append(names, name)
		}
	}
	return names, err
}

// linkableParts are those that the operator provides, and that may be symbolic links.
var linkableParts = []string{homefile.AppGenesis, homefile.Config, homefile.Key, homefile.Tokens, homefile.TLSCert, homefile.TLSKey, homefile.ClientCA}

// openPart opens a part for reading. Only linkableParts may be symbolic links. Root must not copy another file for the peer's
// user, so it follows them only to files that the owner of the home may read.
func openPart(home, name string) (*os.File, error) {
	path := filepath.Join(home, name)
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NOFOLLOW, 0)
	if !errors.Is(err, syscall.ELOOP) || !slices.Contains(linkableParts, name) {
		return f, err
	}
	owner, err := outdir.OwnerOf(home)
	if err != nil {
		return nil, err
	}
	if f, err = os.Open(path); err != nil || !owner.IsServedByRoot() {
		return f, err
	}
	info, err := f.Stat()
	if err == nil && !(owner.MayRead(info) && owner.MayReach(path, home)) {
		err = errkind.Refusedf("%s is a link to a file that the owner of the home may not read, by its mode or that of a directory: run this command as that user", path)
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// openSegments opens all segments of a home's journal. If the peer deletes one meanwhile, others have replaced it, and openSegments begins
// again. Files that are deleted after that can still be read.
func openSegments(home string) ([]*os.File, error) {
	for {
		names, err := segments(home)
		var files []*os.File
		for i := 0; err == nil && i < len(names); i++ {
			var f *os.File
			if f, err = openPart(home, names[i]); err == nil {
				files = append(files, f)
			}
		}
		if err == nil {
			return files, nil
		}
		closeAll(files)
		if !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
	}
}

func sizesOf(files []*os.File) (sizes []int64, _ error) {
	for _, f := range files {
		info, err := f.Stat()
		if err != nil {
			return nil, err
		}
		sizes = append(sizes, info.Size())
	}
	return sizes, nil
}

// checkNotTruncated returns an error if a segment has become smaller. A start may have moved its last records to a new one.
func checkNotTruncated(files []*os.File, before []int64) error {
	now, err := sizesOf(files)
	for i := range now {
		if now[i] < before[i] {
			return errkind.Refusedf("a start of the peer has shortened %s during the backup, which was not changed: run the command again", files[i].Name())
		}
	}
	return err
}

func closeAll(files []*os.File) {
	for _, f := range files {
		f.Close()
	}
}

// createCopy writes a part into a temporary directory. It follows no link out of the parent directory, which may be another user's.
func createCopy(dir, name string, content io.Reader) error {
	parent, err := os.OpenRoot(filepath.Dir(dir))
	if err != nil {
		return err
	}
	defer parent.Close()
	to := filepath.Join(filepath.Base(dir), name)
	err = parent.MkdirAll(filepath.Dir(to), 0o700)
	if err != nil && !errors.Is(err, fs.ErrExist) { // MkdirAll says so if it cannot examine the directory; OpenFile then has the true error
		return err
	}

	f, err := parent.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(f, content)
	return errors.Join(err, f.Close())
}

// lockInfo describes an orderer's lock.
type lockInfo struct {
	exists bool
	height uint64 // of the last signed block
}

// checkParts returns an error if a node would refuse the application's genesis, the journal or the orderer's lock in a directory.
func checkParts(dir string, g *genesis.Genesis) (lockInfo, error) {
	if _, err := appgenesis.Load(filepath.Join(dir, homefile.AppGenesis), g); err != nil {
		return lockInfo{}, err
	}
	if _, err := mempool.Verify(filepath.Join(dir, homefile.Journal), g.ID()); err != nil {
		return lockInfo{}, err
	}
	return checkLock(dir, g)
}

// isSystemFailure reports whether a file could not be read for a reason that says nothing about its content.
func isSystemFailure(err error) bool {
	errno, _ := errors.AsType[syscall.Errno](err)
	return slices.Contains([]syscall.Errno{syscall.EIO, syscall.EMFILE, syscall.ENFILE, syscall.ENOMEM}, errno)
}

func checkLock(dir string, g *genesis.Genesis) (lockInfo, error) {
	height, err := ordering.VerifyLock(filepath.Join(dir, homefile.Lock), g.ID(), block.Tip{ID: g.ID()})
	if errors.Is(err, ordering.ErrNoLock) {
		return lockInfo{}, nil
	}
	return lockInfo{exists: true, height: height}, err
}
