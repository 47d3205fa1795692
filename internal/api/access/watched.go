package access

import (
	"bytes"
	"fmt"
	"io/fs"
	"os"
	"time"

	"grapevine/internal/text/textfile"
)

// settleTime is more than the granularity of any file system's modification times. A younger file may change without a new time.
const settleTime = 3 * time.Second

// watchedFile is a file that is read again when it changes.
type watchedFile struct {
	path    string // "": there is no file
	content []byte
	err     error       // of the last poll
	settled fs.FileInfo // of the content, if a change would show in it
	readAt  time.Time
	polled  bool

	tracksInode bool     // inPlace is needed; close must be called
	inPlace     bool     // the last two polls have read the same inode
	held        *os.File // of the last poll; while it is open, no replacement can get its inode's number
}

// poll updates content and err, and reports whether they have changed. It trusts the file's size and time only for PollInterval, since
// cp -p can keep both, and NFS caches them.
func (f *watchedFile) poll() (changed bool) {
	if f.path == "" {
		return false
	}
	now := time.Now()
	info, err := os.Stat(f.path)
	if now.Sub(f.readAt) >= PollInterval {
		f.settled = nil
	}
	if old := f.settled; err == nil && old != nil && os.SameFile(info, old) && info.Size() == old.Size() && info.ModTime().Equal(old.ModTime()) {
		return false
	}
	var content []byte
	if err == nil && !info.Mode().IsRegular() {
		err = fmt.Errorf("%s is not a regular file", f.path)
	}
	if err == nil {
		content, err = f.read()
	}
	if f.settled = nil; err == nil && now.Sub(info.ModTime()) > settleTime {
		f.settled = info
	}
	sameError := err == nil && f.err == nil || err != nil && f.err != nil && err.Error() == f.err.Error()
	changed = !f.polled || !sameError || !bytes.Equal(content, f.content)
	f.content, f.err, f.readAt, f.polled = content, err, now, true
	return changed
}

func (f *watchedFile) read() ([]byte, error) {
	if !f.tracksInode {
		return textfile.Read(f.path, textfile.MaxSmall)
	}
	file, err := os.Open(f.path)
	if err != nil {
		return nil, err
	}
	before, _ := f.held.Stat() // nil without a file
	info, _ := file.Stat()
	f.close()
	f.inPlace, f.held = os.SameFile(before, info), file
	return textfile.ReadFile(file, textfile.MaxSmall)
}

func (f *watchedFile) close() {
	if f.held != nil {
		f.held.Close()
		f.held = nil
	}
}

// rewrite is the time during which a file may be incomplete. The zero value means that it is complete.
type rewrite struct{ first, last time.Time }

// noteChange records a change of the file, which mayBeCut if it was not atomic.
func (r *rewrite) noteChange(now time.Time, mayBeCut bool) {
	switch {
	case !mayBeCut:
		*r = rewrite{}
	case r.first.IsZero():
		*r = rewrite{now, now}
	default:
		r.last = now
	}
}

// lasts reports whether the file may still be incomplete. Otherwise its next change begins another rewrite.
func (r *rewrite) lasts(now time.Time) bool {
	if now.Sub(r.last) >= RewriteTime || now.Sub(r.first) >= maxRewriteTime {
		*r = rewrite{}
	}
	return !r.first.IsZero()
}
