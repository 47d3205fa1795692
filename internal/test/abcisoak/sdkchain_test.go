package abcisoak

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"grapevine/internal/lab/cometbft"
	"grapevine/internal/text/suggest"
	"grapevine/testnet/local"
)

var programs = flag.String("programs", "", "the directory for the programs of Cosmos SDK chains, which are built unless they are there; none: their tests are skipped")

// sdkProgram is the program of a Cosmos SDK chain.
type sdkProgram struct {
	source, version string
	prefix          string // of addresses
}

var (
	simd  = sdkProgram{"github.com/cosmos/ibc-go/v8/testing/simapp/simd", "v8.7.0", "cosmos"} // SDK v0.50.9
	wasmd = sdkProgram{"github.com/CosmWasm/wasmd/cmd/wasmd", "v0.70.4", "wasm"}              // SDK v0.54.0
)

func (p sdkProgram) name() string { return path.Base(p.source) }

// build returns the path of the program.
func (p sdkProgram) build(ctx context.Context, t *testing.T) string {
	dir, err := filepath.Abs(*programs)
	must(t, err)
	program := filepath.Join(dir, p.name())
	if _, err := os.Stat(program); err != nil {
		must(t, os.MkdirAll(dir, 0o755))
		built, err := cometbft.BuildChain(ctx, dir, p.source, p.version)
		must(t, err)
		must(t, errors.Join(os.Rename(built, program), os.RemoveAll(filepath.Dir(built))))
	}
	return program
}

const (
	chainID = "soak-1"
	denom   = "stake"
	funds   = 1_000_000_000 // of each account
	// votingPeriod is that of governance proposals.
	votingPeriod = 15 * time.Second
)

// sdkChain is a Cosmos SDK chain with its genesis. Its directory is deleted if the test passes.
type sdkChain struct {
	ctx      context.Context
	t        *testing.T
	program  string
	dir      string
	homes    []string  // of the validators; the keyring of each has the key "validator"
	accounts []account // with the sequence 0
	net      *local.Network
}

// newSDKChain makes a genesis with the chain's own commands, and adds accounts to it.
func newSDKChain(t *testing.T, p sdkProgram, validators, accounts int) *sdkChain {
	if *programs == "" {
		t.Skip("it needs -programs")
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	t.Cleanup(stop)
	dir, err := os.MkdirTemp("", "cosmos-")
	must(t, err)
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("the files, logs included, are in %s", dir)
		} else {
			must(t, os.RemoveAll(dir))
		}
	})
	c := &sdkChain{ctx: ctx, t: t, program: p.build(ctx, t), dir: dir}
	var owners []string
	for i := range validators {
		c.homes = append(c.homes, filepath.Join(dir, fmt.Sprint("validator-", i)))
		c.runIn(c.homes[i], "init", fmt.Sprint("validator-", i), "--chain-id", chainID)
		var key struct{ Address string }
		must(t, json.Unmarshal(c.runIn(c.homes[i], "keys", "add", "validator", "--keyring-backend", "test", "--output", "json"), &key))
		owners = append(owners, key.Address)
	}
	for i := range accounts {
		c.accounts = append(c.accounts, newAccount(p.prefix, uint64(validators+i)))
		owners = append(owners, c.accounts[i].address)
	}
	c.fund(owners)
	gentxs := filepath.Join(c.homes[0], "config", "gentx")
	must(t, os.MkdirAll(gentxs, 0o755))
	c.shareGenesis()
	for i, home := range c.homes {
		c.runIn(home, "genesis", "gentx", "validator", fmt.Sprint(funds/2, denom), "--chain-id", chainID, "--keyring-backend", "test", "--ip", "127.0.0.1",
			"--output-document", filepath.Join(gentxs, fmt.Sprint(i, ".json")))
	}
	c.run("genesis", "collect-gentxs")
	c.shareGenesis()
	return c
}

func (c *sdkChain) genesis() string { return filepath.Join(c.homes[0], "config", "genesis.json") }

