package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"grapevine/api"
	"grapevine/block"
	"grapevine/cmd/internal/cli"
	"grapevine/genesis"
	"grapevine/internal/home/appgenesis"
	"grapevine/internal/p2p/emulation"
	"grapevine/testnet/local"
	"grapevine/testnet/report"
)

func testnetCommand() *cobra.Command {
	cmd := cli.Group("testnet", "Run networks of real peers on this machine",
		`  peer testnet up -n 7
  seq 100 | peer testnet submit -
  peer testnet logs
  peer testnet report
  peer testnet kill 3; peer testnet load --rate 200 --duration 10s; peer testnet start 3
  peer testnet check --acknowledged
  peer testnet down`,
		testnetUp(), testnetStatus(), testnetSubmit(), testnetLoad(), testnetWatch(), testnetLogs(),
		testnetAdd(), testnetKill(), testnetStop(), testnetStart(), testnetPause(), testnetResume(),
		testnetCut(), testnetLink(), testnetHeal(), testnetSet(),
		testnetStory(), testnetReport(), testnetCheck(), testnetDown(),
		labCommand("run", "run", "--world", "processes"))
	cmd.Long = `Run networks of peer processes on the loopback interface. The peers are numbered from 0,
and peer 0 is the orderer, unless up --orderers makes more of the first peers orderers. The
peers continue to run when the command exits. Their state is in the directory --dir, so any
shell can control them. Commands take a peer as a number, as a name such as peer-3, or as
the word leader.`
	return cmd
}

// dirFlag adds the flag --dir.
func dirFlag(cmd *cobra.Command) *string {
	dir := ".testnet"
	cmd.Flags().Var(cli.Path(&dir), "dir", "directory of the testnet")
	return &dir
}

// testnetError adds the exit code to an error of package local.
func testnetError(err error) error {
	for _, notFound := range []error{local.ErrNone, local.ErrNoPeer} {
		if errors.Is(err, notFound) {
			return cli.NotFound(err)
		}
	}
	for _, refused := range []error{local.ErrRunning, local.ErrNotRunning, local.ErrBusy, local.ErrThere, local.ErrStrange} {
		if errors.Is(err, refused) {
			return cli.Refused(err)
		}
	}
	return err
}

// network is an open testnet with a client for each of its peers.
type network struct {
	*local.Network
	dir        string // the value of --dir
	clients    []*api.Client
	showsLines bool // log lines are being printed to the terminal, so no progress bar is drawn
}

// progress returns a progress bar with a label. It is not drawn while log lines are being printed.
func (n *network) progress(what string) *cli.Progress {
	if n.showsLines {
		return cli.NoProgress()
	}
	return cli.NewProgress(what)
}

// openNetwork opens the testnet in a directory. The caller must close it.
func openNetwork(dir string) (*network, error) {
	n, err := local.Open(dir)
	if err != nil {
		return nil, testnetError(err)
	}
	net := &network{Network: n, dir: dir}
	for _, p := range n.Peers {
		net.clients = append(net.clients, api.Dial(p.API))
	}
	return net, nil
}

// withNetwork returns a command's RunE that calls run with the testnet in a directory.
func withNetwork(dir *string, run func(*cobra.Command, []string, *network) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		n, err := openNetwork(*dir)
		if err != nil {
			return err
		}
		defer n.close()
		return run(cmd, args, n)
	}
}

// startHint returns the command that starts the testnet, or resumes it, for error messages.
func (n *network) startHint() string {
	if len(n.Paused()) > 0 {
		return "resume it with peer testnet resume --dir " + cli.ShellQuoted(n.dir)
	}
	return "start it with peer testnet up --dir " + cli.ShellQuoted(n.dir)
}

// healHint returns the command that ends a partition, for messages.
func (n *network) healHint() string {
	return "end the partition with peer testnet heal --dir " + cli.ShellQuoted(n.dir)
}

func (n *network) close() {
	for _, c := range n.clients {
		c.Close()
	}
}

const testnetUpHelp = `Create a testnet in the directory --dir and start it, or start the testnet that the
directory already has. The command exits when all peers are ready and connected.

If a peer fails, the command prints the end of the peer's log, and stops all
peers. Settings given as flags are written into the config.toml of every peer of a new
testnet. An existing one keeps its chain, and accepts new values of --mode, --fanout,
--pull-every, --catchup, --log-level, --log-gossip and the links. They remain until you
change them again, as with --log-gossip=false. While the testnet runs, peer testnet set changes
its gossip.

With --latency, --jitter, --bandwidth, --loss or --queue the peers send through emulated links, which
peer testnet cut, link and heal can change. Such peers use only QUIC, and reach only each
other. Their APIs and applications are not delayed.

With --app the testnet runs one ABCI application for each peer. The value is a shell
command, in which {address} stands for the address to listen on, and {dir} for a directory
for the application's state. Its output goes to DIR/app-0.log and so on. With --app-genesis
each {dir} gets a copy of that file as config/genesis.json, so that it can be the home of a
Cosmos SDK chain. If the file is in such a home, {dir} gets that home's config.toml too.
For the chain's own services, {gateway} stands for the HOST:PORT of the peer's API, and
{grpc} and {rest} for free ones.`

