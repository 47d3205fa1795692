package home

import (
	"archive/tar"
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"math"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"grapevine/genesis"
	"grapevine/internal/files/homefile"
	"grapevine/internal/home/identity"
	"grapevine/internal/text/errkind"
)

// tarWriter writes home.tar, and notes the checksums of its files.
type tarWriter struct {
	tar  *tar.Writer
	sums map[string]string
}

func (w tarWriter) add(name string, size int64, content io.Reader) error {
	if err := w.tar.WriteHeader(&tar.Header{Name: name, Mode: 0o600, Size: size, ModTime: time.Now()}); err != nil {
		return err
	}
	sum := sha256.New()
	_, err := io.CopyN(io.MultiWriter(w.tar, sum), content, size)
	w.sums[name] = hex.EncodeToString(sum.Sum(nil))
	return err
}

func (w tarWriter) addBytes(name string, content []byte) error {
	return w.add(name, int64(len(content)), bytes.NewReader(content))
}

// addPart adds a file that createCopy has written.
func (w tarWriter) addPart(dir, name string) error {
	f, err := os.OpenInRoot(filepath.Dir(dir), filepath.Join(filepath.Base(dir), name))
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	return w.add(name, info.Size(), f)
}

// homeTar is an open home.tar that has passed its checks. An update of the backup replaces the file, and does not change the open one.
type homeTar struct {
	file     *os.File
	manifest manifest
	genesis  *genesis.Genesis
	sums     map[string]string // of the parts, by name
}

// openTar opens the home.tar of a backup, and checks it. If it does not exist, the error matches fs.ErrNotExist.
func openTar(dir string) (*homeTar, error) {
	f, err := os.Open(filepath.Join(dir, homefile.BackupTar))
	if errors.Is(err, fs.ErrNotExist) && homefile.IsBackup(dir) {
		return nil, errkind.Invalidf("%s is missing, with the peer's key: put it back, or run peer backup again: %w", filepath.Join(dir, homefile.BackupTar), fs.ErrNotExist)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil, errkind.NotFoundf("%s is no backup, since it has no %s: name a directory that peer backup has written", dir, homefile.BackupTar)
	}
	if err != nil {
		return nil, err
	}
	t := &homeTar{file: f, sums: map[string]string{}}
	if err := t.check(); err != nil {
		return nil, errors.Join(t.damaged(err), f.Close())
	}
	return t, nil
}

func (t *homeTar) close() { t.file.Close() }

func (t *homeTar) damaged(err error) error {
	if isSystemFailure(err) {
		return fmt.Errorf("reading %s: %w", t.file.Name(), err)
	}
	if errors.Is(err, errkind.ErrNewer) {
		return errkind.Invalidf("%s: %w", t.file.Name(), err)
	}
	return errkind.Invalidf("%s is damaged: %w", t.file.Name(), err)
}

// each calls use for each file.
func (t *homeTar) each(use func(name string, content io.Reader) error) error {
	const blockSize = 512
	from := io.NewSectionReader(t.file, 0, math.MaxInt64)
	end := int64(0) // of the last file's content
	for r := tar.NewReader(from); ; {
		h, err := r.Next()
		at, _ := from.Seek(0, io.SeekCurrent)
		switch {
		case errors.Is(err, io.EOF) && at < end+2*blockSize: // package tar does not require the two empty blocks at the end
			return io.ErrUnexpectedEOF
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return err
		}
		end = at + h.Size
		if homefile.IsLitter(path.Base(h.Name)) {
			continue
		}
		if h.Typeflag != tar.TypeReg || h.Name != manifestName && !isPart(h.Name) {
			return fmt.Errorf("it has a file %q, which no backup has", h.Name)
		}
		if err := use(h.Name, r); err != nil {
			return err
		}
	}
}

// check reads the whole file.
func (t *homeTar) check() (err error) {
	kept := map[string]*bytes.Buffer{manifestName: {}, homefile.Key: {}, homefile.Genesis: {}}
	err = t.each(func(name string, content io.Reader) error {
		if b := kept[name]; b != nil {
			content = io.TeeReader(content, b)
		}
		if t.sums[name] != "" {
			return fmt.Errorf("it has %s twice", name)
		}
		sum, err := checksumOf(content)
		if t.sums[name] = sum; err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		return nil
	})
	if err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(kept)) {
		if t.sums[name] == "" {
			return fmt.Errorf("it lacks %s", name)
		}
	}
	delete(t.sums, manifestName)
	if t.manifest, err = decodeManifest(kept[manifestName].Bytes()); err != nil {
		return fmt.Errorf("%s: %w", manifestName, err)
	}
	if err := t.checkSums(); err != nil {
		return err
	}
	if t.genesis, err = genesis.Parse(kept[homefile.Genesis].Bytes()); err != nil {
		return fmt.Errorf("%s: %w", homefile.Genesis, err)
	}
	if peerIDOfKey(kept[homefile.Key].Bytes()) != t.manifest.PeerID {
		return fmt.Errorf("%s is not the key of peer %s, which %s names", homefile.Key, t.manifest.PeerID, manifestName)
	}
	return nil
}

func (t *homeTar) checkSums() error {
	if !t.manifest.listsParts() {
		return nil
	}
	for _, name := range slices.Concat(slices.Sorted(maps.Keys(t.manifest.Files)), slices.Sorted(maps.Keys(t.sums))) {
		switch {
		case t.sums[name] == "":
			return fmt.Errorf("it lacks %s", name)
		case t.sums[name] != t.manifest.Files[name]:
			return fmt.Errorf("%s does not match its checksum", name)
		}
	}
	return nil
}

// checkUnlisted checks the journal and the lock in a backup of an earlier release, which has no checksums of them. It needs a temporary
// directory.
func (t *homeTar) checkUnlisted() error {
	if t.manifest.listsParts() {
		return nil
	}
	dir, err := os.MkdirTemp("", "grapevine-verify-*")
	if err != nil {
		return fmt.Errorf("making a directory for copies: %w: name a writable place with TMPDIR", err)
	}
	defer os.RemoveAll(dir)
	err = t.each(func(name string, content io.Reader) error {
		if name != homefile.Lock && !isSegment(name) {
			return nil
		}
		return createCopy(dir, name, content)
	})
	if err != nil {
		return err
	}
	_, err = checkParts(dir, t.genesis)
	if isSystemFailure(err) {
		return fmt.Errorf("checking the parts of %s: %w", t.file.Name(), err)
	}
	if err != nil {
		return t.damaged(errors.New(strings.ReplaceAll(err.Error(), dir+string(filepath.Separator), "")))
	}
	return nil
}

// readLock describes the orderer's lock in the file. It needs the path of a temporary directory, which it creates and removes.
func (t *homeTar) readLock(dir string) (lock lockInfo, err error) {
	if t.sums[homefile.Lock] == "" {
		return lock, nil
	}
	err = t.each(func(name string, content io.Reader) error {
		if name != homefile.Lock {
			return nil
		}
		return createCopy(dir, name, content)
	})
	if err == nil {
		lock, err = checkLock(dir, t.genesis)
	}
	return lock, errors.Join(err, os.RemoveAll(dir))
}

func checksumOf(r io.Reader) (string, error) {
	sum := sha256.New()
	_, err := io.Copy(sum, r)
	return hex.EncodeToString(sum.Sum(nil)), err
}

// peerIDOfKey returns the peer ID for the content of a key file, or a text that is no peer ID.
func peerIDOfKey(raw []byte) string {
	public, err := identity.Public(raw)
	if err != nil {
		return "none"
	}
	return genesis.PeerID(public)
}