// fund gives the genesis an account for each address, numbered from 0, and a short voting period.
func (c *sdkChain) fund(addresses []string) {
	raw, err := os.ReadFile(c.genesis())
	var g object
	must(c.t, errors.Join(err, json.Unmarshal(raw, &g)))
	module := func(name string) object { return g["app_state"].(object)[name].(object) }
	var accounts, balances []object
	for i, address := range addresses {
		accounts = append(accounts, object{"@type": "/cosmos.auth.v1beta1.BaseAccount", "address": address, "account_number": strconv.Itoa(i)})
		balances = append(balances, object{"address": address, "coins": []object{{"denom": denom, "amount": strconv.Itoa(funds)}}})
	}
	module("auth")["accounts"], module("bank")["balances"] = accounts, balances
	gov := module("gov")["params"].(object)
	gov["voting_period"], gov["expedited_voting_period"] = votingPeriod.String(), "1s"
	raw, err = json.Marshal(g)
	must(c.t, errors.Join(err, os.WriteFile(c.genesis(), raw, 0o644)))
}

func (c *sdkChain) shareGenesis() {
	raw, err := os.ReadFile(c.genesis())
	must(c.t, err)
	for _, home := range c.homes[1:] {
		must(c.t, os.WriteFile(filepath.Join(home, "config", "genesis.json"), raw, 0o644))
	}
}

// command returns a command of the chain's program, which writes nothing outside the chain's directory.
func (c *sdkChain) command(home string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(c.ctx, c.program, append(args, "--home", home)...)
	cmd.Env = append(cometbft.Environ(), "HOME="+c.dir, "TMPDIR="+c.dir)
	return cmd
}

// try runs the chain's program, and returns its standard output.
func (c *sdkChain) try(home string, args ...string) ([]byte, error) {
	cmd, problems := c.command(home, args...), new(bytes.Buffer)
	cmd.Stderr = problems
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s", strings.Join(cmd.Args, " "), err, problems.Bytes()[max(problems.Len()-1000, 0):])
	}
	return out, err
}

func (c *sdkChain) runIn(home string, args ...string) []byte {
	c.t.Helper()
	out, err := c.try(home, args...)
	must(c.t, err)
	return out
}

// run runs the chain's program in the home of the first validator.
func (c *sdkChain) run(args ...string) []byte {
	c.t.Helper()
	return c.runIn(c.homes[0], args...)
}

// startFlags are those of the command start, with and without CometBFT. The SDK simulates transactions only while gRPC is enabled.
const startFlags = "--grpc.address 127.0.0.1:0 --minimum-gas-prices 0" + denom + " --log_level error"

// up starts the chain on four BFT orderers, and returns the function that stops it, as the end of the test does. Of cfg it keeps the idle
// interval and the settings. Flags are added to the command start.
func (c *sdkChain) up(cfg local.Config, flags ...string) (down func()) {
	binary, err := filepath.Abs(*peerBinary)
	must(c.t, err)
	cfg.Dir, cfg.Peers, cfg.Orderers, cfg.Binary, cfg.Patience, cfg.AppGenesis = filepath.Join(c.dir, "testnet"), 4, 4, binary, patience, c.genesis()
	cfg.App = fmt.Sprintf("HOME={dir} TMPDIR={dir} %s start --with-comet=false --address {address} --home {dir} %s %s", suggest.Quote(c.program), startFlags, strings.Join(flags, " "))
	c.net, err = local.Up(c.ctx, cfg)
	must(c.t, err)
	down = sync.OnceFunc(func() {
		_, err := local.Down(cfg.Dir, 10*time.Second)
		must(c.t, err)
	})
	c.t.Cleanup(down)
	return down
}

// withGateway returns the settings that turn the gateway on.
func withGateway() map[string]string { return map[string]string{"gateway": "true"} }

// url returns the address of a peer's gateway.
func (c *sdkChain) url(peer int) string { return "http://" + c.net.Peers[peer].API }
