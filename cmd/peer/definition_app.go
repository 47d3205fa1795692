package main

import (
	"cmp"
	"fmt"
	"io"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"grapevine/chain"
	"grapevine/cmd/internal/cli"
	"grapevine/genesis"
	"grapevine/internal/files/homefile"
	"grapevine/internal/home/appgenesis"
	"grapevine/testnet/local"
)

// appDefinition is what a network's definition says about its application.
type appDefinition struct {
	path               string // of the application's genesis
	idleIntervalMs     uint64
	minBlockIntervalMs uint64
	skipping           string // empty: the default for the application
	isSet              bool   // the peer's settings name an application

	file *appgenesis.File // after define or load; nil: the network has none
}

// appRuleFlags are the flags of appDefinition that only a new network has.
var appRuleFlags = []string{"idle-interval", "min-block-interval", "skipping"}

func (d *appDefinition) addFlags(flags *pflag.FlagSet) {
	flags.Var(cli.Path(&d.path), "app-genesis", "genesis file of the network's ABCI application, in the format of CometBFT or of the Cosmos SDK")
	flags.Var(milliseconds{&d.idleIntervalMs, genesis.CheckIdleInterval}, "idle-interval", "new network: interval of blocks while there are no transactions, for applications that count on time; 0s: none")
	flags.Var(milliseconds{&d.minBlockIntervalMs, genesis.CheckMinBlockInterval}, "min-block-interval",
		"new network: least time between two blocks, at most 10s, for applications that count blocks")
	flags.Var(skippingRule(&d.skipping), "skipping",
		"new network: prefix skips the transactions that an ABCI application rejects in ProcessProposal, and none executes all, as a Cosmos SDK chain does by default")
}

func skippingRule(rule *string) pflag.Value {
	return cli.Text(rule, genesis.SkipByPrefix, genesis.SkipNothing)
}

// define completes the definition of a new network. The network's name is the application's chain ID, which --chain-id may only repeat.
func (d *appDefinition) define(g *genesis.Genesis, hasChainID bool) (err error) {
	g.IdleIntervalMs = d.idleIntervalMs
	g.MinBlockIntervalMs = d.minBlockIntervalMs
	g.Skipping = d.skipping
	if d.path == "" {
		appgenesis.DefineWithoutFile(g, d.isSet)
		return nil
	}

	if d.file, err = appgenesis.Read(d.path); err != nil {
		return err
	}
	if hasChainID && g.ChainID != d.file.ChainID {
		return cli.Usagef("--chain-id %s with --app-genesis %s: the network gets the application's chain ID, %s, so leave --chain-id out", g.ChainID, d.path, d.file.ChainID)
	}
	return d.file.Define(g, time.Now())
}

// configure passes the flags on to a testnet.
func (d *appDefinition) configure(cfg *local.Config) {
	cfg.AppGenesis = d.path
	cfg.IdleInterval = time.Duration(d.idleIntervalMs) * time.Millisecond
	cfg.MinBlockInterval = time.Duration(d.minBlockIntervalMs) * time.Millisecond
	cfg.Skipping = d.skipping
}

// warnOfUnmetNeeds names the rules that a new network lacks for the application's genesis, if there is one.
func (d *appDefinition) warnOfUnmetNeeds(w io.Writer, g *genesis.Genesis) {
	if d.file == nil {
		return
	}
	for _, need := range d.file.Needs().Unmet(chain.FromGenesis(g)) {
		flag := strings.ReplaceAll(need.Rule, "_", "-")
		fmt.Fprintf(w, "%s: define the network with --%s %s, or run %s\n", need.Risk, flag, need.Value, need.Command())
	}
}

// warnOfTestnet is warnOfUnmetNeeds for a running testnet, whose peers have checked both files.
func (d *appDefinition) warnOfTestnet(w io.Writer, n *local.Network) {
	if d.path == "" {
		return
	}
	path := filepath.Join(n.Peers[0].Home, genesisFile)
	g, err := genesis.Load(path)
	if err == nil {
		err = d.load(g, path)
	}
	if err == nil {
		d.warnOfUnmetNeeds(w, g)
	}
}

// load reads the application's genesis of an existing network: the file of --app-genesis, or else the one beside the network's genesis.
func (d *appDefinition) load(g *genesis.Genesis, genesisPath string) (err error) {
	if d.path != "" && g.AppGenesis == "" {
		return cli.Usagef("--app-genesis with %s: this network was defined without an application's genesis, so leave the flag out", genesisPath)
	}
	d.file, err = appgenesis.Load(cmp.Or(d.path, filepath.Join(filepath.Dir(genesisPath), homefile.AppGenesis)), g)
	return err
}

// bytes returns the content of the application's genesis, or nil.
func (d *appDefinition) bytes() []byte {
	if d.file == nil {
		return nil
	}
	return d.file.Bytes
}

// milliseconds is a time that is kept in milliseconds.
type milliseconds struct {
	ms    *uint64
	check func(ms uint64) error
}

func (v milliseconds) Type() string { return cli.Duration(nil).Type() }
func (v milliseconds) String() string {
	return cli.FormatDuration(time.Duration(*v.ms) * time.Millisecond)
}

func (v milliseconds) Set(text string) error {
	var d time.Duration
	if err := cli.Duration(&d).Set(text); err != nil {
		return err
	}
	if d < 0 || d%time.Millisecond != 0 {
		return fmt.Errorf("%v: want whole milliseconds", d)
	}
	*v.ms = uint64(d.Milliseconds())
	return v.check(*v.ms)
}
