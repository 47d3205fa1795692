package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"grapevine/cmd/internal/cli"
	"grapevine/internal/p2p/emulation"
	"grapevine/internal/p2p/link"
	"grapevine/internal/text/actionlog"
	"grapevine/internal/text/amount"
)

const linkCommandHelp = `

PEER is a number, a name such as peer-3, or leader. The testnet needs emulated links: see
peer testnet up. When the command exits, all running peers follow the change. The change
also holds after a restart.`

func testnetCut() *cobra.Command {
	cmd := &cobra.Command{
		Use:        "cut PEER…",
		SuggestFor: []string{"partition", "split", "isolate"},
		Short:      "Cut peers off, or split the network",
		Long: `Cut peers off, until peer testnet heal. The named peers still reach each other, but no
others. Each further cut makes another side. The peers' APIs remain reachable.` + linkCommandHelp,
		Example: "  peer testnet cut leader\n  peer testnet cut 4 5 6",
		Args:    cobra.MinimumNArgs(1),
	}
	dir, out := dirFlag(cmd), cli.OutputFlag(cmd)
	cmd.RunE = withNetwork(dir, func(cmd *cobra.Command, args []string, n *network) error {
		peers, err := n.peersForFault(cmd.Context(), args)
		if err != nil {
			return err
		}
		if len(peers) == len(n.Peers) {
			return cli.Usagef("a cut of all peers separates none: name only the peers of one side")
		}
		action := actionlog.Action{Kind: actionlog.Cut, Peers: peers}
		return n.changeLinks(cmd, out, action, func(t *emulation.Table) { t.Cut(peers) })
	})
	return cmd
}

func testnetLink() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "link [PEER…]",
		Short: "Change the latency, jitter, bandwidth or loss of peers' links",
		Long: `Change the links of the named peers, or of all peers, until peer testnet heal. Values
without a flag remain. Between peers with different latencies, the mean applies.` + linkCommandHelp,
		Example: "  peer testnet link 3 --bandwidth 1mbit\n  peer testnet link --loss 5%",
	}
	dir, out := dirFlag(cmd), cli.OutputFlag(cmd)
	flags := addLinkFlags(cmd.Flags())
	cmd.RunE = withNetwork(dir, func(cmd *cobra.Command, args []string, n *network) error {
		if len(flags.changes) == 0 {
			return cli.Usagef("nothing to change: want --latency, --jitter, --bandwidth, --loss or --queue; peer testnet status shows the links")
		}
		peers, err := n.peersForFault(cmd.Context(), args)
		if err != nil {
			return err
		}
		return n.changeLinks(cmd, out, flags.action(peers), func(t *emulation.Table) { flags.apply(t, peers) })
	})
	return cmd
}

func testnetHeal() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "heal [PEER…]",
		Short: "Undo cuts and changes of links",
		Long: `Undo peer testnet cut and peer testnet link for the named peers, or for all peers. After a
long cut the peers need some seconds to connect again. After cut leader or link leader, the
word leader names the peer that led then.` + linkCommandHelp,
		Example: "  peer testnet heal\n  peer testnet heal peer-3\n  peer testnet heal leader",
	}
	dir, out := dirFlag(cmd), cli.OutputFlag(cmd)
	cmd.RunE = withNetwork(dir, func(cmd *cobra.Command, args []string, n *network) error {
		peers, err := n.peersToHeal(cmd, args)
		if err != nil {
			return err
		}
		action := actionlog.Action{Kind: actionlog.Heal, Peers: peers}
		return n.changeLinks(cmd, out, action, func(t *emulation.Table) {
			for _, i := range peers {
				t.SetLink(i, t.Usual)
			}
		})
	})
	return cmd
}

// peersToHeal returns the peers that the arguments of heal name, or without arguments all. It omits those whose links are sound, and
// objects if that leaves none although others have faults.
func (n *network) peersToHeal(cmd *cobra.Command, args []string) ([]int, error) {
	t, err := emulation.Dir(n.dir).Read()
	hasLinks := err == nil // otherwise changeLinks has the advice
	isSound := func(i int) bool { return !hasLinks || t.Peers[i].Link == t.Usual }

	named, err := n.peersForRepair(cmd.Context(), args, func(i int) bool { return !isSound(i) })
	if err != nil {
		return nil, err
	}
	peers := slices.DeleteFunc(slices.Clone(named), isSound)
	faulty := slices.DeleteFunc(n.All(), isSound)
	if len(peers) > 0 || len(faulty) == 0 {
		return peers, nil
	}

	objection := fmt.Errorf("nothing to heal at %s: name %s, or no peer to heal all", peersText(named), peersText(faulty))
	if slices.Contains(args, leaderName) { // the user has probably meant an earlier leader
		return nil, cli.Refused(objection)
	}
	fmt.Fprintln(cmd.ErrOrStderr(), "warning:", objection)
	return nil, nil
}

