package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"grapevine/cmd/internal/cli"
	"grapevine/dissemination/fresh"
	"grapevine/internal/text/amount"
	"grapevine/testnet/events"
	"grapevine/testnet/outcome"
	"grapevine/testnet/packets"
	"grapevine/testnet/processes"
	"grapevine/testnet/scenario"
)

// world is an environment that runs scenarios.
type world struct {
	name      string
	protocols []string // the protocols that it supports
	check     func(plan *scenario.Plan, protocol string) error
	run       func(ctx context.Context, plan *scenario.Plan, protocol string, progress func(float64)) (*outcome.Outcome, error)
}

// worlds returns all worlds. The world "processes" runs peer processes with the settings of p.
func worlds(p *processRunner) []world {
	return []world{
		{scenario.Events, events.Protocols(), events.Check, runEvents},
		{scenario.Packets, packets.Protocols(), packets.Check, packets.Run},
		{scenario.Processes, processes.Protocols(), p.check, p.run},
	}
}

func worldNames(worlds []world) (names []string) {
	for _, w := range worlds {
		names = append(names, w.name)
	}
	return names
}

// flags has the values of the command line flags that override a scenario's values.
type flags struct {
	world             string
	protocols         []string
	peers, blocks     int
	orderers, fanout  int
	mode              string
	blockSize, txSize scenario.Bytes
	warm, loss, dead  float64
	up, down          scenario.Rate
	latency           scenario.Duration
	seed              uint64
}

// override is a flag that overrides a value of a scenario.
type override struct {
	flag  string
	value pflag.Value
	help  string
	apply func(s *scenario.Scenario) // writes the flag's value into the scenario
}

var (
	// boundsKept are the flags that change neither the network nor the size of its load, so that the
	// scenario's bounds still apply.
	boundsKept = []string{"world", "protocol", "blocks", "seed"}
	// alwaysReplayed are the flags that simulation.replay writes into every command line.
	alwaysReplayed = []string{"world", "protocol", "seed"}
)

func (f *flags) table(worlds []string) []override {
	return []override{
		{"world", cli.Text(&f.world, worlds...), "world in which the scenario runs: " + strings.Join(worlds, " or "),
			func(s *scenario.Scenario) {
				if f.world == scenario.Processes && s.World != f.world {
					unbind(s)
				}
				s.World = f.world
			}},
		{"protocol", cli.List(&f.protocols), "protocols to compare, separated by commas",
			func(s *scenario.Scenario) { s.Protocols = f.protocols }},
		{"peers", cli.Count(&f.peers, scenario.MinPeers, scenario.MaxPeers), "number of peers",
			func(s *scenario.Scenario) { s.Peers = f.peers }},
		{"orderers", cli.Count(&f.orderers, 1, scenario.MaxOrderers), "number of orderers, which are the first peers; with 4 any one of them can fail",
			func(s *scenario.Scenario) { s.Orderers = f.orderers }},
		{"blocks", cli.Count(&f.blocks, 0, scenario.MaxBlocks), "number of blocks",
			func(s *scenario.Scenario) { s.Load.Blocks = f.blocks }},
		{"block-size", &f.blockSize, "size of each block's body, such as 160KiB",
			func(s *scenario.Scenario) { s.Load.BlockSizes = []scenario.Bytes{f.blockSize} }},
		{"tx-size", &f.txSize, "size of each transaction, such as 250B",
			func(s *scenario.Scenario) { s.Load.TxSize = f.txSize }},
		{"warm", shareValue{to: &f.warm}, "share of a block's transactions that a peer's pool has when the block is made, from 0 to 1; a class of peers can override it",
			func(s *scenario.Scenario) { s.Load.Warm = scenario.Cycle{f.warm} }},
		{"bandwidth", bandwidthValue{&f.up, &f.down}, "bandwidth of each peer, such as 50mbit, or 50mbit,100mbit for upload and download; a class of peers can override it",
			func(s *scenario.Scenario) { s.Link.Up, s.Link.Down = f.up, f.down }},
		{"latency", &f.latency, "one-way latency between two peers, such as 50ms; regions can override it",
			func(s *scenario.Scenario) { s.Link.Latency = f.latency }},
		{"loss", shareValue{to: &f.loss}, "share of packets that are lost, such as 0.01 or 1%; a class of peers can override it",
			func(s *scenario.Scenario) { s.Link.Loss = f.loss }},
		{"dead", shareValue{to: &f.dead, lessThan1: true}, "share of peers that crash just before the first block and never restart, from 0 to less than 1",
			func(s *scenario.Scenario) {
				if f.dead > 0 {
					s.Faults = append(slices.Clip(s.Faults), crashBefore(s.Load.First, f.dead))
				}
			}},
		{"mode", cli.Text(&f.mode, fresh.Modes()...), "how the protocols grapevine and fabric spread new blocks: push-pull, push or pull",
			func(s *scenario.Scenario) { s.Settings.Mode, s.Fabric.Mode = f.mode, f.mode }},
		{"fanout", cli.Count(&f.fanout, 0, fresh.MaxFanout), "number of neighbours to which grapevine and fabric push a new block; 0: each protocol's default",
			func(s *scenario.Scenario) { s.Settings.Fanout, s.Fabric.Fanout = f.fanout, f.fanout }},
		{"seed", cli.Number(&f.seed), "seed of all random choices",
			func(s *scenario.Scenario) { s.Seed = f.seed }},
	}
}

