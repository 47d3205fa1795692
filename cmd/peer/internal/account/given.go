package account

import (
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
	read, unread int // lines
}

// readGivenFile reads a file, and refuses it if it is of several peers.
func readGivenFile(path string) (*givenFile, error) {
	f := &givenFile{path: path}
	err := withContent(path, func(content io.Reader) error {
		unparsed, err := report.ReadLines(0, &terminatedReader{Reader: content}, f.add)
		f.unread += unparsed
		return err
	})
	if err != nil {
		return nil, err
	}

	if sign := f.signOfSeveralPeers(); sign != "" {
		const text = "%s has the lines of several peers, since %s: give a file for each peer, as from docker compose logs SERVICE or kubectl logs POD"
		return nil, errkind.Refusedf(text, path, sign)
	}
	return f, nil
}

func (f *givenFile) add(line report.Line) {
	if isOtherJSON := line.Msg == ""; isOtherJSON {
		f.unread++
		return
	}
	f.read++
	f.log.add(line)

	var s start
	if line.Msg == logline.NodeStarted && line.Decode(&s) == nil {
		f.starts = append(f.starts, s)
	}
}

// unreadText counts the lines that were left out.
func (f *givenFile) unreadText() string {
	text := fmt.Sprintf("%s: %d of %s could not be read", f.path, f.unread, report.Count(f.read+f.unread, "line"))
	if f.read == 0 {
		text += ": want the peer's own JSON lines in UTF-8, as from docker logs or journalctl -o cat"
	}
	return text
}

// signOfSeveralPeers says what shows that the file is not of one peer, or returns "". Only a start names its peer.
func (f *givenFile) signOfSeveralPeers() string {
	for _, s := range f.starts {
		if s.Peer != "" && s.Peer != f.log.ID {
			return fmt.Sprintf("both %s and %s start in it", f.log.ID, s.Peer)
		}
	}

	// Rotated files may have been joined in any order, and may overlap.
	facts := slices.SortedStableFunc(slices.Values(f.log.facts), func(a, b report.Fact) int { return a.Time.Compare(b.Time) })
	previous := map[uint64]report.Fact{} // by height
	for _, fact := range facts {
		earlier, isRepeated := previous[fact.Height]
		isSameLine := earlier.Time.Equal(fact.Time) && earlier.Latency == fact.Latency
		if isRepeated && !isSameLine && !f.restartsBetween(earlier.Time, fact.Time) {
			return fmt.Sprintf("block %d is accepted twice without a restart", fact.Height)
		}
		previous[fact.Height] = fact
	}
	return ""
}

// startDelay is how much later than its first block a peer may log its start.
const startDelay = time.Second

func (f *givenFile) restartsBetween(first, second time.Time) bool {
	return slices.ContainsFunc(f.starts, func(s start) bool { return s.Time.After(first) && s.Time.Before(second.Add(startDelay)) })
}

// terminatedReader ends a last line that lacks its newline.
type terminatedReader struct {
	io.Reader
	isInLine bool
}

func (r *terminatedReader) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	if n > 0 {
		r.isInLine = p[n-1] != '\n'
	}

	switch {
	case err != io.EOF || !r.isInLine:
		return n, err
	case n > 0: // the next call finds the end again
		return n, nil
	}
	r.isInLine = false
	return copy(p, "\n"), nil
}
