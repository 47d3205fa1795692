package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"grapevine/cmd/internal/cli"
	"grapevine/cmd/lab/internal/survey"
	"grapevine/cmd/lab/internal/sweep"
	"grapevine/testnet/outcome"
	"grapevine/testnet/plot"
	"grapevine/testnet/scenario"
)

const sweepHelp = `Find out what a network's links carry. The command runs a scenario under rising loads of
transactions, prints throughput and latency for each, and can plot one against the other.

SCENARIO is a name from lab list, or a TOML file. The default, "capacity", has 16 peers, 4
orderers, links of 50 Mbit/s and 50 ms, and transactions of 4 kB at all peers for 20 s.
Describe your own network with flags, or in a file if it has firewalls, regions or unequal
links. The sweep replaces the scenario's tx_rate, and keeps its extra loads and its faults.

A load is carried if running peers refuse none of it, and 99 % of it reaches all peers in
the time of --within. The help of lab run explains the other columns. By default the loads
rise from 2 % to 120 % of the link, and end early after two that overload the network.
Loads above 100,000 transactions a second are skipped, so a fast link needs a larger --tx-size.
Only links are simulated: lab bench --throughput measures processors and disks.

The baselines gossipsub and gossipsub-chunked always run in the world "packets", which takes
minutes, and with one orderer. Add --orderers 1 to compare like with like.

Standard error has a line for each run. After an interrupt the command shows the runs that
have finished. Overload is no error, but if grapevine fails another check of lab run, the
exit code is 6.`

// sweptScenario is the default scenario of lab sweep.
const sweptScenario = "capacity"

// sweptFlags are the flags of lab run that lab sweep has too.
var sweptFlags = []string{"world", "protocol", "peers", "orderers", "tx-size", "bandwidth", "latency", "loss", "seed"}

// sweeper is the command lab sweep.
type sweeper struct {
	cmd       *cobra.Command
	out       *cli.Output
	worlds    []world
	overrides []override

	loads            []string
	picture          string
	origins          int
	duration, within time.Duration

	result   sweep.Result
	breaches int // of boundedProtocol
}

// sweepSeries is the planned runs of one protocol.
type sweepSeries struct {
	protocol string
	world    world
	plans    []*scenario.Plan // by ascending load
}

func sweepCommand(worlds []world) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "sweep [SCENARIO]",
		Short: "Raise the load of a network, and plot latency against throughput",
		Long:  sweepHelp,
		Example: `  lab sweep --peers 10 --bandwidth 100mbit --latency 20ms --plot capacity.png
  lab sweep --origins 1 --tx-size 1KiB --within 1s
  lab sweep --protocol grapevine,gossipsub,gossipsub-chunked --plot compared.svg
  lab sweep mine.toml --loads 8mbit,25%,50% --duration 40s
  lab sweep -o json | jq '.curves[0].carries_bits_per_s'`,
		Args:              cobra.MaximumNArgs(1),
		ValidArgsFunction: completeScenario,
	}
	s := &sweeper{cmd: cmd, out: cli.OutputFlag(cmd)}
	s.worlds = slices.DeleteFunc(slices.Clone(worlds), func(w world) bool { return w.name == scenario.Processes })
	for _, row := range new(flags).table(worldNames(s.worlds)) {
		if slices.Contains(sweptFlags, row.flag) {
			s.overrides = append(s.overrides, row)
		}
	}

	f := cmd.Flags()
	addOverrides(f, s.overrides)
	f.Var(cli.List(&s.loads), "loads", "offered loads, separated by commas: shares of the link such as 25%, or rates such as 10mbit")
	f.Var(cli.Count(&s.origins, 1, scenario.MaxPeers), "origins", "number of peers to which clients submit, which are the last ones")
	f.Var(cli.Duration(&s.duration), "duration", "simulated time for which each load lasts")
	f.Var(cli.Duration(&s.within), "within", "p99 latency up to which a load is carried; by default 20 one-way delays plus 0.5 s")
	f.Var(cli.Path(&s.picture), "plot", "file for a plot of latency against throughput: .svg or .png")
	for _, name := range []string{"duration", "within"} {
		f.Lookup(name).DefValue = "" // the default follows from the scenario
	}

	cmd.RunE = func(_ *cobra.Command, args []string) error {
		if len(args) == 0 {
			return s.run(sweptScenario)
		}
		return s.run(args[0])
	}
	return cmd
}

// run sweeps a scenario. If a run fails, it still shows those before.
func (s *sweeper) run(name string) error {
	base, err := findScenario(name, s.override)
	if err != nil {
		return err
	}
	all, err := s.prepare(base)
	if err != nil {
		return cli.Usage(err)
	}

	for _, series := range all {
		err = s.play(series)
		if err != nil {
			break
		}
	}

	err = errors.Join(err, s.show())
	if err == nil && s.breaches > 0 {
		return cli.CheckFailed(fmt.Errorf("failed checks: %d, as listed", s.breaches))
	}
	return err
}

