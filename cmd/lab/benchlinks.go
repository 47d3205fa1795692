package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"grapevine/block"
	"grapevine/cmd/internal/cli"
	"grapevine/cmd/lab/internal/linkbench"
	"grapevine/cmd/lab/internal/sweep"
	"grapevine/internal/lab/cometbft"
	"grapevine/internal/lab/tunnet"
	"grapevine/internal/p2p/link"
	"grapevine/testnet/plot"
	"grapevine/testnet/scenario"
	"grapevine/testnet/throughput"
)

const benchLinksHelp = `Measure latency against load with real processes over emulated links: Grapevine's peers,
and CometBFT's nodes with the application kvstore. Each node has a network namespace, and
this program passes their packets. It needs Linux, root, /dev/net/tun and the program ip.
Without --comet-binary it fetches and builds CometBFT ` + cometbft.Version + `, which takes minutes.

Each load gets a new network. Payloads arrive at random times and nodes, and a latency runs
until that node has committed the payload. The column copies has the IP bytes that a node
receives for each committed byte, and dropped the packets that met a full queue. The command
warns if the machine was a limit: if the processors were busy, or packets were late.

With --runs 3 each system gets each load three times, and the systems alternate. Each
figure is then a median, and the main ones have their ranges. JSON also has every run.

By default the loads rise from 2 % to 80 % of the link, and end early after one that
overloads the network. With --loads all of them run, and the exit code is 6 if Grapevine
refuses a payload, or has not committed it --timeout after the load. After an interrupt
the command shows the runs that have finished.`

const (
	defaultLinkLoads = "2%,5%,10%,15%,25%,40%,50%,65%,80%"
	// maxLinkPayloads bounds the payloads of one load, each of which may wait in a goroutine, and maxLinkTxSize their size.
	maxLinkPayloads = 1_000_000
	maxLinkTxSize   = 64_000
)

// linkBenchmark is the command lab bench links.
type linkBenchmark struct {
	cmd    *cobra.Command
	out    *cli.Output
	runner *processRunner

	cfg       linkbench.Config
	grapevine linkbench.Grapevine
	comet     linkbench.Comet

	protocol  string
	loads     []string
	bandwidth scenario.Rate
	txSize    scenario.Bytes
	picture   string
}

func benchLinksCommand(p *processRunner) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "links",
		Short: "Measure real processes over delayed links, beside CometBFT",
		Long:  benchLinksHelp,
		Example: `  lab bench links --runs 3 --plot curves.png -o json >curves.json
  lab bench links --protocol grapevine --loads 25% --queue 10ms
  lab bench links --protocol grapevine --loss 1% --transport tcp
  lab bench links --protocol cometbft --comet-set p2p.libp2p.enabled=true`,
		Args: cobra.NoArgs,
	}
	b := &linkBenchmark{
		cmd: cmd, out: cli.OutputFlag(cmd), runner: p,
		cfg:       linkbench.Config{Network: tunnet.Config{Hosts: 7}, Orderers: 4, Duration: 20 * time.Second, Within: time.Second, Runs: 1},
		grapevine: linkbench.Grapevine{Transport: "quic"},
		comet:     linkbench.Comet{Topology: "ring"},
		protocol:  "both", bandwidth: 20e6, txSize: 8000,
	}
	b.addFlags()
	cmd.RunE = func(*cobra.Command, []string) error { return b.run(cmd.Context()) }
	return cmd
}

func (b *linkBenchmark) addFlags() {
	f, network := b.cmd.Flags(), &b.cfg.Network
	f.Var(cli.Text(&b.protocol, "both", "grapevine", "cometbft"), "protocol", "what to measure: both, grapevine or cometbft")
	f.VarP(cli.Count(&network.Hosts, 2, tunnet.MaxHosts), "peers", "n", "number of nodes")
	f.Var(cli.Count(&b.cfg.Orderers, 1, block.MaxSigners), "orderers", "number of orderers or validators, which are the first nodes")

	f.Var(&b.bandwidth, "bandwidth", "bandwidth of each node in each direction")
	f.DurationVar(&network.Link.Latency, "latency", 50*time.Millisecond, "one-way latency between two nodes")
	f.Var(shareValue{to: &network.Link.Loss, lessThan1: true}, "loss", "share of packets that are lost, such as 0.01 or 1%")
	f.DurationVar(&network.Link.Queue, "queue", link.DefaultQueue, "longest wait of a packet in the drop-tail queue of a link")
	f.StringVar(&network.Congestion, "congestion", "bbr", "TCP's congestion control, such as bbr or cubic")

	f.Var(cli.List(&b.loads), "loads", "offered loads, separated by commas: shares of the link such as 25%, or rates such as 10mbit")
	f.Var(&b.txSize, "tx-size", "size of each payload")
	f.Var(cli.Count(&b.cfg.Origins, 0, tunnet.MaxHosts), "origins", "number of nodes to which clients submit, which are the last ones; 0: all")
	f.Var(cli.Duration(&b.cfg.Duration), "duration", "how long each load is measured")
	f.Var(cli.Count(&b.cfg.Runs, 1, 100), "runs", "number of runs of each system under each load")
	f.Var(cli.Duration(&b.cfg.Within), "within", "p99 latency up to which a load is carried")
	f.Var(cli.Path(&b.picture), "plot", "file for a plot of latency against throughput: .svg or .png")

	f.Var(cli.Text(&b.grapevine.Transport, "quic", "tcp"), "transport", "transport between Grapevine's peers: quic or tcp")
	f.Var(cli.Path(&b.comet.Program), "comet-binary", "path of the cometbft program")
	f.Var(cli.Text(&b.comet.Topology, linkbench.Topologies...), "comet-topology",
		"CometBFT's connections: mesh; leaves, in which other nodes have one, to a validator; or ring, in which the validators also form a ring")
	f.StringToStringVar(&b.comet.Settings, "comet-set", nil, "settings of CometBFT's config.toml, such as p2p.send_rate=500000")
	b.runner.addFlags(f)
}

