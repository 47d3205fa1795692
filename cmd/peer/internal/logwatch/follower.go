package logwatch

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"io/fs"
	"os"
	"slices"
	"time"
)

// maxLine is the length from which a line is shown in parts, so that output without line ends does not fill the memory.
const maxLine = 1 << 20

// logFollower reads the new lines of one log. A log that does not exist yet counts as empty.
type logFollower struct {
	peer   int
	path   string
	offset int64       // of the first line that next has not returned
	last   time.Time   // of the last line that had a time
	known  fs.FileInfo // the file to which offset refers; nil: not opened yet

	selection selection // of the lines before offset
	held      []*entry  // selected lines that an earlier pull may still precede

	file   *os.File // nil: there is nothing to read
	reader bufio.Reader
}

// open prepares to read what the log has now. Later lines wait for the next call, so that a busy log cannot outrun the others.
func (l *logFollower) open() error {
	f, err := os.Open(l.path)
	if errors.Is(err, fs.ErrNotExist) {
		l.offset = 0
		return nil
	}
	if err != nil {
		return err
	}
	l.file = f

	info, err := f.Stat()
	if err != nil {
		return err
	}
	isRotated := l.known != nil && !os.SameFile(l.known, info)
	isTruncated := info.Size() < l.offset
	if isRotated || isTruncated {
		l.offset = 0
	}
	l.known = info
	l.reader.Reset(io.NewSectionReader(f, l.offset, info.Size()-l.offset))
	return nil
}

func (l *logFollower) close() {
	if l.file != nil {
		l.file.Close()
		l.file = nil
	}
}

// next returns the next line, or io.EOF. A line without an end may still grow, and is returned only if the log is read for the last time.
func (l *logFollower) next(isLastRead bool) ([]byte, error) {
	if l.file == nil {
		return nil, io.EOF
	}

	var line []byte
	for len(line) < maxLine {
		part, err := l.reader.ReadSlice('\n')
		if len(line) == 0 { // a truncation can leave zeros in place of all earlier lines
			text := bytes.TrimLeft(part, "\x00")
			l.offset += int64(len(part) - len(text))
			part = text
		}
		line = append(line, part...)
		isRest := errors.Is(err, io.EOF) && isLastRead && len(line) > 0
		if err == nil || isRest {
			break
		}
		if !errors.Is(err, bufio.ErrBufferFull) {
			return nil, err
		}
	}
	l.offset += int64(len(line))
	return bytes.TrimRight(line, "\r\n"), nil
}

// hold appends a line to the held ones, and inserts its pull by time.
func (l *logFollower) hold(e *entry) {
	l.held = append(l.held, e)
	if e.pull == nil {
		return
	}

	at := len(l.held) - 1
	for at > 0 && l.held[at-1].Time.After(e.pull.Time) {
		at--
	}
	l.held = slices.Insert(l.held, at, e.pull)
}

// seekTail skips all but the last lines of the log, unless their number is negative. A last line without an end counts if next will return it.
func (l *logFollower) seekTail(lines int, isLastRead bool) error {
	f, err := os.Open(l.path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer f.Close()
	size, err := f.Seek(0, io.SeekEnd)
	if err != nil || lines < 0 {
		return err
	}

	for start := size; start > 0; {
		part := make([]byte, min(start, 64<<10))
		start -= int64(len(part))
		if _, err := f.ReadAt(part, start); err != nil {
			return err
		}
		for i, b := range slices.Backward(part) {
			after := start + int64(i) + 1
			if b == '\n' || isLastRead && after == size {
				lines--
			}
			if lines < 0 {
				l.offset = after
				return nil
			}
		}
	}
	return nil
}
