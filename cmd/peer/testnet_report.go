package main

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"time"

	"github.com/spf13/cobra"

	"grapevine/cmd/internal/cli"
	"grapevine/testnet/ledgers"
	"grapevine/testnet/report"
	"grapevine/testnet/traffic"
)

func testnetReport() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "report",
		Short: "Show how each block spread, and compare the ledgers",
		Long: `Show how each block spread, according to the logs of all peers, and compare the ledgers.
For the comparison the command requests from each peer every block that it holds. The
exit code is 6 if ledgers differ, or if a peer does not reach the height of the others
before the time limit --timeout.

A latency is the time from a block's creation to its acceptance by a peer other than the
orderer. With --last the table, its totals and the JSON have only the last blocks. The
command names the peers that are down, and does not compare their ledgers. In JSON, asked
is the number of compared peers, and down lists the others.`,
		Example: `  peer testnet report
  peer testnet report --last 20
  peer testnet report --html spread.html
  peer testnet report -o json | jq '.agree, .blocks[-1].p95_ms'`,
		Args: cobra.NoArgs,
	}
	dir, out := dirFlag(cmd), cli.OutputFlag(cmd)
	last := 0
	cmd.Flags().Var(cli.Count(&last, 0, math.MaxInt32), "last", "number of blocks to show, counted from the tip; 0: all")
	page := ""
	cmd.Flags().Var(cli.Path(&page), "html", "file for a web page that replays how the blocks spread")
	timeout := cmd.Flags().Duration("timeout", 10*time.Second, "how long a peer may take to reach the others' height")
	cmd.RunE = withNetwork(dir, func(cmd *cobra.Command, _ []string, n *network) error {
		up, down, err := n.runningPeers()
		if err != nil {
			return err
		}
		finding, err := ledgers.Agree(cmd.Context(), up, *timeout)
		if err != nil {
			return err
		}
		facts, err := n.facts()
		if err != nil {
			return err
		}
		facts = report.Last(facts, last)
		if page != "" {
			if err := writeReplay(page, n.Network, facts); err != nil {
				return err
			}
		}
		r := report.Report{
			Peers: len(n.Peers), Asked: len(up), Down: down,
			Height: finding.Height, Agree: finding.OK(), Blocks: report.Merge(facts),
		}
		if err := out.Write(cmd, r, func(w io.Writer) error { return r.WriteTable(w, cli.Width(os.Stdout), report.Totals(facts)) }); err != nil || r.Agree {
			return err
		}
		for _, p := range finding.Problems {
			fmt.Fprintln(os.Stderr, p)
		}
		return cli.CheckFailed(errors.New("the ledgers do not agree"))
	})
	return cmd
}

// runningPeers returns the peers whose processes run, and the numbers of the peers that are down. It prints a
// message for each peer that is down.
func (n *network) runningPeers() (up []ledgers.Peer, down []int, err error) {
	down = []int{}
	for i, p := range n.trafficPeers() {
		running, err := n.Peers[i].Process.Running()
		if err != nil {
			return nil, nil, err
		}
		if running {
			up = append(up, p)
		} else {
			down = append(down, i)
			fmt.Fprintf(os.Stderr, "%s is down, and is ignored\n", p.Name)
		}
	}
	if len(up) == 0 {
		return nil, nil, cli.Unreachable(errors.New("no peer of the testnet runs: " + n.startHint()))
	}
	return up, down, nil
}

// facts returns the arrivals of blocks from the logs of all peers.
func (n *network) facts() ([]report.Fact, error) {
	var all []report.Fact
	for _, p := range n.Peers {
		facts, err := readFacts(p.Index, p.Log())
		if errors.Is(err, fs.ErrNotExist) {
			continue // the peer was never started
		}
		if err != nil {
			return nil, err
		}
		all = append(all, facts...)
	}
	return all, nil
}

// checkResult is the output of peer testnet check.
type checkResult struct {
	Peers    int      `json:"peers"`
	Height   uint64   `json:"height"`
	Base     uint64   `json:"base"` // from this height on every ledger has all blocks
	Agree    bool     `json:"agree"`
	Wanted   int      `json:"wanted"` // number of expected transactions
	Once     bool     `json:"once"`   // every ledger has each expected transaction exactly once
	Problems []string `json:"problems"`
}

