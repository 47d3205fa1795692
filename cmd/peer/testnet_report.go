package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"grapevine/cmd/internal/cli"
	"grapevine/cmd/peer/internal/account"
	"grapevine/testnet/ledgers"
	"grapevine/testnet/local"
	"grapevine/testnet/report"
	"grapevine/testnet/traffic"
)

const testnetReportHelp = `Show how each block spread, according to the logs of all peers, and compare the ledgers.
For the comparison the command requests from each peer every block that it holds. The
exit code is 6 if the ledgers have forked, or if a peer is still behind after --timeout.

A latency is the time from a block's creation until it is final at a peer. Its producer and
peers that joined later have none. With --last the table, its totals and the JSON have only
the last blocks. The command says why logs lack blocks. It does not compare the ledgers of
peers that are down or paused, so of a stopped testnet it reads only the logs. If all peers
have ended without peer testnet down, it prints the same, and the exit code is 4.

In JSON, asked is the number of compared peers, and down lists the others. If agree is
false, then fork is the height of a fork, behind lists peers, or no peer was asked.`

func testnetReport() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "report",
		Short: "Show how each block spread, and compare the ledgers",
		Long:  testnetReportHelp,
		Example: `  peer testnet report
  peer testnet report --last 20
  peer testnet report --by-peer
  peer testnet report --html spread.html
  peer testnet report -o json | jq '.agree, .blocks[-1].p95_ms'`,
		Args: cobra.NoArgs,
	}
	dir, out := dirFlag(cmd), cli.OutputFlag(cmd)
	last := 0
	cmd.Flags().Var(cli.Count(&last, 0, math.MaxInt32), "last", "number of blocks to show, counted from the tip; 0: all")
	byPeer := cmd.Flags().Bool("by-peer", false, "show a row for each peer, with the number and the heights of the blocks that came in each way")
	page := ""
	cmd.Flags().Var(cli.Path(&page), "html", "file for a web page that replays how the blocks spread")
	timeout := cmd.Flags().Duration("timeout", 10*time.Second, "how long a peer may take to reach the others' height")
	cmd.RunE = withNetwork(dir, func(cmd *cobra.Command, _ []string, n *network) error {
		if *byPeer && out.IsJSON() {
			return cli.Usagef("--by-peer with -o json: the flag selects a table, so leave one of them out")
		}
		r, finding, err := n.compareLedgers(cmd.Context(), *timeout)
		if err != nil {
			return err
		}
		run, err := n.readAccounts()
		if err != nil {
			return err
		}
		for i, peer := range n.numbersExcept(r.Down) {
			run.Logs[peer].Reached(finding.Heights[i])
		}
		if r.Asked == 0 {
			r.Height = run.Height()
		}
		blocks := run.Last(last)
		facts := account.Facts(blocks)
		r.Blocks = run.Rows(blocks)

		if page != "" {
			if err := writeReplay(page, replay(n.Network, run, blocks)); err != nil {
				return err
			}
		}
		err = out.Write(cmd, r, func(w io.Writer) error {
			if *byPeer {
				return r.WritePeers(w, cli.Width(os.Stdout), facts)
			}
			return r.WriteTable(w, cli.Width(os.Stdout), report.Totals(facts))
		})
		if err != nil {
			return err
		}
		warnOfGaps(run, r, last)
		if r.Asked == 0 {
			return n.checkTakenDown()
		}
		return n.withFaultHints(reportProblems(finding, *timeout))
	})
	return cmd
}

// compareLedgers compares the ledgers of the peers that run, and returns a report without blocks.
func (n *network) compareLedgers(ctx context.Context, timeout time.Duration) (report.Report, ledgers.Finding, error) {
	up, down, err := n.runningPeers()
	r := report.Report{Peers: len(n.Peers), Asked: len(up), Down: down}
	if errors.Is(err, errTestnetStopped) {
		return r, ledgers.Finding{}, nil
	}
	if err != nil {
		return r, ledgers.Finding{}, err
	}

	finding, err := ledgers.Agree(ctx, up, timeout)
	if err != nil {
		return r, finding, err
	}
	r.Height = finding.Height
	r.Agree = finding.OK()
	r.Fork = finding.Fork
	for i, peer := range n.numbersExcept(down) {
		if finding.Heights[i] < finding.Height {
			r.Behind = append(r.Behind, peer)
		}
	}
	return r, finding, nil
}

