package main

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"

	"grapevine/api"
	"grapevine/api/apipb"
	"grapevine/api/codec"
	"grapevine/cmd/internal/cli"
	"grapevine/testnet/report"
)

// printMessage prints a message of a node in the JSON format of the API, or as a table.
func printMessage(o *cli.Output, cmd *cobra.Command, m proto.Message, table func(w io.Writer)) error {
	if !o.IsJSON() {
		return o.Print(cmd, nil, table)
	}
	text, err := codec.Line(m)
	if err == nil {
		_, err = fmt.Fprintln(cmd.OutOrStdout(), cli.Escape(string(text)))
	}
	return err
}

func statusCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show the status of a peer",
		Example: `  peer status
  peer status --home alice
  peer status --dir .testnet --peer 3
  peer status --api 127.0.0.1:9710 -o json | jq .height`,
		Args: cobra.NoArgs,
	}
	at, out := targetFlags(cmd), cli.OutputFlag(cmd)
	cmd.RunE = at.withClient(func(cmd *cobra.Command, _ []string, client *api.Client) error {
		s, err := client.Status(cmd.Context())
		if err != nil {
			return err
		}
		return printMessage(out, cmd, s, func(w io.Writer) { statusTable(w, s) })
	})
	return cmd
}

func statusTable(w io.Writer, s *apipb.GetStatusResponse) {
	ready := yesNo(s.Ready)
	if s.Reason != "" {
		ready += ": " + s.Reason
	}
	if s.Note != "" && s.Ready {
		ready += ", but " + s.Note
	}
	identity := [][2]string{{"peer ID", named(s.PeerId, s.Name)}, {"software", s.Software}, {"network", s.ChainId}, {"genesis", s.GenesisId}}
	for _, row := range slices.Concat(identity, orderingRows(s), [][2]string{
		{"ready", shortLines(ready)},
		{"height", fmt.Sprint(s.Height)},
	}, appRows(s.App), snapshotRows(s.App.GetSnapshots()), [][2]string{
		{"tip", s.TipId},
		{"tip time", s.TipTime},
		{"base", baseText(s)},
		{"keep", fmt.Sprintf("%s, %s on the disk", cmp.Or(s.Keep, "all"), report.Size(int(s.DiskBytes)))},
		{"neighbours", fmt.Sprint(s.Neighbours)},
		{"pool", fmt.Sprintf("%d transactions, %s", s.PoolTxs, report.Size(int(s.PoolBytes)))},
	}, memoryRows(s), throughputRows(s), [][2]string{
		{"mode", s.Mode},
		{"gossip", gossipText(s)},
		{"started", s.Started},
		{"addresses", addressText(s.Addrs)}, // last, because its text has several lines
	}) {
		fmt.Fprintf(w, "%s\t%s\n", row[0], row[1])
	}
}

// baseText returns the height of the oldest block, and what the node does about older ones.
func baseText(s *apipb.GetStatusResponse) string {
	if s.Backfill == "" {
		return fmt.Sprint(s.Base)
	}
	return fmt.Sprintf("%d; %s", s.Base, s.Backfill)
}

// addressText returns the node's multiaddrs, one per line, in the format of --bootstrap.
func addressText(addrs []string) string {
	if len(addrs) == 0 {
		return "none that other peers can reach"
	}
	return "for --bootstrap:\n" + strings.Join(addrs, "\n")
}

func membersCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "members [PEER]",
		Short: "Show the members that a peer knows, or details of one member",
		Long: `Show the members that a peer knows. With PEER, which is a peer ID, a part of one or a name, show
details of this member: the reason for its state, the peers that suspect it now, and the
peers that suspected it at earlier changes of its state.

The states of a member are: alive; suspect, if it is silent for longer than usual; dead,
if a majority suspects it; left, if it has shut down; and tentative, if other peers have
reported it and this peer has not verified it yet. HEIGHT is the height of the member's
ledger some seconds ago, and BASE is the lowest height in its ledger. The column CLOCK
appears only if a neighbour's clock differs from this peer's. STATE also shows which
members are orderers. If there are several, the leader makes the blocks.

NAME and TAGS are what a member claims about itself: see peer tag. Only the peer ID
identifies a member.`,
		Example: "  peer members\n  peer members 9qXk4           details of the peer whose ID contains this\n  peer members --tag role=gateway\n  peer members --peer 3          asks peer 3 of the testnet in .testnet\n  peer members -o json | jq '.members[].peer_id'",
		Args:    cobra.MaximumNArgs(1),
	}
	at, out := targetFlags(cmd), cli.OutputFlag(cmd)
	tags := cmd.Flags().StringArray("tag", nil, "show only members with this tag, as KEY=VALUE, or KEY for any value; if repeated, with all of them")
	cmd.RunE = at.withClient(func(cmd *cobra.Command, args []string, client *api.Client) error {
		got, err := client.Members(cmd.Context())
		if err != nil {
			return err
		}
		got.Members = withTags(got.Members, *tags)
		if len(args) > 0 {
			return printMember(cmd, out, client, got.Members, args[0])
		}
		if out.IsJSON() {
			return printMessage(out, cmd, got, nil)
		}
		status, err := client.Status(cmd.Context())
		if err != nil {
			return err
		}
		slices.SortStableFunc(got.Members, func(a, b *apipb.Member) int { return strings.Compare(a.Name, b.Name) })
		if err := report.WriteAligned(cmd.OutOrStdout(), cli.Width(os.Stdout), columnsOf(got.Members, status), got.Members); err != nil {
			return err
		}
		printNote(cmd.OutOrStdout(), got.Note)
		return nil
	})
	return cmd
}

func networkCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "network",
		Short: "Show totals over all live members",
		Long: `Show totals over all live members, from two sources. SEEN is the sum over the members that
this peer knows. ESTIMATED is the result of a gossip protocol (push-sum), which does not
depend on this peer's list of members, and is up to a minute old. If the two differ for
longer than a minute, this peer's list is wrong, or another peer reports false values.`,
		Example: "  peer network\n  peer network --peer 3          asks peer 3 of the testnet in .testnet\n  peer network -o json | jq .estimated.members",
		Args:    cobra.NoArgs,
	}
	at, out := targetFlags(cmd), cli.OutputFlag(cmd)
	cmd.RunE = at.withClient(func(cmd *cobra.Command, _ []string, client *api.Client) error {
		got, err := client.Network(cmd.Context())
		if err != nil {
			return err
		}
		if out.IsJSON() {
			return printMessage(out, cmd, got, nil)
		}
		return report.WriteAligned(cmd.OutOrStdout(), cli.Width(os.Stdout), totalColumns, totalRows(got))
	})
	return cmd
}

// totalRow is a row of peer network.
type totalRow struct{ what, seen, estimated string }

var totalColumns = []report.Column[totalRow]{
	{Head: "", Left: true, Cell: func(r totalRow) string { return r.what }},
	{Head: "SEEN", Cell: func(r totalRow) string { return r.seen }},
	{Head: "ESTIMATED", Cell: func(r totalRow) string { return r.estimated }},
}

func totalRows(n *apipb.GetNetworkResponse) []totalRow {
	row := func(what string, format func(*apipb.Totals) string) totalRow {
		r := totalRow{what, format(n.Seen), "within a minute"} // the first estimate takes up to a minute
		if n.Estimated != nil {
			r.estimated = format(n.Estimated)
		}
		return r
	}
	return []totalRow{
		row("live members", func(t *apipb.Totals) string { return fmt.Sprintf("%.0f", t.Members) }),
		row("blocks behind the highest, on average", func(t *apipb.Totals) string { return fmt.Sprintf("%.1f", t.MeanLag) }),
		row("blocks behind the highest, at most", func(t *apipb.Totals) string { return fmt.Sprint(t.MostLag) }),
		row("transactions in all pools", func(t *apipb.Totals) string { return fmt.Sprintf("%.0f", t.PoolTxs) }),
		row("size of these transactions", func(t *apipb.Totals) string { return report.Size(int(t.PoolBytes)) }),
	}
}

// printNote prints a node's note, which is the reason if the network orders no transactions at present. Usually it is empty, and
// nothing is printed.
func printNote(w io.Writer, note string) {
	if note != "" {
		fmt.Fprintln(w, "note: "+cli.EscapeLine(note))
	}
}

// stateOf returns a member's state, and for how long the member has been silent.
func stateOf(m *apipb.Member) string {
	if m.Silent == 0 {
		return m.State
	}
	return fmt.Sprintf("%s, silent %v", m.State, time.Duration(m.Silent).Truncate(time.Second))
}

