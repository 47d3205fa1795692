package main

import (
	"cmp"
	"fmt"
	"path/filepath"
	"time"

	"github.com/spf13/pflag"

	"grapevine/cmd/internal/cli"
	"grapevine/genesis"
	"grapevine/internal/files/homefile"
	"grapevine/internal/home/appgenesis"
)

// appDefinition is what a network's definition says about its application.
type appDefinition struct {
	path           string // of the application's genesis
	idleIntervalMs uint64
	isSet          bool // the peer's settings name an application

	file *appgenesis.File // after define or load; nil: the network has none
}

func (d *appDefinition) addFlags(flags *pflag.FlagSet) {
	flags.Var(cli.Path(&d.path), "app-genesis", "genesis file of the network's ABCI application, in the format of CometBFT or of the Cosmos SDK")
	flags.Var(idleInterval{&d.idleIntervalMs}, "idle-interval", "new network: interval of blocks while there are no transactions, for applications that count on time; 0s: none")
}

// define completes the definition of a new network. The network's name is the application's chain ID, which --chain-id may only repeat.
func (d *appDefinition) define(g *genesis.Genesis, hasChainID bool) (err error) {
	// Earlier releases refuse a genesis with the rule for skipping, so only networks with an application get it.
	if g.IdleIntervalMs = d.idleIntervalMs; d.idleIntervalMs > 0 || d.isSet && len(g.Administrators.Keys) > 0 {
		g.Skipping = genesis.SkipByPrefix
	}
	if d.path == "" {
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

// idleInterval is a time that is kept in milliseconds.
type idleInterval struct{ ms *uint64 }

func (v idleInterval) Type() string { return cli.Duration(nil).Type() }
func (v idleInterval) String() string {
	return cli.FormatDuration(time.Duration(*v.ms) * time.Millisecond)
}

func (v idleInterval) Set(text string) error {
	var d time.Duration
	if err := cli.Duration(&d).Set(text); err != nil {
		return err
	}
	if d < 0 || d%time.Millisecond != 0 {
		return fmt.Errorf("%v: want whole milliseconds", d)
	}
	*v.ms = uint64(d.Milliseconds())
	return genesis.CheckIdleInterval(*v.ms)
}
