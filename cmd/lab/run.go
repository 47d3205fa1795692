package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"grapevine/cmd/internal/cli"
	"grapevine/testnet/outcome"
	"grapevine/testnet/plot"
	"grapevine/testnet/scenario"
)

const runHelp = `Run a scenario with one protocol after another, and print a row of figures for each
protocol. SCENARIO is a name from lab list, or a TOML file. Flags override the
scenario's values.

  by push        share of the expected deliveries that push or shards made; the
                 delivery of a block is expected at each peer, except the
                 producer, that was running when the block was made
  p50 … max      latency of the expected deliveries, from the block's time
  bytes/peer     bytes that a peer received per block, overhead included
  copies         bytes that all peers received, divided by the size of all
                 bodies that they needed
  waste          bytes received in vain, divided by the same size (JSON: duplicates)
  hops           largest number of hops of a delivery
  stood still    with several orderers: longest time in which transactions waited
                 and no peer accepted a block
  drift          p99 of the last quarter of the blocks, divided by that of the
                 first quarter

A scenario with a tx_rate has users' transactions, and a table of their figures comes first:

  txs, refused   transactions that the peers acknowledged, and the others
  own p50, p99   time from the request until the transaction is durable at the
                 peer that got the request
  all p50, p99   the same, until it is durable at all peers
  drift          all p99 of the last quarter of the transactions, divided by that
                 of the first quarter
  copies         all bytes that a peer received, per committed byte
  committed      rate at which transactions became durable at all peers
  of link        the same, as a share of the links' rate
  reordered      transactions that a later one of the same sender overtook
  new leaders    how often the producer of the blocks changed

If a peer returns from a crash or a cut, or joins, while that load goes on, a line says how
long it needed to stay within 2 s of the first ledger, or how far behind it remained.

If there are blocks of different sizes, pools with different shares of a block's
transactions, or classes of peers, additional rows have the figures of each kind of
blocks at each class of peers. If there are several loads, each has a row too.

The command checks each run: the peers' ledgers must agree, no height may decrease, all
peers must get the last block, and no honest peer may be disconnected. It checks the
scenario's bounds only for the protocol grapevine, and only if no flag changes the
network or the size of its load; a message names such a flag. If a check fails, standard error has the reason and the command that repeats the run, and the exit code is
6.

In the world "processes" the peers are processes of the peer program on this machine. The
command stops all of them at the end, also after an interrupt. The scenario's values have
these meanings:

  blocks   when a block is due, all of its transactions are submitted to the
           orderer, which cuts the block a tenth of a second later
  warm     is ignored: gossip brings the transactions to all pools before that
  tx_rate  transactions are submitted to random peers, and the orderer cuts
           blocks by its own rules
  crash    SIGKILL; after the duration "for" the peer restarts with its ledger
  join     the peer starts later
  links, classes, regions
           are ignored, unless --links emulates them; the peers then use only
           QUIC, and each link has drop-tail queues, by default of 100ms
  cut, loss, slow, delay
           need --links
  other faults, accepting, leaders, load.extra
           are an error; the world "events" supports all of them

In this world the figures for bytes come from the peers' metrics, with 5 % added for the
overhead of QUIC, and without the last bytes before a peer was killed. The scenario's
bounds are checked only if the scenario has world = "processes", since other worlds have
other links. Two runs with the same seed have the same crashes, but different timings.
Two processors can run about twenty peers. Each protocol's network has its own directory
in --dir, which peer testnet up, report and check can use afterwards. Without --dir the
directories are temporary, and are kept only after an error.`

func runCommand(worlds []world, p *processRunner) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "run [SCENARIO]",
		Short: "Run a scenario with several protocols, and compare them",
		Long:  runHelp,
		Example: `  lab run
  lab run large --peers 500 --blocks 1
  lab run small --protocol grapevine,fabric --mode push --fanout 2
  lab run --world packets --protocol grapevine,gossipsub --plot compared.png
  lab run mine.toml --loss 0.2 --dead 0.3 --seed 7 -o json | jq '.[].p99_ms'
  lab run crash --world processes --peers 10
  lab run partition --world processes --links --peers 7
  lab run crowd --world processes --peers 8 --blocks 40 --dir /tmp/crowd
  peer testnet up --dir /tmp/crowd/grapevine      restarts the peers of that run`,
		Args:              cobra.MaximumNArgs(1),
		ValidArgsFunction: completeScenario,
	}
	var f flags
	table := f.table(worldNames(worlds))
	addOverrides(cmd.Flags(), table)
	p.addFlags(cmd.Flags())
	picture := ""
	cmd.Flags().Var(cli.Path(&picture), "plot", "file for a plot of the latencies and of how a block spread: .svg, .png or .html")
	out := cli.OutputFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		name := scenario.Default
		if len(args) > 0 {
			name = args[0]
		}
		sim, err := prepare(name, cmd.Flags(), table, worlds)
		if err != nil {
			return err
		}
		if err := checkPlot(picture, sim.plan); err != nil {
			return err
		}
		play := func() error { return sim.compare(cmd, out, picture) }
		if sim.world.name == scenario.Processes {
			return p.runSimulation(cmd, sim, play)
		}
		return play()
	}
	return cmd
}