// changeLinks edits the links, records that as an action, and prints them when the peers follow.
func (n *network) changeLinks(cmd *cobra.Command, out *cli.Output, action actionlog.Action, edit func(*emulation.Table)) error {
	var recordErr error
	t, err := emulation.Dir(n.dir).Change(cmd.Context(), func(t *emulation.Table) {
		edit(t)
		action.Sides = t.Sides()
		recordErr = actionlog.Record(n.dir, action)
	}, n.Paused()...)
	err = errors.Join(err, recordErr)
	if errors.Is(err, emulation.ErrNoLinks) {
		return cli.Refused(fmt.Errorf("%w: restart it with links, which keeps its chain: peer testnet down --dir %[2]s && peer testnet up --dir %[2]s --latency 50ms",
			err, cli.ShellQuoted(n.dir)))
	}
	if err != nil {
		return err
	}
	if err := n.checkOnLinks(cmd.Context()); err != nil {
		return err
	}

	links := newLinksView(t)
	return out.Print(cmd, links, links.print)
}

// checkOnLinks returns an error if a peer serves its API without using its link, as those of releases before 0.7.0 do.
func (n *network) checkOnLinks(ctx context.Context) error {
	isOnLink := func(i int) bool {
		_, isRunning := emulation.Dir(n.dir).State(i)
		return isRunning
	}

	for _, i := range slices.DeleteFunc(n.All(), isOnLink) {
		_, answer, err := n.status(ctx, i)
		if err != nil {
			return err
		}
		if answer != nil && !isOnLink(i) { // it may have started meanwhile
			return cli.Refused(fmt.Errorf("peer %d runs without its link, so the change takes effect only after a restart: "+
				"peer testnet down --dir %[2]s && peer testnet up --dir %[2]s", i, cli.ShellQuoted(n.dir)))
		}
	}
	return nil
}

// linksView is the output about a testnet's links.
type linksView struct {
	Peers   []link.Link `json:"peers"`
	Sides   [][]int     `json:"sides"`             // the groups of peers that reach each other
	Warning string      `json:"warning,omitempty"` // that the machine cannot keep up
}

func newLinksView(t *emulation.Table) *linksView {
	v := &linksView{Sides: t.Sides()}
	for _, p := range t.Peers {
		v.Peers = append(v.Peers, p.Link)
	}
	return v
}

// readLinks returns a testnet's links, or nil if it has none.
func readLinks(dir emulation.Dir) (*linksView, error) {
	t, err := dir.Read()
	if errors.Is(err, emulation.ErrNoLinks) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}

	resumed := recentlyResumed(string(dir))
	var recent emulation.Counts
	for i := range t.Peers {
		state, isRunning := dir.State(i)
		if isRunning && !slices.Contains(resumed, i) {
			recent.Add(state.Recent)
		}
	}
	v := newLinksView(t)
	v.Warning = recent.Warning()
	return v, nil
}

// recentlyResumed returns the peers whose recent packets were late because of a pause, and not because of the machine.
func recentlyResumed(dir string) (peers []int) {
	const period = 15 * time.Second   // longer than that of emulation.State.Recent
	actions, _ := actionlog.Read(dir) // at worst, a warning is needless
	for _, a := range actions {
		if a.Kind == actionlog.Resume && time.Since(a.Time) < period {
			peers = append(peers, a.Peers...)
		}
	}
	return peers
}

// print prints the links, if there are any. Peers with equal links share a line.
func (v *linksView) print(w io.Writer) {
	if v == nil {
		return
	}

	var texts []string
	peersWith := map[string][]int{}
	for i, l := range v.Peers {
		text := linkText(l)
		if peersWith[text] == nil {
			texts = append(texts, text)
		}
		peersWith[text] = append(peersWith[text], i)
	}
	for _, text := range texts {
		owners := "each peer"
		if len(texts) > 1 {
			owners = peersText(peersWith[text])
		}
		fmt.Fprintf(w, "link of %s: %s\n", owners, text)
	}

	if len(v.Sides) > 1 {
		fmt.Fprintf(w, "partition: %s\n", actionlog.SidesText(v.Sides))
	}
}

// linkText describes a link with the words and units of its flags.
func linkText(l link.Link) string {
	text := "latency " + l.Latency.String()
	if l.Jitter > 0 {
		text += ", jitter " + l.Jitter.String()
	}
	if l.Up > 0 {
		bandwidth := amount.Rates.Format(l.Up)
		if l.Down != l.Up {
			bandwidth += "," + amount.Rates.Format(l.Down)
		}
		text += fmt.Sprintf(", bandwidth %s, queue %v", bandwidth, l.Queue)
	}
	if l.Loss > 0 {
		text += ", loss " + amount.FormatShare(l.Loss)
	}
	return text
}

// peersText returns a text such as "peer 1" or "peers 1, 2".
func peersText(peers []int) string { return actionlog.PeersText(peers) }

// orderingSide returns the side of a partition on which most orderers run, and their number. No other side can commit blocks.
func (all testnetOverview) orderingSide() (peers []int, orderers int) {
	for _, side := range all.Links.Sides {
		running := 0
		for _, i := range side {
			if all.Peers[i].isRunningOrderer() {
				running++
			}
		}
		if peers == nil || running > orderers {
			peers, orderers = side, running
		}
	}
	return peers, orderers
}