const testnetUpExamples = `  peer testnet up -n 7
  peer testnet up --orderers 4 --latency 50ms --bandwidth 20mbit --loss 1%
  peer testnet up --dir /tmp/pull -n 5 --mode pull --pull-every 200ms
  peer testnet up --app 'abci-cli kvstore --address {address} --persist {dir}'`

func testnetUp() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "up",
		Short:   "Create and start a testnet, or start an existing one",
		Long:    testnetUpHelp,
		Example: testnetUpExamples,
		Args:    noUpArguments,
	}
	dir := dirFlag(cmd)
	cli.ShortHelp(cmd, "peers", "orderers", "mode", "fanout", "pull-every", "log-gossip", "latency", "bandwidth", "loss", "app", "dir", "fresh")
	cfg := local.Config{Orderers: 1, Settings: map[string]string{}}
	peers := 7
	cmd.Flags().VarP(cli.Count(&peers, 1, local.MaxPeers), "peers", "n", "number of peers")
	cmd.Flags().Var(cli.Count(&cfg.Orderers, 1, block.MaxSigners), "orderers", "number of orderers of a new testnet; with 4 any one of them can fail")
	orderingFlag(cmd.Flags(), &cfg.Ordering)
	cmd.Flags().Var(cli.Count(&cfg.Writers, 0, genesis.MaxWriters), "writers", "number of writers of a new testnet, which include the keys of submit and load; 0: every key may write")
	cmd.Flags().StringVar(&cfg.App, "app", "", "shell command that runs one peer's ABCI application, with {address} and {dir}")
	fresh := cmd.Flags().Bool("fresh", false, "first stop and delete the testnet that the directory already has")
	cmd.Flags().DurationVar(&cfg.Patience, "timeout", time.Minute, "how long the peers may take to be ready")
	cmd.Flags().BoolVar(&cfg.Secure, "secure", false, "give the peers of a new testnet TLS, and a token for each scope")
	cmd.Flags().Var(cli.Count(&cfg.BasePort, 0, 1<<16-1), "base-port", "first port P of a new testnet: the API of peer I has port P+2I, and its connections to other peers have port P+2I+1; 0: any free ports")
	out := cli.OutputFlag(cmd)
	addLimits(cmd.Flags(), &cfg.Limits)
	links := addLinkFlags(cmd.Flags())
	cfg.Prepare = func(n *local.Network) error { return links.prepare(cmd.Context(), *dir, n) }
	var ofApp appDefinition
	ofApp.addFlags(cmd.Flags())
	s := defaultSettings()
	s.addFlags(cmd.Flags(), settingsOfTheTestnet...)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		binary, err := os.Executable()
		if err != nil {
			return fmt.Errorf("finding this program: %w", err)
		}
		if err := checkAppFlags(cmd, cfg.App, s.Gateway); err != nil {
			return err
		}
		cfg.Dir, cfg.Binary = *dir, binary
		if cmd.Flags().Changed("peers") {
			cfg.Peers = peers
		}
		if cfg.Orderers > peers {
			return cli.Usagef("--orderers %d of %d peers: want at most as many orderers as peers", cfg.Orderers, peers)
		}
		if cfg.Orderers == 1 && cfg.Ordering != "" {
			return cli.Usagef("--ordering with one orderer: set --orderers to more, or leave it out")
		}
		ofApp.configure(&cfg)
		for _, row := range s.changed(cmd.Flags()) {
			cfg.Settings[row.key] = row.value.String()
		}
		delete(cfg.Settings, "app") // this command's --app is not the setting
		if *fresh {
			if err := discardTestnet(cfg); err != nil {
				return testnetError(err)
			}
		}
		s.warnOfExported(cmd)
		return up(cmd, cfg, &ofApp, out)
	}
	return cmd
}

// settingsOfTheTestnet are the settings that a testnet itself chooses for each peer.
var settingsOfTheTestnet = []string{
	"listen", "advertise", "bootstrap", "api", "api_public", "api_hosts", "api_tls_cert", "api_tls_key", "api_tokens", "log_format", "app", "key_agent",
}

// stopTimeout is how long peers may take to stop before they are killed, unless a flag says otherwise.
const stopTimeout = 10 * time.Second

// discardTestnet stops and deletes the testnet that cfg replaces, if there is one. A mistyped --app-genesis leaves it alone.
func discardTestnet(cfg local.Config) error {
	if cfg.AppGenesis != "" {
		if _, err := appgenesis.Read(cfg.AppGenesis); err != nil {
			return err
		}
	}

	_, err := local.Down(cfg.Dir, stopTimeout)
	if err != nil && !errors.Is(err, local.ErrNone) {
		return err
	}
	return local.Remove(cfg.Dir)
}

