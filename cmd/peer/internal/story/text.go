package story

import (
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"text/tabwriter"

	"grapevine/dissemination/arrival"
	"grapevine/internal/text/actionlog"
	"grapevine/testnet/report"
)

const withoutGossip = `Without log_gossip, the logs do not say whom peers chose, which duplicates came, or why peers pulled.
To see that for later blocks, restart the testnet: down, and then up --log-gossip.`

// Write writes the story for people: a heading, the tree, and a line for each peer that was missed or away.
func (s *Story) Write(w io.Writer) error {
	lines := append([]string{s.heading()}, s.table()...)
	for _, p := range s.Peers {
		if p.Missed || p.Away != nil {
			lines = append(lines, s.note(p))
		}
	}
	if !s.GossipLogged {
		lines = append(lines, withoutGossip)
	}

	_, err := fmt.Fprintln(w, strings.Join(lines, "\n"))
	return err
}

func (s *Story) heading() string {
	reached := 0
	for _, p := range s.Peers {
		if p.Accepted != nil {
			reached++
		}
	}
	return fmt.Sprintf("block %d (%s) with %s, made at %s, has reached %d of %s", s.Height, s.ID.Short(),
		report.Count(s.Txs, "transaction"), s.Made.Local().Format("15:04:05.000"), reached, report.Count(len(s.Peers), "peer"))
}

// table returns the lines of the tree.
func (s *Story) table() (lines []string) {
	var text strings.Builder
	table := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	head := "PEER\tVIA\tACCEPTED"
	if slices.ContainsFunc(s.Peers, func(p Peer) bool { return p.Pushed != nil || p.DuplicatesFrom != nil }) {
		head += "\tPUSHED\tTO\tDUPLICATES FROM"
	}
	fmt.Fprintln(table, head)

	for _, r := range s.tree() {
		via := r.Via.String()
		if r.branch == "" && r.From != nil { // the tree does not show the sender of a root
			via += fmt.Sprint(" from ", *r.From)
		}
		fmt.Fprintf(table, "%speer %d\t%s\t%s\t%s\t%s\t%s\n",
			r.branch, r.Peer.Peer, via, r.Accepted.text(), r.Pushed.text(), list(r.PushedTo), list(r.DuplicatesFrom))
	}
	table.Flush()

	for line := range strings.Lines(text.String()) {
		lines = append(lines, strings.TrimRight(line, " \n"))
	}
	return lines
}

// note says why a peer has not got the block in the usual way, and what has brought it.
func (s *Story) note(p Peer) string {
	var pushers []int
	for _, q := range s.Peers {
		if slices.Contains(q.PushedTo, p.Peer) {
			pushers = append(pushers, q.Peer)
		}
	}

	cause := ""
	switch {
	case !p.Missed:
		return fmt.Sprintf("Peer %d was %s, and got the push late.", p.Peer, p.Away.text())
	case p.Away != nil:
		cause = ": it was " + p.Away.text()
	case len(pushers) > 0 && p.Accepted != nil:
		return fmt.Sprintf("Peer %d was chosen by %s. %s came first.", p.Peer, actionlog.PeersText(pushers), p.repair())
	case len(pushers) > 0:
		cause = ", although " + actionlog.PeersText(pushers) + " chose it"
	case s.GossipLogged:
		cause = ": nobody chose it"
	}

	outcome := "Its log lacks the block"
	switch {
	case p.Accepted != nil:
		outcome = p.repair() + " brought the block"
	case !p.Fork.IsZero():
		outcome = fmt.Sprintf("It has accepted ANOTHER block, %s: see peer testnet report", p.Fork.Short())
	}
	return fmt.Sprintf("Push missed peer %d%s. %s.", p.Peer, cause, outcome)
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
	switch {
	case m == nil:
		return ""
	case *m < 10_000:
		return fmt.Sprintf("%d ms", int(math.Round(float64(*m))))
	}
	return fmt.Sprintf("%.1f s", *m/1000)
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