// configure checks the flags, and completes cfg.
func (b *linkBenchmark) configure() error {
	cfg, l := &b.cfg, &b.cfg.Network.Link
	nodes := cfg.Network.Hosts
	switch {
	case cfg.Orderers > nodes:
		return fmt.Errorf("--orderers %d: want at most the %d nodes", cfg.Orderers, nodes)
	case cfg.Origins > nodes:
		return fmt.Errorf("--origins %d: want at most the %d nodes", cfg.Origins, nodes)
	case b.bandwidth <= 0:
		return fmt.Errorf("--bandwidth %v: want more than 0, such as 20mbit", b.bandwidth)
	case l.Latency < 0 || l.Queue < 0:
		return fmt.Errorf("--latency %v, --queue %v: want no negative time", l.Latency, l.Queue)
	case cfg.Duration < time.Second:
		return fmt.Errorf("--duration %v: want at least 1s", cfg.Duration)
	case b.txSize < throughput.MinSize || b.txSize > maxLinkTxSize:
		return fmt.Errorf("--tx-size %v: want %d to %d bytes", b.txSize, throughput.MinSize, maxLinkTxSize)
	}

	if b.picture != "" {
		if err := plot.CheckChart(b.picture); err != nil {
			return fmt.Errorf("--plot: %w", err)
		}
	}

	loads, err := sweep.ParseLoads(b.loads, defaultLinkLoads, b.bandwidth)
	if err != nil {
		return fmt.Errorf("--loads: %w", err)
	}
	for _, load := range loads {
		if payloads := float64(load) / 8 / float64(b.txSize) * cfg.Duration.Seconds(); payloads > maxLinkPayloads {
			return fmt.Errorf("the load %v has %.0f payloads: want at most %d, by lower --loads or a shorter --duration", load, payloads, maxLinkPayloads)
		}
		cfg.Loads = append(cfg.Loads, int64(load))
	}

	l.Up = int64(b.bandwidth)
	l.Down = l.Up
	cfg.TxSize = int(b.txSize)
	cfg.Origins = cmp.Or(cfg.Origins, nodes)
	cfg.EndsEarly = len(b.loads) == 0
	cfg.Patience = b.runner.timeout
	return nil
}

func (b *linkBenchmark) run(ctx context.Context) (err error) {
	if err := b.configure(); err != nil {
		return cli.Usage(err)
	}
	if b.comet.Program != "" {
		if b.comet.Program, err = exec.LookPath(b.comet.Program); err != nil {
			return cli.NotFound(fmt.Errorf("--comet-binary: %w", err))
		}
	}
	if err := tunnet.Check(b.cfg.Network.Congestion); errors.Is(err, tunnet.ErrUnavailable) {
		return cli.Refused(fmt.Errorf("%w\nlab sweep and peer testnet up --latency need none of these", err))
	} else if err != nil {
		return cli.Usagef("--congestion: %w", err)
	}

	var result *linkbench.Result
	err = b.runner.withDir("lab-links-", func() (err error) {
		result, err = b.measure(ctx)
		if ctx.Err() != nil {
			return nil // an interrupt leaves no files worth keeping
		}
		return err
	})
	if result != nil {
		err = errors.Join(err, b.out.Write(b.cmd, result, result.Write))
	}
	if err := errors.Join(err, context.Cause(ctx)); err != nil {
		return err
	}

	if b.picture != "" {
		if err := result.Chart().Write(b.picture); err != nil {
			return err
		}
	}
	return b.judge(result)
}

func (b *linkBenchmark) measure(ctx context.Context) (_ *linkbench.Result, err error) {
	if b.cfg.Dir, err = filepath.Abs(b.runner.dir); err != nil {
		return nil, err
	}
	if err := os.MkdirAll(b.cfg.Dir, 0o755); err != nil {
		return nil, err
	}

	var systems []linkbench.System
	if b.protocol != "cometbft" {
		b.grapevine.Program = b.runner.binary
		systems = append(systems, b.grapevine)
	}
	if b.protocol != "grapevine" {
		if b.comet.Program, err = b.cometProgram(ctx); err != nil {
			return nil, fmt.Errorf("%w\nname a program with --comet-binary, or use --protocol grapevine", err)
		}
		systems = append(systems, b.comet)
	}
	return linkbench.Run(ctx, b.cfg, systems, b.cmd.ErrOrStderr())
}

// cometProgram returns the absolute path of CometBFT's program, and builds it if none was named.
func (b *linkBenchmark) cometProgram(ctx context.Context) (string, error) {
	if b.comet.Program != "" {
		return filepath.Abs(b.comet.Program)
	}
	fmt.Fprintf(b.cmd.ErrOrStderr(), "fetching and building CometBFT %s\n", cometbft.Version)
	return cometbft.Build(ctx, b.cfg.Dir, cometbft.Engine, cometbft.Version)
}

// judge fails if Grapevine has not committed all of the loads that the user chose. The default loads are meant to overload it.
func (b *linkBenchmark) judge(result *linkbench.Result) error {
	for _, curve := range result.Curves {
		hasFailures := slices.ContainsFunc(curve.Points, func(p linkbench.Point) bool { return p.Failed > 0 })
		if hasFailures && curve.Protocol == "grapevine" && len(b.loads) > 0 {
			return cli.CheckFailed(errors.New("the peers have not committed every payload, as listed"))
		}
	}
	return nil
}