// checkAppFlags checks the values of --app and --gateway.
func checkAppFlags(cmd *cobra.Command, app string, gateway bool) error {
	if cmd.Flags().Changed("app") && !strings.Contains(app, "{address}") {
		return cli.Usagef("--app %q: want a command that listens on {address}, such as 'abci-cli kvstore --address {address} --persist {dir}'", app)
	}
	if gateway && app == "" {
		return cli.Usagef("--gateway without --app: the gateway needs an application")
	}
	return nil
}

// noUpArguments refuses arguments of peer testnet up, and names the flag that was probably meant.
func noUpArguments(_ *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	if _, err := strconv.Atoi(args[0]); err == nil {
		return cli.Usagef("unexpected argument %s: to set the number of peers, use -n %s", args[0], args[0])
	}
	return cli.Usagef("unexpected argument %q: to name the testnet's directory, use --dir", args[0])
}

// warnOfExported warns of exported environment variables for settings, which the peers of a testnet ignore.
func (s *settings) warnOfExported(cmd *cobra.Command) {
	for _, row := range s.table() {
		f := cmd.Flags().Lookup(row.flag())
		if _, exported := os.LookupEnv(row.env()); exported && f != nil && !f.Changed {
			fmt.Fprintf(cmd.ErrOrStderr(), "%s is exported, and the peers of a testnet ignore it: for a new testnet use --%s\n", row.env(), row.flag())
		}
	}
}

// up creates or starts a testnet, and prints its peers.
func up(cmd *cobra.Command, cfg local.Config, ofApp *appDefinition, out *cli.Output) error {
	bar := cli.NewProgress("starting")
	cfg.Progress = func(ready, total int) { bar.Update(ready, total, "peers ready") }
	n, err := local.Up(cmd.Context(), cfg)
	bar.End()
	if err != nil {
		return startError(cfg.Dir, err)
	}
	ofApp.warnOfTestnet(cmd.ErrOrStderr(), n)
	links, err := readLinks(emulation.Dir(cfg.Dir))
	if err != nil {
		return err
	}

	return out.Print(cmd, n, func(w io.Writer) {
		up := "1 peer is up"
		if emulation.Dir(cfg.Dir).IsPartitioned() {
			up = fmt.Sprintf("%d peers are up, and still partitioned", len(n.Peers))
		} else if len(n.Peers) > 1 {
			up = fmt.Sprintf("%d peers are up, and each knows all others", len(n.Peers))
		}
		fmt.Fprintf(w, "%s: network %s\n", up, n.ChainID)
		fmt.Fprintln(w, "PEER\tAPI\tPEER ID")
		for _, p := range n.Peers {
			fmt.Fprintf(w, "%d\t%s\t%s\n", p.Index, p.API, p.ID)
		}
		links.print(w)
		scheme := "http"
		if n.Secure {
			scheme = "https"
			fmt.Fprintf(w, "Clients need the certificate %s, and the token in %s, submit.token or operate.token.\n", n.CertPath(), n.TokenPath("read"))
		}
		if cfg.Settings["gateway"] == "true" {
			fmt.Fprint(w, "CometBFT's RPC:")
			for _, p := range n.Peers {
				fmt.Fprintf(w, " %s://%s", scheme, p.API)
			}
			fmt.Fprintln(w)
		}
		if rest := n.Peers[0].App.REST; rest != "" {
			fmt.Fprintf(w, "The REST service of application 0: http://%s\n", rest)
		}
		fmt.Fprintf(w, "Watch it in a browser: %s://%s/\n", scheme, n.Peers[0].API)
	})
}

func testnetDown() *cobra.Command {
	cmd := &cobra.Command{
		Use:        "down",
		SuggestFor: []string{"remove", "delete"},
		Short:      "Stop all peers of a testnet and their applications; ledgers and logs remain",
		Example: `  peer testnet down
  peer testnet down --remove      also deletes ledgers and logs`,
		Args: cobra.NoArgs,
	}
	dir := dirFlag(cmd)
	timeout := cmd.Flags().Duration("timeout", stopTimeout, "how long the peers may take to stop before they are killed")
	remove := cmd.Flags().Bool("remove", false, "also delete the testnet, with its ledgers and logs")
	out := cli.OutputFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		stopped, err := local.Down(*dir, *timeout)
		if err != nil {
			return testnetError(err)
		}
		if *remove {
			if err := local.Remove(*dir); err != nil {
				return testnetError(err)
			}
		}
		return out.Print(cmd, map[string]any{"peers": stopped}, func(w io.Writer) {
			counts := map[string]int{}
			for _, s := range stopped {
				counts[s.How]++
			}
			var parts []string
			for _, how := range []string{"stopped", "killed", "not running"} {
				if counts[how] > 0 {
					parts = append(parts, fmt.Sprintf("%d %s", counts[how], how))
				}
			}
			fmt.Fprintf(w, "%s: %s\n", report.Count(len(stopped), "peer"), strings.Join(parts, ", "))
		})
	}
	return cmd
}
