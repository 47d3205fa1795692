package report

import (
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"grapevine/dissemination/arrival"
)

// maxRanges is the number of ranges of heights that a cell lists.
const maxRanges = 3

// peerLine is a row of the table by peers: the blocks of a peer, or the totals.
type peerLine struct {
	head    string
	counts  map[arrival.Via]int
	heights map[arrival.Via][]uint64 // in ascending order; empty in the totals
	spread  Spread
}

func newPeerLine(head string) *peerLine {
	return &peerLine{head: head, counts: map[arrival.Via]int{}, heights: map[arrival.Via][]uint64{}}
}

func (l *peerLine) count(f Fact) {
	l.counts[f.Via]++
	if arrival.IsDelivery(f.Via, f.Newcomer) {
		l.spread.Add(f.Via, f.Latency)
	}
}

// cell returns the number of blocks that came in one way, and their heights.
func (l *peerLine) cell(via arrival.Via) string {
	if len(l.heights[via]) == 0 {
		return strconv.Itoa(l.counts[via])
	}
	return fmt.Sprintf("%d (%s)", l.counts[via], ranges(l.heights[via]))
}

// WritePeers is like WriteTable, with a row for each peer: how many blocks came in each way, and which.
func (r Report) WritePeers(w io.Writer, width int, facts []Fact) error {
	var lines []*peerLine
	for peer := range r.Peers {
		lines = append(lines, newPeerLine(strconv.Itoa(peer)))
	}
	totals := newPeerLine("total")
	for _, f := range slices.Concat(byBlock(facts)...) {
		if f.Peer < 0 || f.Peer >= r.Peers {
			return fmt.Errorf("a fact is about peer %d, but the report has %s", f.Peer, Count(r.Peers, "peer"))
		}
		l := lines[f.Peer]
		l.heights[f.Via] = append(l.heights[f.Via], f.Height)
		l.count(f)
		totals.count(f)
	}

	shown := []Column[*peerLine]{
		{Head: "peer", Cell: func(l *peerLine) string { return l.head }},
		{Head: "p50", Cell: func(l *peerLine) string { return l.spread.Rank(50).duration() }, Spare: 1},
		{Head: "max", Cell: func(l *peerLine) string { return l.spread.Rank(100).duration() }, Spare: 2},
	}
	for _, via := range []arrival.Via{arrival.Own, arrival.Push, arrival.Shards, arrival.Pull, arrival.CatchUp} {
		if via == arrival.Shards && totals.counts[via] == 0 {
			continue
		}
		shown = append(shown, Column[*peerLine]{Head: via.String(), Cell: func(l *peerLine) string { return l.cell(via) }, Left: true})
	}

	if err := WriteAligned(w, width, shown, append(lines, totals)); err != nil {
		return err
	}
	_, err := fmt.Fprintln(w, r.verdict())
	return err
}

// ranges lists ascending heights as their first ranges: "1-8, 11, 14-15, …".
func ranges(heights []uint64) string {
	var parts []string
	for len(heights) > 0 && len(parts) < maxRanges {
		length := 1
		for length < len(heights) && heights[length] == heights[length-1]+1 {
			length++
		}

		part := fmt.Sprint(heights[0])
		if length > 1 {
			part += fmt.Sprint("-", heights[length-1])
		}
		parts = append(parts, part)
		heights = heights[length:]
	}
	if len(heights) > 0 {
		parts = append(parts, "…")
	}
	return strings.Join(parts, ", ")
}