func completeScenario(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
	return scenario.Names(), cobra.ShellCompDirectiveDefault // also completes file names
}

// checkPlot checks before the run whether the picture can be drawn.
func checkPlot(path string, plan *scenario.Plan) error {
	if path == "" {
		return nil
	}
	if plan.Load.Blocks == 0 && plan.Load.TxRate == 0 {
		return cli.Usage(fmt.Errorf("--plot %s: %s has no blocks to draw: leave --plot out, or add --blocks", path, plan.Name))
	}
	if err := plot.Check(path); err != nil {
		return cli.Usage(err)
	}
	return nil
}

// compare runs the scenario with each protocol, and prints and draws the figures. If a run fails, compare
// still shows the figures of the protocols before it.
func (s *simulation) compare(cmd *cobra.Command, out *cli.Output, picture string) error {
	var runs []*outcome.Outcome
	rows, breaches := []outcome.Row{}, 0
	var runErr error
	if len(s.unbound) > 0 && slices.Contains(s.plan.Protocols, boundedProtocol) {
		fmt.Fprintf(cmd.ErrOrStderr(), "the scenario's bounds are not checked, since they do not apply with %s\n", strings.Join(s.unbound, ", "))
	}
	for _, protocol := range s.plan.Protocols {
		o, err := s.play(cmd.Context(), protocol)
		if err != nil {
			runErr = err
			break
		}
		rows = append(rows, o.Row())
		if picture != "" {
			runs = append(runs, o)
		}
		breaches += s.judge(cmd.ErrOrStderr(), o)
	}
	if runErr == nil || len(rows) > 0 {
		err := out.Write(cmd, rows, func(w io.Writer) error { return s.writeTable(w, rows) })
		runErr = errors.Join(runErr, err)
	}
	if len(runs) > 0 {
		runErr = errors.Join(runErr, plot.Write(picture, s.plan.Name, runs))
	}
	if runErr == nil && breaches > 0 {
		return cli.CheckFailed(fmt.Errorf("failed checks: %d, as listed", breaches))
	}
	return runErr
}

func (s *simulation) writeTable(w io.Writer, rows []outcome.Row) error {
	heading := fmt.Sprintf("%s, seed %d", s.plan.Name, s.plan.Seed)
	if s.plan.Orderers > 1 {
		heading += fmt.Sprintf(", %d orderers, ordering %s", s.plan.Orderers, s.plan.OrderingProtocol())
	}
	if _, err := fmt.Fprintln(w, heading); err != nil {
		return err
	}
	return outcome.WriteTable(w, cli.Width(os.Stdout), rows)
}

// play runs the scenario with one protocol.
func (s *simulation) play(ctx context.Context, protocol string) (*outcome.Outcome, error) {
	bar := cli.NewProgress(protocol)
	o, err := s.world.run(ctx, s.plan, protocol, func(share float64) { bar.Update(int(share*100), 100, "%") })
	bar.End()
	if err != nil && ctx.Err() != nil {
		return nil, fmt.Errorf("interrupted while %s ran", protocol)
	}
	if err != nil {
		return nil, fmt.Errorf("running %s in the world %q: %w\nto run it again: %s", protocol, s.world.name, err, s.replay(protocol))
	}
	return o, nil
}

// boundedProtocol is the only protocol to which a scenario's bounds apply. The others serve as a comparison.
const boundedProtocol = "grapevine"

// judge checks a run. It prints the breaches, and returns their number.
func (s *simulation) judge(w io.Writer, o *outcome.Outcome) int {
	plan := *s.plan
	if o.Protocol != boundedProtocol {
		plan.Checks = scenario.Checks{Reach: plan.Checks.Reach}
	}
	breaches := outcome.Judge(&plan, o)
	for _, b := range breaches {
		fmt.Fprintf(w, "%s, %s, seed %d: %s\n", o.Protocol, o.World, o.Seed, b)
	}
	if len(breaches) > 0 {
		fmt.Fprintf(w, "to run it again: %s\n", s.replay(o.Protocol))
	}
	return len(breaches)
}
