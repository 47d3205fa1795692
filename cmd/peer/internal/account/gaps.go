package account

import (
	"fmt"
	"slices"
	"strings"

	"grapevine/internal/text/actionlog"
	"grapevine/testnet/report"
)

// Reached records the height that a running peer has told, which its log may not show.
func (l *Log) Reached(height uint64) {
	l.Height = max(l.Height, height)
	l.wasAsked = true
}

// Gaps says which logs lack some of the last blocks that their peers have or may have, and why. With a last of 0 it covers all blocks.
func (r *Run) Gaps(last int) (lines []string) {
	tip := r.Height()
	first := uint64(1)
	if last > 0 && uint64(last) < tip {
		first = tip - uint64(last) + 1
	}

	peersOf := map[string][]int{} // by the text, so that many peers share a line
	var texts []string
	for peer, log := range r.Logs {
		within := Range{first, log.Height}
		if isHeightKnown := log.hasHeight || log.wasAsked; !isHeightKnown {
			within.Last = tip
		}

		text := log.gapText(within)
		if text == "" {
			continue
		}
		if peersOf[text] == nil {
			texts = append(texts, text)
		}
		peersOf[text] = append(peersOf[text], peer)
	}

	for _, text := range texts {
		lines = append(lines, actionlog.PeersText(peersOf[text])+": "+text)
	}
	return lines
}

// gapText says how many blocks of a range have lines, and why the others have none. It returns "" if all have.
func (l *Log) gapText(within Range) string {
	gaps := missing(l.heights(), within)
	if len(gaps) == 0 {
		return ""
	}

	all := int(within.Last - within.First + 1)
	logged := all
	var causes []string
	for _, gap := range gaps {
		logged -= int(gap.Last - gap.First + 1)
		for _, end := range []uint64{gap.First, gap.Last} {
			if cause := l.whyUnlogged(end).Explanation(); !slices.Contains(causes, cause) {
				causes = append(causes, cause)
			}
		}
	}
	return fmt.Sprintf("the report has %d of its %s; %s", logged, report.Count(all, "block"), strings.Join(causes, "; "))
}

// WhyUnlogged explains why no log has a line for a height. It returns "" if no peer is known to have reached the height.
func (r *Run) WhyUnlogged(height uint64) string {
	for peer, log := range r.Logs {
		if height <= log.Height {
			return fmt.Sprintf("peer %d has reached it, but %s", peer, log.whyUnlogged(height).Explanation())
		}
	}
	return ""
}
