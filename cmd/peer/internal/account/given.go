package account

import (
	"bufio"
	"fmt"
	"io"
	"slices"
	"time"

	"grapevine/internal/text/errkind"
	"grapevine/internal/text/logline"
	"grapevine/testnet/report"
)

// givenFile is a log file that a user has collected, so it may have another format, or the lines of several peers.
type givenFile struct {
	path         string
	log          Log
	starts       []start
	containers   []container
	replaced     string // the peer that ran on the machine before it was initialized again; its lines are left out
	latest       time.Time
	read, unread int // lines
}

// readGivenFile reads a file, and refuses it if it is of several peers.
func readGivenFile(path string) (*givenFile, error) {
	f := &givenFile{path: path}
	err := withContent(path, func(content io.Reader) error {
		lines := bufio.NewScanner(content)
		lines.Buffer(nil, 2*maxLine)
		lines.Split(scanLineEnds)
		for lines.Scan() {
			f.add(lines.Bytes())
		}
		return lines.Err()
	})
	if err != nil {
		return nil, err
	}
	f.sortByTime()

	if sign := f.signOfSeveralPeers(); sign != "" {
		const text = "%s has the lines of several peers, since %s: give a file for each peer, as from docker compose logs SERVICE or " +
			"kubectl logs POD, or from journalctl --since TIME if a machine was initialized again"
		return nil, errkind.Refusedf(text, path, sign)
	}
	return f, nil
}

// maxLine is more than the length of any line that a peer logs.
const maxLine = 1 << 20

// scanLineEnds is bufio.ScanLines, but keeps only the end of a very long line, such as the zeros that a truncation leaves.
func scanLineEnds(data []byte, atEOF bool) (advance int, line []byte, err error) {
	advance, line, err = bufio.ScanLines(data, atEOF)
	if advance == 0 && len(data) >= 2*maxLine {
		advance = maxLine
	}
	return advance, line, err
}

func (f *givenFile) add(raw []byte) {
	line, err := report.ParseLine(0, raw)
	if isOtherText := err != nil || line.Msg == ""; isOtherText {
		f.unread++
		return
	}
	f.read++

	var s start
	isStart := line.Msg == logline.NodeStarted && line.Decode(&s) == nil
	if isStart && f.isReplacedBy(s) {
		f.replaced, f.log, f.starts = f.log.ID, Log{}, nil
	}
	if isStart {
		f.starts = append(f.starts, s)
	}

	f.log.add(line)
	if line.Time.After(f.latest) {
		f.latest = line.Time
	}
	if isOfPeer := isStart || line.Fact != nil; isOfPeer { // other containers may log JSON too
		f.noteContainer(raw, s.Peer)
	}
}

// isReplacedBy reports whether another peer starts after all earlier lines, as on a machine that was initialized again.
func (f *givenFile) isReplacedBy(s start) bool {
	isAnother := f.log.ID != "" && s.Peer != "" && s.Peer != f.log.ID
	return isAnother && s.Time.After(f.latest)
}

// sortByTime undoes the order in which the parts of a log were joined.
func (f *givenFile) sortByTime() {
	slices.SortStableFunc(f.log.facts, func(a, b report.Fact) int { return a.Time.Compare(b.Time) })
	slices.SortStableFunc(f.starts, func(a, b start) int { return a.Time.Compare(b.Time) })
	if len(f.starts) > 0 {
		f.log.firstStart = &f.starts[0]
	}
}

// replacedText returns the warning that the lines of the machine's earlier peer were left out.
func (f *givenFile) replacedText() string {
	const text = "%s: only the lines since %s count, when %s replaces %s: if both have run together, give a file for each"
	return fmt.Sprintf(text, f.path, f.log.Began.Format(time.RFC3339), f.log.ID, f.replaced)
}

// unreadText counts the lines that were left out.
func (f *givenFile) unreadText() string {
	text := fmt.Sprintf("%s: %d of %s could not be read", f.path, f.unread, report.Count(f.read+f.unread, "line"))
	if f.read == 0 {
		text += ": want the peer's own JSON lines in UTF-8, as from docker logs or journalctl -o cat"
	}
	return text
}
