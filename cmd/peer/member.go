package main

import (
	"cmp"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"grapevine/api"
	"grapevine/api/apipb"
	"grapevine/cmd/internal/cli"
)

// findMember returns the only member whose peer ID contains a text, or else the only one with that name. IDs come first,
// since any member can claim any name.
func findMember(members []*apipb.Member, text string) (*apipb.Member, error) {
	var byID, byName []*apipb.Member
	for _, m := range members {
		if strings.Contains(m.PeerId, asPeerID(text)) {
			byID = append(byID, m)
		}
		if m.Name != "" && m.Name == text {
			byName = append(byName, m)
		}
	}

	switch {
	case len(byID) == 1:
		return byID[0], nil
	case len(byName) == 1:
		return byName[0], nil
	case len(byName) > 1:
		return nil, cli.Usagef("%d members have the name %q: want a peer ID; see peer members", len(byName), text)
	case len(byID) > 1:
		return nil, cli.Usagef("%d of the %d members have %q in their IDs: want a part that only one ID has; see peer members", len(byID), len(members), text)
	}
	return nil, cli.NotFound(fmt.Errorf("none of the %d members has %q in its ID or as its name; see peer members", len(members), text))
}

// printMember prints what a node knows about the member that findMember selects.
func printMember(cmd *cobra.Command, out *cli.Output, client *api.Client, members []*apipb.Member, text string) error {
	found, err := findMember(members, text)
	if err != nil {
		return err
	}
	got, err := client.Member(cmd.Context(), found.PeerId)
	if err != nil {
		return err
	}
	return printMessage(out, cmd, got, func(w io.Writer) { memberTable(w, got, found.Self) })
}

// memberTable prints what a node knows about a member, which may be the node itself.
func memberTable(w io.Writer, m *apipb.GetMemberResponse, itself bool) {
	heartbeats := "none yet"
	if m.Pause > 0 {
		heartbeats = fmt.Sprintf("every %v", time.Duration(m.Pause).Round(100*time.Millisecond))
	}
	fmt.Fprintf(w, "peer ID\t%s\naddresses\t%s\nstate\t%s\n", named(m.PeerId, m.Name), strings.Join(m.Addrs, "\n\t"), m.Now.State)
	if len(m.Tags) > 0 {
		fmt.Fprintf(w, "its tags\t%s\n", strings.Join(tagTexts(m.Tags), "\n\t"))
	}
	if itself {
		fmt.Fprint(w, "neighbour\titself: this is the node that has answered\n")
	} else {
		fmt.Fprintf(w, "neighbour\t%s\nclock\t%s\nheartbeats\t%s\n", yesNo(m.Neighbour), clock(m), heartbeats)
		fmt.Fprintf(w, "silent for\t%s\nsuspected by\t%d of %d votes\n", silence(m.Now), m.SuspectedBy, m.Voters)
	}
	if m.Now.State == "suspect" || m.Now.State == "dead" {
		fmt.Fprintf(w, "\tthis node\n")
	}
	for _, by := range m.Now.Accusers {
		fmt.Fprintf(w, "\t%s\n", by)
	}
	if m.TwoFaced {
		fmt.Fprintf(w, "equivocation\tit has signed conflicting records, and its votes do not count for an hour\n")
	}
	for _, earlier := range m.History {
		fmt.Fprintf(w, "%s\t%s, silent for %s\n", shortTime(earlier.At, toSecond), earlier.State, silence(earlier))
		for _, by := range earlier.Accusers {
			fmt.Fprintf(w, "\talso suspected by %s\n", by)
		}
	}
}

// clock describes the difference between a neighbour's clock and this node's clock.
func clock(m *apipb.GetMemberResponse) string {
	if !m.Neighbour {
		return "unknown: only the clocks of neighbours are compared"
	}
	return cmp.Or(clockOffset(m.ClockAhead), "no measurable difference from this node's")
}

// silence describes how long a member had been silent, and how unusual this silence was (phi).
func silence(j *apipb.Judgement) string {
	neverHeard := j.Silent == 0 && j.Phi == 0 && j.State != "alive"
	if neverHeard {
		return "ever: this node has received nothing from the member"
	}
	return fmt.Sprintf("%v (phi %.1f)", time.Duration(j.Silent).Round(100*time.Millisecond), j.Phi)
}
