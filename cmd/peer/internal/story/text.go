package story

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"

	"grapevine/cmd/peer/internal/account"
	"grapevine/dissemination/arrival"
	"grapevine/internal/text/actionlog"
	"grapevine/internal/text/amount"
	"grapevine/testnet/report"
)

const (
	pushIsOff  = "Push is off: the mode is pull."
	gossipHint = "To see whom push chooses: peer testnet set --log-gossip"
)

// Write writes the story for people: a heading, the tree, and a line for each peer that was missed or away, or whose way is unknown.
func (s *Story) Write(w io.Writer) error {
	lines := append([]string{s.heading()}, s.table()...)
	if s.Producer == nil {
		lines = append(lines, "The logs do not tell which orderer made the block.")
	}
	if s.Push != nil && !*s.Push {
		lines = append(lines, pushIsOff)
	}
	for _, p := range s.Peers {
		if note := s.note(p); note != "" {
			lines = append(lines, note)
		}
	}

	isUnexplained := func(p Peer) bool { return p.Missed && p.Away == nil }
	if s.wasLogGossipOff && slices.ContainsFunc(s.Peers, isUnexplained) {
		lines = append(lines, gossipHint)
	}

	_, err := fmt.Fprintln(w, strings.Join(lines, "\n"))
	return err
}

// heading counts the peers that were members when the block was made.
func (s *Story) heading() string {
	members := slices.DeleteFunc(slices.Clone(s.Peers), func(p Peer) bool { return !p.Member })
	reached, bound := 0, ""
	for _, p := range members {
		if p.Reached {
			reached++
		} else if p.Unknown != "" && p.Unknown != account.Snapshot {
			bound = "at least "
		}
	}
	return fmt.Sprintf("block %d (%s) with %s, made at %s, has reached %s%d of %s", s.Height, s.ID.Short(),
		report.Count(s.Txs, "transaction"), s.Made.Local().Format("15:04:05.000"), bound, reached, report.Count(len(members), "peer"))
}

// table returns the lines of the tree.
func (s *Story) table() (lines []string) {
	timesDiffer := slices.ContainsFunc(s.Peers, Peer.hasWaited)
	hasGossip := slices.ContainsFunc(s.Peers, func(p Peer) bool { return p.Pushed != nil || p.DuplicatesFrom != nil })

	var text strings.Builder
	table := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	writeRow := func(peer, via, arrived, final string, gossip ...string) {
		cells := []string{peer, via}
		if timesDiffer {
			cells = append(cells, arrived)
		}
		cells = append(cells, final)
		if hasGossip {
			cells = append(cells, gossip...)
		}
		fmt.Fprintln(table, strings.Join(cells, "\t"))
	}

	writeRow("PEER", "VIA", "ARRIVED", "FINAL", "PUSHED", "TO", "DUPLICATES FROM")
	for _, r := range s.tree() {
		via := cmp.Or(r.Via.String(), "unknown")
		if r.branch == "" && r.From != nil { // the tree does not show the sender of a root
			via += fmt.Sprint(" from peer ", *r.From)
		}
		writeRow(fmt.Sprint(r.branch, "peer ", r.Peer.Peer), via, r.Arrived.text(), r.Accepted.text(), r.Pushed.text(), list(r.PushedTo), list(r.DuplicatesFrom))
	}
	table.Flush()

	for line := range strings.Lines(text.String()) {
		lines = append(lines, strings.TrimRight(line, " \n"))
	}
	return lines
}

// hasWaited reports whether the block was final at the peer visibly later than it had arrived.
func (p Peer) hasWaited() bool {
	return p.Arrived != nil && *p.Accepted-*p.Arrived >= 1 && p.Arrived.text() != p.Accepted.text()
}