// override applies the flags to the scenario.
func (s *sweeper) override(to *scenario.Scenario) {
	sweep.UseTransactions(to)
	to.Protocols = []string{scenario.Grapevine} // the scenario's own may have no transactions
	for _, row := range s.overrides {
		if s.cmd.Flags().Changed(row.flag) {
			row.apply(to)
		}
	}

	if s.duration != 0 {
		to.Load.Blocks = 1
		to.Load.Every = scenario.Duration(s.duration)
		to.Duration = 0
	}
	if s.origins > 0 {
		to.Load.TxPeers = nil
		for i := range min(s.origins, to.Peers) {
			to.Load.TxPeers = append(to.Load.TxPeers, to.Peers-1-i)
		}
	}
}

// prepare plans all runs, so that no mistake shows only after minutes.
func (s *sweeper) prepare(base scenario.Scenario) ([]sweepSeries, error) {
	if s.origins > base.Peers {
		return nil, fmt.Errorf("--origins %d: want at most the %d peers", s.origins, base.Peers)
	}
	if s.picture != "" {
		if err := plot.CheckChart(s.picture); err != nil {
			return nil, err
		}
	}
	plan, err := base.Plan()
	if err != nil {
		return nil, err
	}
	loads, err := sweep.ParseLoads(s.loads, sweep.DefaultLoads, plan.LinkRate())
	if err != nil {
		return nil, fmt.Errorf("--loads: %w", err)
	}

	delay := sweep.LongestDelay(plan)
	s.result = sweep.Result{
		Scenario: base.Name, Seed: base.Seed, Peers: base.Peers,
		LinkRate: int64(plan.LinkRate()), TxSize: int(base.Load.TxSize),
		Delay: inMillis(delay), Within: inMillis(cmp.Or(s.within, survey.Bound(delay))),
	}

	var all []sweepSeries
	for _, protocol := range base.Protocols {
		series, err := s.plan(sweep.ForProtocol(base, protocol), protocol, loads)
		if err != nil {
			return nil, err
		}
		all = append(all, series)
	}
	return all, nil
}

func inMillis(d time.Duration) outcome.Figure { return outcome.Figure(d.Microseconds()) / 1000 }

// plan plans the runs of one protocol. It skips default loads that the world cannot run, unless that leaves none.
func (s *sweeper) plan(base scenario.Scenario, protocol string, loads []scenario.Rate) (sweepSeries, error) {
	base.Protocols = []string{protocol}
	w, err := worldOf(base, s.worlds)
	if err != nil {
		return sweepSeries{}, err
	}

	series := sweepSeries{protocol: protocol, world: w}
	var skipped []error
	for _, load := range loads {
		plan, err := sweep.Plan(base, load)
		if err == nil {
			err = w.check(plan, protocol)
		}
		if err != nil {
			skipped = append(skipped, fmt.Errorf("a load of %v: %w", load, err))
			continue
		}
		series.plans = append(series.plans, plan)
	}

	if len(skipped) == 0 {
		return series, nil
	}
	if len(s.loads) > 0 || len(series.plans) == 0 {
		return series, skipped[0]
	}
	fmt.Fprintf(s.cmd.ErrOrStderr(), "%s: skipping %d of %d loads, such as %v\n", protocol, len(skipped), len(loads), skipped[0])
	return series, nil
}

// play runs the loads of one protocol, and adds its curve to the result.
func (s *sweeper) play(series sweepSeries) error {
	ctx, log := s.cmd.Context(), s.cmd.ErrOrStderr()
	curve := &sweep.Curve{
		Protocol: series.protocol, World: series.world.name,
		Orderers: series.plans[0].Orderers, Ordering: series.plans[0].OrderingProtocol(),
	}

	for i, plan := range series.plans {
		if len(s.loads) == 0 && curve.IsSaturated() {
			fmt.Fprintf(log, "%s is overloaded: skipping the higher loads\n", series.protocol)
			break
		}

		step := fmt.Sprintf("%s, load %d of %d", series.protocol, i+1, len(series.plans))
		bar := cli.NewProgress(step)
		o, err := series.world.run(ctx, plan, series.protocol, func(share float64) { bar.Update(int(share*100), 100, "%") })
		bar.End()
		if ctx.Err() != nil {
			return fmt.Errorf("interrupted at %s", step)
		}
		if err != nil {
			return fmt.Errorf("running %s: %w", step, err)
		}

		point := curve.Add(plan, o, s.result.Within)
		if i == 0 {
			s.result.Curves = append(s.result.Curves, curve)
		}

		fmt.Fprintf(log, "%s: %v\n", step, point)
		for _, breach := range point.Breaches {
			fmt.Fprintf(log, "%s: %s\n", step, breach)
		}
		if series.protocol == boundedProtocol {
			s.breaches += len(point.Breaches)
		}
	}
	return nil
}

// show prints and draws the runs that have finished.
func (s *sweeper) show() error {
	if len(s.result.Curves) == 0 {
		return nil
	}
	err := s.out.Write(s.cmd, s.result, func(w io.Writer) error { return s.result.WriteTable(w, cli.Width(os.Stdout)) })
	if s.picture != "" {
		err = errors.Join(err, s.result.Chart().Write(s.picture))
	}
	return err
}
