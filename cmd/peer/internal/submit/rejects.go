package submit

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"grapevine/block"
	"grapevine/durable"
	"grapevine/testnet/traffic"
)

// Rejects is the file of the flag --rejects, for lines that can be submitted again.
type Rejects struct {
	Path string // "": there is no file

	doubtsPath string // the file to which Write has appended lines in doubt
}

// Open creates the file if it does not exist, and checks that it is writable. Commands call it before they submit anything.
func (r *Rejects) Open() error {
	if r.Path == "" {
		return nil
	}
	f, err := os.OpenFile(r.Path, os.O_WRONLY|os.O_CREATE, 0o644) // not truncated, since the input may be the same file
	if err != nil {
		return fmt.Errorf("--rejects: %w", err)
	}
	return f.Close()
}

// Write replaces the content of the file by the lines. Before that it appends the lines in doubt to a second file, since the first one
// may be the only copy of both kinds.
func (r *Rejects) Write(lines []traffic.Line, doubts []Doubt) error {
	if r.Path == "" {
		return nil
	}
	if err := r.keepDoubts(doubts); err != nil {
		return r.unchanged(err)
	}
	var text bytes.Buffer
	for _, l := range lines {
		text.Write(l.Payload)
		text.WriteByte('\n')
	}
	err := replace(r.Path, text.Bytes())
	if !errors.Is(err, errNotReplaceable) {
		return r.unchanged(err)
	}
	if err := os.WriteFile(r.Path, text.Bytes(), 0o644); err != nil {
		return fmt.Errorf("--rejects: %w", err)
	}
	return nil
}

// unchanged wraps the error of a write that has left the rejects file as it was. It returns nil if err is nil.
func (r *Rejects) unchanged(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("--rejects: %s was not changed, so do not submit it again as it is: %w", r.Path, err)
}

// errNotReplaceable means that a file can only be written in place, like a pipe, a link, a mount point, or a file in a read-only directory.
var errNotReplaceable = errors.New("the file cannot be replaced")

// replace replaces a file atomically, and keeps its permissions.
func replace(path string, content []byte) error {
	info, err := os.Lstat(path)
	if err != nil || !info.Mode().IsRegular() {
		return errNotReplaceable
	}
	f, err := os.CreateTemp(filepath.Dir(path), ".rejects-*")
	if err == nil {
		defer os.Remove(f.Name())
		f.Chmod(info.Mode().Perm()) // some file systems have no permissions
		if stat, ok := info.Sys().(*syscall.Stat_t); ok {
			f.Chown(int(stat.Uid), int(stat.Gid)) // only root can give the file to another user
		}
		if err = writeAndClose(f, content); err == nil {
			err = durable.Rename(f.Name(), path)
		}
	}
	if errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.EROFS) || errors.Is(err, syscall.EBUSY) {
		return errNotReplaceable
	}
	return err
}

func writeAndClose(f *os.File, content []byte) error {
	_, err := f.Write(content)
	return errors.Join(err, f.Sync(), f.Close())
}

// Describe returns the numbers of the lines, and the file that has them, for the end of an error message.
func (r *Rejects) Describe(lines []traffic.Line) string {
	if len(lines) == 0 || lines[0].Number == 0 {
		return "" // the payload was an argument
	}
	if r.Path != "" {
		return fmt.Sprintf(": %s, now in %s", nameLines(lines), r.Path)
	}
	return fmt.Sprintf(": %s (--rejects FILE writes such lines to a file)", nameLines(lines))
}

// Doubt is a line whose transaction may be committed, although the command has not seen it succeed. Its payload must not be signed again.
type Doubt struct {
	Line traffic.Line
	Tx   *block.Tx
}

// keepDoubts appends the ID, the expiry height and the payload of lines in doubt to a second file. There is none beside a pipe.
func (r *Rejects) keepDoubts(doubts []Doubt) error {
	info, err := os.Stat(r.Path)
	if len(doubts) == 0 || err != nil || !info.Mode().IsRegular() {
		return nil
	}
	var text bytes.Buffer
	for _, d := range doubts {
		fmt.Fprintf(&text, "%s\t%d\t%s\n", d.Tx.ID(), d.Tx.Expiry, d.Line.Payload)
	}
	f, err := os.OpenFile(r.Path+".unknown", os.O_WRONLY|os.O_CREATE|os.O_APPEND, info.Mode().Perm())
	if err == nil {
		err = writeAndClose(f, text.Bytes())
	}
	if err == nil {
		r.doubtsPath = f.Name()
	}
	return err
}

// InDoubt returns an error that names the lines in doubt, and the file in which Write has kept them. It returns nil if there are none.
func (r *Rejects) InDoubt(doubts []Doubt) error {
	if len(doubts) == 0 {
		return nil
	}
	var lines []traffic.Line
	for _, d := range doubts {
		lines = append(lines, d.Line)
	}
	name, place := "the transaction", ""
	if lines[0].Number > 0 {
		name = nameLines(lines) + ", which --rejects therefore omits"
	}
	if r.doubtsPath != "" {
		place = fmt.Sprintf("; %s has ID, expiry height and payload", r.doubtsPath)
	}
	return fmt.Errorf("this or another peer may still commit %s: submit the payload again only if no block up to the expiry height has it%s", name, place)
}

// nameLines lists the numbers of lines, with their files if there are several.
func nameLines(lines []traffic.Line) string {
	var parts []string
	for len(lines) > 0 {
		count := 1
		for count < len(lines) && lines[count].File == lines[0].File {
			count++
		}
		text := numberLines(lines[:count])
		if lines[0].File != "" {
			text += " of " + lines[0].File
		}
		parts = append(parts, text)
		lines = lines[count:]
	}
	return strings.Join(parts, "; ")
}

func numberLines(lines []traffic.Line) string {
	// A line of JSON has several signed transactions.
	lines = slices.CompactFunc(slices.Clone(lines), func(a, b traffic.Line) bool { return a.Number == b.Number })
	if len(lines) == 1 {
		return "line " + lineRanges(lines)
	}
	return "lines " + lineRanges(lines)
}

// lineRanges lists the numbers of lines, with a range such as 3-7 for consecutive lines. After maxRanges it only
// returns how many lines follow.
func lineRanges(lines []traffic.Line) string {
	const maxRanges = 10
	var ranges []string
	for first := 0; first < len(lines); {
		next := first + 1 // becomes the first line after the range
		for next < len(lines) && lines[next].Number == lines[next-1].Number+1 {
			next++
		}
		if len(ranges) == maxRanges {
			return fmt.Sprintf("%s and %d more", strings.Join(ranges, ", "), len(lines)-first)
		}
		text := fmt.Sprint(lines[first].Number)
		if next-first > 1 {
			text += fmt.Sprintf("-%d", lines[next-1].Number)
		}
		ranges = append(ranges, text)
		first = next
	}
	return strings.Join(ranges, ", ")
}