// note says what is unusual about a peer's part, or returns "".
func (s *Story) note(p Peer) string {
	switch {
	case p.Missed:
		return s.missNote(p)
	case p.hasPulledProposal:
		return fmt.Sprintf("Peer %d is an orderer, and takes a new leader's first block only after its proposal. %s.", p.Peer, p.outcome())
	case p.Unknown == account.Snapshot && !p.Reached:
		return fmt.Sprintf("Peer %d never got the block: %s.", p.Peer, p.Unknown.Explanation())
	case p.Unknown != "" && s.isBy(p.Peer):
		return fmt.Sprintf("The times of peer %d are unknown: %s.", p.Peer, p.Unknown.Explanation())
	case p.Unknown != "":
		return fmt.Sprintf("The way to peer %d is unknown: %s.", p.Peer, p.Unknown.Explanation())
	case p.Away != nil && isPush(p.Via):
		return fmt.Sprintf("Peer %d was %s, and got the push late.", p.Peer, p.Away.text())
	case s.isBy(p.Peer) && p.Fork.IsZero():
		return ""
	case p.Away != nil:
		return fmt.Sprintf("Peer %d was %s. %s.", p.Peer, p.Away.text(), p.outcome())
	case p.Accepted == nil || p.Pull != nil:
		return fmt.Sprintf("Peer %d: %s.", p.Peer, p.outcome())
	}
	return ""
}

// missNote says why push has missed a peer, and what has brought it the block.
func (s *Story) missNote(p Peer) string {
	var pushers []int
	for _, q := range s.Peers {
		if slices.Contains(q.PushedTo, p.Peer) {
			pushers = append(pushers, q.Peer)
		}
	}

	cause := ""
	switch {
	case p.Away != nil:
		cause = ": it was " + p.Away.text()
	case len(pushers) > 0 && p.Accepted != nil:
		return fmt.Sprintf("Peer %d was chosen by %s. %s came first.", p.Peer, actionlog.PeersText(pushers), p.repair())
	case len(pushers) > 0:
		cause = ", although " + actionlog.PeersText(pushers) + " chose it"
	case s.GossipLogged:
		cause = ": nobody chose it"
	}
	return fmt.Sprintf("Push missed peer %d%s. %s.", p.Peer, cause, p.outcome())
}

// outcome is a sentence about a peer to which push has not brought the block.
func (p Peer) outcome() string {
	switch {
	case p.Accepted != nil:
		return p.repair() + " brought the block"
	case !p.Fork.IsZero():
		return fmt.Sprintf("It has accepted ANOTHER block, %s: see peer testnet report", p.Fork.Short())
	}
	return "It has not accepted the block"
}

// repair names what has brought the block to a missed peer, as the subject of a sentence.
func (p Peer) repair() string {
	switch {
	case p.Pull != nil:
		return "Its " + p.Pull.text()
	case p.Via == arrival.Pull:
		return "A pull"
	}
	return "Catch-up"
}

func (p *Pull) text() string {
	name := "pull"
	switch p.Reason {
	case "periodic":
		name = "periodic pull"
	case "gap":
		name = "pull for a gap"
	case "ordering":
		name = "pull for proposals"
	}

	digest := fmt.Sprint("tip ", p.Tip)
	if len(p.Known) > 0 {
		digest += ", known " + list(p.Known)
	}
	return fmt.Sprintf("%s at %s (%s)", name, p.Sent.text(), digest)
}

func (a *Absence) text() string {
	if a.Until == nil {
		return a.Why
	}
	return a.Why + " until " + a.Until.text()
}

// text returns a rounded time, or nothing for nil.
func (m *Millis) text() string {
	if m == nil {
		return ""
	}
	return amount.FormatMillis(float64(*m))
}

// maxListed is the number of items up to which a list is complete. JSON has all.
const maxListed = 8

func list[T int | uint64](numbers []T) string {
	if len(numbers) > maxListed {
		const shown = maxListed / 2
		return fmt.Sprintf("%s and %d more", list(numbers[:shown]), len(numbers)-shown)
	}
	return strings.Trim(fmt.Sprint(numbers), "[]")
}
