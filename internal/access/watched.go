package access

import (
	"bytes"
	"fmt"
	"io/fs"
	"os"
	"time"

	"grapevine/internal/textfile"
)

// settleTime is more than the granularity of any file system's modification times. A younger file may change without a new time.
const settleTime = 3 * time.Second

// watchedFile is a file that is read again when it changes.
type watchedFile struct {
	path    string // "": there is no file
	content []byte
	err     error       // of the last poll
	info    fs.FileInfo // of the last poll
	settled fs.FileInfo // of the content, if a change would show in it
	polled  bool
}

// poll updates content and err, and reports whether they have changed.
func (f *watchedFile) poll() (changed bool) {
	if f.path == "" {
		return false
	}
	now := time.Now()
	info, err := os.Stat(f.path)
	if old := f.settled; err == nil && old != nil && os.SameFile(info, old) && info.Size() == old.Size() && info.ModTime().Equal(old.ModTime()) {
		return false
	}
	var content []byte
	if err == nil && !info.Mode().IsRegular() {
		err = fmt.Errorf("%s is not a regular file", f.path)
	}
	if err == nil {
		content, err = textfile.Read(f.path, textfile.MaxSmall)
	}
	if f.settled = nil; err == nil && now.Sub(info.ModTime()) > settleTime {
		f.settled = info
	}
	sameError := err == nil && f.err == nil || err != nil && f.err != nil && err.Error() == f.err.Error()
	changed = !f.polled || !sameError || !bytes.Equal(content, f.content)
	f.content, f.err, f.info, f.polled = content, err, info, true
	return changed
}