// addOverrides adds the flags of a table to a command's flags.
func addOverrides(to *pflag.FlagSet, table []override) {
	for _, row := range table {
		short := ""
		if row.flag == "peers" {
			short = "n" // the same short flag as in peer testnet up
		}
		to.VarPF(row.value, row.flag, short, row.help).DefValue = "" // the default is the scenario's value
	}
}

// crashBefore returns the fault that the flag --dead adds: a share of the peers crashes just before the
// first block.
func crashBefore(firstBlock scenario.Duration, share float64) scenario.Fault {
	const lead = scenario.Duration(time.Millisecond) // too short for other peers to detect the crash
	return scenario.Fault{Kind: scenario.Crash, At: max(firstBlock-lead, 0), Share: share, Flag: "--dead"}
}

// simulation is a scenario with the values from the command line, and the world in which it runs.
type simulation struct {
	name        string   // the scenario's name or file, as on the command line
	replayFlags []string // the flags that a replay needs besides alwaysReplayed, with their values
	unbound     []string // the flags that changed the network, so that the scenario's bounds are not checked
	world       world
	plan        *scenario.Plan
}

// prepare reads a scenario, applies the flags to it, and checks that its world supports it.
func prepare(name string, given *pflag.FlagSet, table []override, worlds []world) (*simulation, error) {
	sim := &simulation{name: name}
	s, err := findScenario(name, func(s *scenario.Scenario) { sim.override(s, given, table) })
	if err != nil {
		return nil, err
	}
	if sim.world, err = worldOf(s, worlds); err != nil {
		return nil, cli.Usage(err)
	}
	if sim.plan, err = s.Plan(); err != nil {
		return nil, cli.Usage(err)
	}
	if err := sim.checkFlags(given); err != nil {
		return nil, err
	}
	for _, p := range s.Protocols {
		err := sim.world.check(sim.plan, p)
		if err != nil && s.World == scenario.Processes {
			err = fmt.Errorf("%w; the world %q supports it: lab run %s --world %[2]s", err, scenario.Events, cli.ShellQuoted(name))
		}
		if err != nil {
			return nil, cli.Usage(err)
		}
	}
	return sim, nil
}

// findScenario reads a scenario, and calls change before it checks the scenario's values.
func findScenario(name string, change func(*scenario.Scenario)) (scenario.Scenario, error) {
	s, err := scenario.Find(name, change)
	if errors.Is(err, fs.ErrNotExist) {
		return s, cli.NotFound(err)
	}
	if errors.Is(err, scenario.ErrUnknown) {
		err = fmt.Errorf("%w (lab list shows them)", err)
	}
	if err != nil {
		return s, cli.Usage(err)
	}
	warnOfAmbiguous(os.Stderr, name)

	mayLackDown := s.Link.Up > s.Link.Down && s.Link.Down == scenario.Defaults().Link.Down
	if mayLackDown {
		fmt.Fprintf(os.Stderr, "note: link.up is %v, but link.down is %v, as by default: set both for a symmetric link\n", s.Link.Up, s.Link.Down)
	}
	return s, nil
}

