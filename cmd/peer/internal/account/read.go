package account

import (
	"fmt"
	"slices"

	"grapevine/internal/text/actionlog"
	"grapevine/testnet/local"
	"grapevine/testnet/report"
)

// ReadTestnet reads the logs of the testnet in dir, with their rotated files. Unless also is nil, it gets each line too, in order.
func ReadTestnet(dir string, peers []local.Peer, also func(peer int, line report.Line)) (*Run, error) {
	actions, err := actionlog.Read(dir)
	if err != nil {
		return nil, err
	}

	var logs []*Log
	var warnings []string
	for peer, p := range peers {
		paths, err := withRotated(p.Log())
		if err != nil {
			return nil, err
		}

		log := &Log{ID: p.ID}
		logs = append(logs, log)
		for _, path := range paths {
			err := readFile(peer, path, func(line report.Line) {
				log.add(line)
				if also != nil {
					also(peer, line)
				}
			})
			if err != nil && path == p.Log() {
				return nil, err
			}
			if err != nil {
				warnings = append(warnings, fmt.Sprintf("a part of the log of peer %d is left out: %v", peer, err))
			}
		}
	}

	r := newRun(logs, actions)
	r.Warnings = warnings
	return r, nil
}

// source is the files of one peer, and their log.
type source struct {
	paths []string
	log   *Log
}

// ReadFiles reads log files, of which several may be of one peer. It refuses a file with the lines of several peers.
func ReadFiles(paths []string) (*Run, error) {
	var sources []*source
	var warnings []string
	for _, path := range paths {
		file, err := readGivenFile(path)
		if err != nil {
			return nil, err
		}
		if file.unread > 0 {
			warnings = append(warnings, file.unreadText())
		}
		if file.replaced != "" {
			warnings = append(warnings, file.replacedText())
		}
		sources = append(sources, &source{paths: []string{path}, log: &file.log})
	}
	sources = joinFilesOfOnePeer(sources)

	var logs []*Log
	for peer, s := range sources {
		for i := range s.log.facts {
			s.log.facts[i].Peer = peer
		}
		logs = append(logs, s.log)
	}

	r := newRun(logs, nil)
	r.Warnings = append(warnings, doubts(sources)...)
	return r, nil
}

// joinFilesOfOnePeer returns a source for each peer. It reads each file only once, since a file may be a pipe.
func joinFilesOfOnePeer(files []*source) (sources []*source) {
	slices.SortStableFunc(files, func(a, b *source) int { return a.log.Began.Compare(b.log.Began) })
	for _, file := range files {
		i := slices.IndexFunc(sources, file.continues)
		if i < 0 {
			sources = append(sources, file)
			continue
		}
		sources[i].paths = append(sources[i].paths, file.paths...)
		sources[i].log.extend(file.log)
	}
	return sources
}

// continues reports whether a file is of the same peer as earlier files. Only a file with a start names its peer. Otherwise the file must
// be named like a part of the same log, and begin after the others end.
func (file *source) continues(earlier *source) bool {
	if file.log.ID != "" && earlier.log.ID != "" {
		return file.log.ID == earlier.log.ID
	}
	hasSameName := unrotated(file.paths[0]) == unrotated(earlier.paths[0])
	return hasSameName && !file.log.Began.Before(earlier.log.ended)
}

// doubts returns a warning for each source that has no block, and for each that may continue another one.
func doubts(sources []*source) (warnings []string) {
	for i, s := range sources {
		if len(s.log.facts) == 0 {
			warnings = append(warnings, fmt.Sprintf(`%s mentions no block: has the peer accepted one, and is its log_format "json"?`, s.paths[0]))
			continue
		}

		mayPrecede := func(earlier *source) bool {
			areDifferent := s.log.ID != "" && earlier.log.ID != ""
			return !areDifferent && len(earlier.log.facts) > 0 && earlier.log.Height < s.log.facts[0].Height
		}
		if j := slices.IndexFunc(sources[:i], mayPrecede); j >= 0 {
			const text = "%s and %s have no height in common, and count as two peers: if they are of one, join them with cat"
			warnings = append(warnings, fmt.Sprintf(text, sources[j].paths[0], s.paths[0]))
		}
	}
	return warnings
}