func testnetCheck() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "check [FILE]",
		Short: "Check that every ledger has the submitted transactions exactly once",
		Long: `Check that all ledgers agree, and that each ledger has every line of the file as the
payload of a transaction. A line that the file has several times must be in each ledger
equally often. With --acknowledged, check that each ledger has every transaction that a
peer acknowledged to peer testnet submit or load, exactly once.

The command first waits until all pools are empty and all peers have the same height. All
peers must run. Of a pruned peer it checks the blocks that it holds. The exit code is 6 if
a check fails, or if no peer has the blocks that the check needs.`,
		Example: `  peer testnet check go.sum
  peer testnet check --acknowledged --timeout 2m`,
		Args: cobra.MaximumNArgs(1),
	}
	dir, out := dirFlag(cmd), cli.OutputFlag(cmd)
	from := rawLinesFlag(cmd)
	acknowledged := cmd.Flags().Bool("acknowledged", false, "check the transactions that peers have acknowledged")
	timeout := cmd.Flags().Duration("timeout", time.Minute, "how long to wait for empty pools and equal heights")
	cmd.RunE = withNetwork(dir, func(cmd *cobra.Command, args []string, n *network) error {
		up, down, err := n.runningPeers()
		if err != nil {
			return err
		}
		if len(down) > 0 {
			return cli.Unreachable(fmt.Errorf("every ledger is checked, so every peer must run: start peer %[1]d with peer testnet start %[1]d --dir %[2]s", down[0], cli.ShellQuoted(*dir)))
		}
		if err := n.awaitIdle(cmd.Context(), up, *timeout); err != nil {
			return err
		}
		res, err := n.check(cmd, from, args, *acknowledged)
		if err != nil {
			return err
		}
		if err := out.Print(cmd, res, func(w io.Writer) { checkTable(w, res) }); err != nil {
			return err
		}
		if !res.Agree || !res.Once {
			return cli.CheckFailed(errors.New("a check failed, as listed"))
		}
		return nil
	})
	return cmd
}

// check compares the ledgers, and looks for the lines of a file and for the acknowledged transactions in them.
func (n *network) check(cmd *cobra.Command, from *payloads, args []string, acknowledged bool) (checkResult, error) {
	ctx, peers := cmd.Context(), n.trafficPeers()
	agree, err := ledgers.Agree(ctx, peers, 0)
	if err != nil {
		return checkResult{}, err
	}
	res := checkResult{Peers: len(peers), Height: agree.Height, Base: agree.Base, Agree: agree.OK(), Once: true, Problems: []string{}}
	res.Problems = append(res.Problems, agree.Problems...)
	addFinding := func(wanted int, f ledgers.Finding) {
		res.Wanted += wanted
		res.Once = res.Once && f.OK()
		res.Problems = append(res.Problems, f.Problems...)
	}
	if len(args) > 0 {
		lines, err := from.readFile(cmd, args[0], math.MaxInt)
		if err == nil && len(lines) == 0 {
			err = cli.Refused(fmt.Errorf("%s has no lines, so nothing was checked", args[0]))
		}
		if err != nil {
			return res, err
		}
		payloads := make([][]byte, len(lines))
		for i, l := range lines {
			payloads[i] = l.Payload
		}
		found, err := ledgers.Payloads(ctx, peers, payloads)
		if err != nil {
			return res, err
		}
		addFinding(len(lines), found)
	}
	if acknowledged {
		ids, err := traffic.ReadLog(n.AcknowledgedPath())
		if err != nil {
			return res, err
		}
		found, err := ledgers.Present(ctx, peers, ids)
		if err != nil {
			return res, err
		}
		addFinding(len(ids), found)
	}
	return res, nil
}

func checkTable(w io.Writer, r checkResult) {
	for _, p := range r.Problems {
		fmt.Fprintln(w, p)
	}
	subject := "every ledger"
	if r.Peers == 1 {
		subject = "the ledger"
		fmt.Fprintf(w, "1 ledger at height %d, compared with no other\n", r.Height)
	} else {
		fmt.Fprintf(w, "%d ledgers at height %d agree:\t%s\n", r.Peers, r.Height, yesNo(r.Agree))
	}
	if r.Base > 1 {
		fmt.Fprintf(w, "blocks below height %d were read only where they are not pruned\n", r.Base)
	}
	if r.Wanted > 0 {
		fmt.Fprintf(w, "%s has %s exactly once:\t%s\n", subject, report.Count(r.Wanted, "expected transaction"), yesNo(r.Once))
	}
}