// neighbourText returns the cell of the column NEIGHBOUR.
func neighbourText(m *apipb.Member) string {
	if m.Self {
		return "itself"
	}
	return yesNo(m.Neighbour)
}

// memberColumns are the columns of peer members.
var memberColumns = []report.Column[*apipb.Member]{
	{Head: "NAME", Left: true, Cell: func(m *apipb.Member) string { return m.Name }},
	{Head: "PEER ID", Left: true, Cell: func(m *apipb.Member) string { return m.PeerId }},
	{Head: "STATE", Left: true, Cell: func(m *apipb.Member) string { return stateOf(m) }},
	{Head: "NEIGHBOUR", Left: true, Spare: 2, Cell: neighbourText},
	{Head: "CLOCK", Left: true, Cell: func(m *apipb.Member) string { return clockOffset(m.ClockAhead) }},
	{Head: "HEIGHT", Left: true, Cell: func(m *apipb.Member) string { return fmt.Sprint(m.Height) }},
	{Head: "BASE", Left: true, Spare: 5, Cell: func(m *apipb.Member) string { return fmt.Sprint(m.Base) }},
	{Head: "SOFTWARE", Left: true, Spare: 4, Cell: func(m *apipb.Member) string { return m.Software }},
	{Head: "TAGS", Left: true, Spare: 3, Cell: tagsCell},
	{Head: "ADDRESSES", Left: true, Spare: 6, Cell: func(m *apipb.Member) string { return strings.Join(m.Addrs, " ") }},
}

// columnsOf returns memberColumns, with the orderers marked in the column STATE, and without the columns NAME, CLOCK and TAGS if they are
// empty.
func columnsOf(members []*apipb.Member, status *apipb.GetStatusResponse) []report.Column[*apipb.Member] {
	columns := slices.Clone(memberColumns)
	stateColumn := slices.IndexFunc(columns, func(c report.Column[*apipb.Member]) bool { return c.Head == "STATE" })
	columns[stateColumn].Cell = func(m *apipb.Member) string {
		if role := roleOf(status, m.PeerId); role != "" {
			return stateOf(m) + ", " + role
		}
		return stateOf(m)
	}
	columns = slices.DeleteFunc(columns, func(c report.Column[*apipb.Member]) bool {
		isOptional := c.Head == "NAME" || c.Head == "CLOCK" || c.Head == "TAGS"
		return isOptional && !slices.ContainsFunc(members, func(m *apipb.Member) bool { return c.Cell(m) != "" })
	})
	if columns[0].Head == "NAME" { // 80 characters have no room for both
		columns[slices.IndexFunc(columns, func(c report.Column[*apipb.Member]) bool { return c.Head == "HEIGHT" })].Spare = 1
	}
	return columns
}

// roleOf returns "orderer" for an orderer, "leader" for the one of several orderers that makes the blocks, and "" for other peers.
func roleOf(s *apipb.GetStatusResponse, peerID string) string {
	isOrderer := slices.ContainsFunc(s.Orderers, func(o *apipb.Orderer) bool { return o.PeerId == peerID })
	switch {
	case len(s.Orderers) > 1 && peerID == s.Leader:
		return "leader"
	case isOrderer || peerID == s.Orderer: // an earlier release reports only Orderer
		return "orderer"
	}
	return ""
}

// clockOffset describes the difference between a clock and this node's clock. It returns "" if the difference rounds to zero
// milliseconds.
func clockOffset(nanoseconds int64) string {
	switch ahead := time.Duration(nanoseconds).Round(time.Millisecond); {
	case ahead > 0:
		return fmt.Sprintf("%v ahead", ahead)
	case ahead < 0:
		return fmt.Sprintf("%v behind", -ahead)
	}
	return ""
}

// The layouts of times. They include the time zone, since logs and other machines may use another one.
const (
	toMillisecond = "2006-01-02 15:04:05.000Z07:00"
	toSecond      = "2006-01-02 15:04:05Z07:00"
)

// shortTime converts a time of the API to this machine's time zone, and formats it.
func shortTime(rfc3339, layout string) string { return timeIn(time.Local, rfc3339, layout) }

// timeIn is shortTime for any time zone.
func timeIn(zone *time.Location, rfc3339, layout string) string {
	t, err := time.Parse(time.RFC3339Nano, rfc3339)
	if err != nil {
		return rfc3339
	}
	return t.In(zone).Format(layout)
}
