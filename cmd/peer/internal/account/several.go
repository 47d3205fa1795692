package account

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"time"

	"grapevine/dissemination/arrival"
	"grapevine/testnet/report"
)

// signOfSeveralPeers says what in the file one peer cannot have logged, or returns "". A missing start alone is no sign, since the file
// may have been filtered.
func (f *givenFile) signOfSeveralPeers() string {
	return cmp.Or(f.signInStarts(), f.signInContainers(), f.signInRepeats())
}

func (f *givenFile) signInStarts() string {
	for _, s := range f.starts {
		if s.Peer != "" && s.Peer != f.log.ID {
			return fmt.Sprintf("both %s and %s start in it", f.log.ID, s.Peer)
		}
	}
	return ""
}

// container is a source of a peer's lines, as their prefix names it.
type container struct {
	name string
	peer string // the ID in its start; empty: unknown
}

// containerPrefix matches the prefixes of docker compose logs, with or without colour, and of kubectl logs --prefix. Those of other tools
// vary within one peer's log.
var containerPrefix = regexp.MustCompile(`^(?:\x1b\[[0-9;]*m)*(?:([\w.@-]+) +\||\[(pod/[^/\]]+)/)`)

// noteContainer records the container of a line, and the peer ID that the line may name.
func (f *givenFile) noteContainer(raw []byte, peer string) {
	match := containerPrefix.FindSubmatch(raw)
	if match == nil {
		return
	}

	name := cmp.Or(string(match[1]), string(match[2]))
	i := slices.IndexFunc(f.containers, func(c container) bool { return c.name == name })
	if i < 0 {
		f.containers = append(f.containers, container{name, peer})
		return
	}
	f.containers[i].peer = cmp.Or(f.containers[i].peer, peer)
}

func (f *givenFile) signInContainers() string {
	for _, c := range f.containers {
		first := f.containers[0]
		isSamePeer := c.name == first.name || c.peer != "" && c.peer == first.peer
		if !isSamePeer {
			return fmt.Sprintf("they begin with both %s and %s", first.name, c.name)
		}
	}
	return ""
}

// signInRepeats looks for a height that is accepted again otherwise than by a peer that has lost blocks. Such a peer restarts, and then
// fetches them in one ascending run, whereas several peers get them by push, or alternate.
func (f *givenFile) signInRepeats() string {
	previous := map[uint64]report.Fact{} // by height
	var doubled uint64                   // the last height that was accepted twice in a row

	for i, fact := range f.log.facts {
		earlier, isRepeated := previous[fact.Height]
		previous[fact.Height] = fact
		isSameLine := earlier.Time.Equal(fact.Time) && earlier.Latency == fact.Latency // parts of a log may overlap
		if !isRepeated || isSameLine {
			continue
		}

		alternates := false
		if f.log.facts[i-1].Height == fact.Height {
			alternates = doubled != 0 && doubled+1 == fact.Height
			doubled = fact.Height
		}
		isTooSoon := fact.Time.Sub(earlier.Time) < quickestRestart
		needsLoggedStart := alternates || fact.Via == arrival.Push
		if isTooSoon || needsLoggedStart && !f.restartsBetween(earlier.Time, fact.Time) {
			return fmt.Sprintf("block %d is accepted twice without a restart", fact.Height)
		}
	}
	return ""
}

const (
	quickestRestart = 100 * time.Millisecond // less than a peer takes to stop, start, connect and fetch a block
	startDelay      = time.Second            // how much later than its first block a peer may log its start
)

func (f *givenFile) restartsBetween(first, second time.Time) bool {
	return slices.ContainsFunc(f.starts, func(s start) bool { return s.Time.After(first) && s.Time.Before(second.Add(startDelay)) })
}