// override applies the given flags to the scenario, and records the flags for a replay.
func (sim *simulation) override(s *scenario.Scenario, given *pflag.FlagSet, table []override) {
	for _, row := range table {
		if !given.Changed(row.flag) {
			continue
		}
		before := *s
		row.apply(s)
		otherNetwork := !slices.Contains(boundsKept, row.flag) && !reflect.DeepEqual(before, *s)
		if otherNetwork && unbind(s) {
			sim.unbound = append(sim.unbound, "--"+row.flag)
		}
		if !slices.Contains(alwaysReplayed, row.flag) {
			sim.replayFlags = append(sim.replayFlags, "--"+row.flag, row.value.String())
		}
	}
}

// unbind removes the scenario's bounds, which apply only to the network that the scenario describes. The bound
// Reach remains, since it applies to every network. unbind returns whether it removed any bounds.
func unbind(s *scenario.Scenario) bool {
	before := s.Checks
	s.Checks = scenario.Checks{Reach: before.Reach}
	return before != s.Checks
}

// worldOf returns a scenario's world. It returns an error if the world does not support all of the
// scenario's protocols.
func worldOf(s scenario.Scenario, worlds []world) (world, error) {
	names := worldNames(worlds)
	at := slices.Index(names, s.World)
	if at < 0 {
		return world{}, fmt.Errorf("scenario %s is for the world %q: want --world %s", s.Name, s.World, strings.Join(names, " or --world "))
	}
	for _, p := range s.Protocols {
		if !slices.Contains(worlds[at].protocols, p) {
			return world{}, unsupportedError(p, worlds[at], worlds)
		}
	}
	return worlds[at], nil
}

// unsupportedError returns the error for a protocol that a world does not support. The error names another
// world that supports the protocol, if there is one.
func unsupportedError(protocol string, in world, worlds []world) error {
	supported := strings.Join(in.protocols, ", ")
	for _, w := range worlds {
		if slices.Contains(w.protocols, protocol) {
			return fmt.Errorf("protocol %q does not run in the world %q, which has %s: use --world %s, or leave the protocol out", protocol, in.name, supported, w.name)
		}
	}
	return fmt.Errorf("protocol %q: the world %q has %s", protocol, in.name, supported)
}

// replay returns the command line that repeats the run of one protocol.
func (s *simulation) replay(protocol string) string {
	words := []string{s.name, "--world", s.world.name}
	words = append(append(words, "--protocol", protocol, "--seed", fmt.Sprint(s.plan.Seed)), s.replayFlags...)
	for i, w := range words {
		words[i] = cli.ShellQuoted(w)
	}
	return "lab run " + strings.Join(words, " ")
}

// bandwidthValue is a flag value for the upload and download bandwidth: one rate for both, or two. It implements
// pflag.Value.
type bandwidthValue struct{ up, down *scenario.Rate }

func (v bandwidthValue) Type() string { return v.up.Type() }

func (v bandwidthValue) String() string {
	if *v.up == *v.down {
		return v.up.String()
	}
	return v.up.String() + "," + v.down.String()
}

func (v bandwidthValue) Set(s string) error {
	up, down, two := strings.Cut(s, ",")
	if err := v.up.Set(up); err != nil || !two {
		*v.down = *v.up
		return err
	}
	return v.down.Set(down)
}

// shareValue is a flag value for a share from 0 to 1. It implements pflag.Value.
type shareValue struct {
	to        *float64
	lessThan1 bool // the value 1 is an error
}

func (v shareValue) String() string { return strconv.FormatFloat(*v.to, 'g', -1, 64) }
func (v shareValue) Type() string   { return "share" }

func (v shareValue) Set(s string) error {
	f, err := amount.ParseShare(s)
	isShare := err == nil
	switch {
	case v.lessThan1 && (!isShare || f == 1):
		return errors.New("want a number from 0 to less than 1, or a percentage")
	case !isShare:
		return errors.New("want a number from 0 to 1, or a percentage")
	}
	*v.to = f
	return nil
}