// checkTakenDown returns an error if the peers, of which none runs, are paused, have crashed or were killed. Only down and stop clear the
// records of their processes.
func (n *network) checkTakenDown() error {
	if len(n.Paused()) > 0 {
		return cli.Unreachable(fmt.Errorf("%w: %s", errTestnetStopped, n.startHint()))
	}

	hasCrashed := func(p local.Peer) bool { return p.Process != local.Process{} }
	if !slices.ContainsFunc(n.Peers, hasCrashed) {
		return nil
	}
	return cli.Unreachable(fmt.Errorf("all peers have ended without peer testnet down: see peer testnet logs, and %s", n.startHint()))
}

// numbersExcept returns the numbers of all peers but some.
func (n *network) numbersExcept(omitted []int) (numbers []int) {
	for i := range n.Peers {
		if !slices.Contains(omitted, i) {
			numbers = append(numbers, i)
		}
	}
	return numbers
}

// reportProblems prints the problems of a comparison, and returns the command's error.
func reportProblems(f ledgers.Finding, timeout time.Duration) error {
	for _, p := range f.Problems {
		fmt.Fprintln(os.Stderr, p)
	}
	switch {
	case f.Fork > 0:
		return cli.CheckFailed(fmt.Errorf("the ledgers have forked at height %d", f.Fork))
	case !f.OK():
		return cli.CheckFailed(fmt.Errorf("not every peer has reached height %d within %v: see peer testnet status, or raise --timeout", f.Height, timeout))
	}
	return nil
}

var errTestnetStopped = errors.New("no peer of the testnet runs")

// runningPeers returns the peers whose processes run, and the numbers of the peers that are down or paused. If none runs, it also returns
// errTestnetStopped. Otherwise it prints a message for each of the others.
func (n *network) runningPeers() (up []ledgers.Peer, down []int, err error) {
	down = []int{}
	for i, p := range n.trafficPeers() {
		running, err := n.Peers[i].Process.Running()
		if err != nil {
			return nil, nil, err
		}
		if running && !n.isPaused(i) {
			up = append(up, p)
		} else {
			down = append(down, i)
		}
	}
	if len(up) == 0 {
		return nil, down, cli.Unreachable(fmt.Errorf("%w: %s", errTestnetStopped, n.startHint()))
	}

	for _, i := range down {
		state := "down"
		if n.isPaused(i) {
			state = "paused"
		}
		fmt.Fprintf(os.Stderr, "%s is %s, and is ignored\n", n.Peers[i].Name(), state)
	}
	return up, down, nil
}

// readAccounts reads the logs of all peers, and prints a warning for each file that it leaves out.
func (n *network) readAccounts() (*account.Run, error) {
	run, err := account.ReadTestnet(n.dir, n.Peers, nil)
	if err != nil {
		return nil, err
	}
	for _, warning := range run.Warnings {
		fmt.Fprintln(os.Stderr, warning)
	}
	return run, nil
}

// warnOfGaps prints a warning if logs lack some of the last blocks, or if they may lack all.
func warnOfGaps(run *account.Run, r report.Report, last int) {
	if r.Asked == 0 && r.Height == 0 {
		fmt.Fprintln(os.Stderr, "the logs mention no block: none was made, the logs were truncated, or log_level is above info")
	}
	for _, gap := range run.Gaps(last) {
		fmt.Fprintln(os.Stderr, gap)
	}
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
			return cli.Unreachable(fmt.Errorf("every ledger is checked, so every peer must run: %s", n.returnHint(down[0])))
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
