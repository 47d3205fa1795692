package main

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"grapevine/block/sig"
	"grapevine/cmd/internal/cli"
	"grapevine/durable"
	"grapevine/genesis"
	"grapevine/internal/admin/newhome"
	"grapevine/internal/home/founders"
	"grapevine/internal/home/outdir"
)

const (
	// indexPlaceholder stands for a peer's index in the value of --host.
	indexPlaceholder = "{index}"
	// provisionedBootstrap is how many of the first peers are bootstrap peers: the orderers, of which most run at any time.
	provisionedBootstrap = recommendedOrderers
)

// provisionedHome is the output of peer provision home.
type provisionedHome struct {
	Home      string `json:"home"`
	PeerID    string `json:"peer_id"`
	GenesisID string `json:"genesis_id"`
	Created   bool   `json:"created"` // false: the home was complete already
}

const provisionHomeHelp = `Create the home of one peer from a directory of peer provision network, which may be read-only.

The command is made to run before each start of a container. If the home exists, it checks
that the home has this peer's key and this network's genesis, and keeps it. So a peer never
starts with a copy of another peer's disk. A home whose creation was interrupted is completed.

--host is the DNS name of each peer, with {index} for its number. The command writes the
home's config.toml each time: the peer listens on IPv4 and IPv6, advertises its name, and its
bootstrap peers are the first four. Only keep and snapshot_interval, which is 6h in a new
home, remain. Give peer start all other settings as environment variables or flags.

An empty volume may replace a lost one. So an orderer begins a chain only after all orderers,
and the first four peers, have reported that they have none. --chain changes that.`

func provisionHomeCommand() *cobra.Command {
	var home, host string
	var index int
	chain := "auto"
	cmd := &cobra.Command{
		Use:     "home DIR --index N --home HOME --host NAME",
		Short:   "Create the home of a numbered peer, or check that a home is this peer's",
		Long:    provisionHomeHelp,
		Example: `  peer provision home mynet --index 2 --home /var/lib/grapevine --host 'peer-{index}.example.org'`,
		Args:    cobra.ExactArgs(1),
	}
	homeFlag(cmd, &home)
	cmd.Flags().Var(cli.Count(&index, 0, maxProvisioned-1), "index", "number of the peer, from 0")
	cmd.Flags().Var(cli.Text(&host), "host", "DNS name of each peer, with "+indexPlaceholder+" for its number")
	cmd.Flags().Var(cli.Text(&chain, "auto", "new", "existing"), "chain", "when an orderer with an empty home begins a chain: auto, if none of the first peers has one; new, at once; existing, never")
	out := cli.OutputFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		var dir string
		switch err := cli.Path(&dir).Set(args[0]); {
		case err != nil:
			return cli.Usagef("directory %q: %w", args[0], err)
		case !cmd.Flags().Changed("index"):
			return cli.Usagef("no --index: give the number of the peer, from 0")
		case !strings.Contains(host, indexPlaceholder):
			return cli.Usagef("--host %q: want the peers' DNS name with %[2]s for the number, such as peer-%[2]s.example.org", host, indexPlaceholder)
		case strings.ContainsAny(host, ":/@ "):
			return cli.Usagef("--host %s: want a DNS name alone, without a scheme or a port; peers use port 9701", host)
		}
		res, err := provisionHome(dir, index, home, host, chain)
		if err != nil {
			return err
		}
		return out.Print(cmd, res, func(w io.Writer) {
			fmt.Fprintf(w, "home\t%s\npeer ID\t%s\ngenesis\t%s\ncreated\t%s\n", res.Home, res.PeerID, res.GenesisID, yesNo(res.Created))
		})
	}
	return cmd
}

// provisionHome creates or checks the home of a provisioned peer, and writes its settings.
func provisionHome(dir string, index int, home, host, chain string) (res provisionedHome, err error) {
	if err := checkHome(home); err != nil {
		return res, err
	}
	g, err := loadGenesis(filepath.Join(dir, genesisFile))
	if err != nil {
		return res, fmt.Errorf("%s was not created by peer provision network: %w", dir, err)
	}
	key, err := loadKey(provisionedKey(dir, index))
	if errors.Is(err, fs.ErrNotExist) {
		err = fmt.Errorf("peer %d has no key: create it with peer provision network --peers %d, and update %s: %w", index, index+1, dir, err)
	}
	if err != nil {
		return res, err
	}
	s, err := provisionedSettings(dir, index, host)
	if err != nil {
		return res, err
	}
	cfg := s.nodeConfig()
	cfg.Key, cfg.Genesis = key, g
	if err := cfg.Check(); err != nil {
		return res, cli.Usagef("--host %s: %w", host, err)
	}
	target, isComplete, err := inspectProvisioned(home, key, g)
	if err != nil {
		return res, err
	}
	given := slices.DeleteFunc(s.table(), func(row setting) bool { return !slices.Contains([]string{"listen", "advertise", "bootstrap"}, row.key) })
	given = append(given, lastingSettings(target)...)
	if !isComplete {
		var app appDefinition
		if err := app.load(g, filepath.Join(dir, genesisFile)); err != nil {
			return res, err
		}
		target.AppGenesis = app.bytes()
		if err := target.Create(key, g, writeConfig(defaultSettings().table(), given)); err != nil {
			return res, err
		}
	}
	if err := writeFounders(dir, home, chain, key, g); err != nil {
		return res, err
	}
	res = provisionedHome{Home: home, PeerID: genesis.PeerID(key.Public()), GenesisID: g.ID().String(), Created: !isComplete}
	path := filepath.Join(home, configFile)
	if err := durable.Replace(path, writeConfig(defaultSettings().table(), given), 0o644); err != nil {
		return res, err
	}
	return res, outdir.ChownToParent(path)
}

// lastingSettings returns the setting snapshot_interval of a new home, or the snapshot_interval and keep that an existing home has, if any.
func lastingSettings(home newhome.Dir) []setting {
	if !home.HasConfig {
		return []setting{snapshotSetting(newSnapshotInterval)}
	}
	stored, _ := defaultSettings().loadFile(filepath.Join(home.Path, configFile)) // a damaged file is replaced
	return slices.DeleteFunc(stored, func(row setting) bool { return row.key != snapshotIntervalKey && row.key != "keep" })
}

// writeFounders lists the peers without whose answer an orderer begins no chain: the orderers, and the bootstrap peers.
func writeFounders(dir, home, chain string, key sig.Key, g *genesis.Genesis) error {
	switch {
	case chain == "new" || !g.Produces(key.Public()):
		return founders.Remove(home)
	case chain == "existing":
		return founders.Write(home, nil)
	}
	ids := slices.Clone(g.Ordering.PeerIDs())
	for i := range provisionedBootstrap {
		if key, err := sig.LoadKey(provisionedKey(dir, i)); err == nil && !g.Produces(key.Public()) { // provisionedSettings reports errors
			ids = append(ids, genesis.PeerID(key.Public()))
		}
	}
	return founders.Write(home, ids)
}

// provisionedSettings returns settings with the addresses of a provisioned peer, and of its bootstrap peers.
func provisionedSettings(dir string, index int, host string) (*settings, error) {
	name := func(i int) string { return "/dns/" + strings.ReplaceAll(host, indexPlaceholder, strconv.Itoa(i)) }
	s := defaultSettings()
	if fd, err := syscall.Socket(syscall.AF_INET6, syscall.SOCK_DGRAM, 0); err == nil { // the kernel has IPv6, as the names may have
		syscall.Close(fd)
		s.Listen = append(s.Listen, "/ip6/::/udp/9701/quic-v1", "/ip6/::/tcp/9701")
	}
	s.Advertise = []string{name(index) + "/udp/9701/quic-v1", name(index) + "/tcp/9701"}
	for i := range provisionedBootstrap {
		key, err := sig.LoadKey(provisionedKey(dir, i))
		switch {
		case i == index || errors.Is(err, fs.ErrNotExist):
		case err != nil:
			return nil, err
		default:
			s.Bootstrap = append(s.Bootstrap, name(i)+"/udp/9701/quic-v1/p2p/"+genesis.PeerID(key.Public()))
		}
	}
	return s, nil
}

// inspectProvisioned finds out which files a home has. It returns an error if they are of another peer or network.
func inspectProvisioned(home string, key sig.Key, g *genesis.Genesis) (target newhome.Dir, isComplete bool, err error) {
	owner, err := sig.LoadKey(filepath.Join(home, keyFile))
	if errors.Is(err, fs.ErrNotExist) {
		if err := removeUnfinishedKeys(home); err != nil {
			return target, false, err
		}
		target, err = inspectHome(home)
		return target, false, err
	}
	if err != nil {
		return target, false, err
	}
	const remedy = "give this peer its own volume, or an empty one, with which it fetches the chain from the network"
	if owner.Public() != key.Public() {
		return target, false, cli.Refused(fmt.Errorf("home %s is that of peer %s, not of %s: %s", home, genesis.PeerID(owner.Public()), genesis.PeerID(key.Public()), remedy))
	}
	has := func(name string) bool {
		_, err := os.Lstat(filepath.Join(home, name))
		return err == nil
	}
	target = newhome.Dir{Path: home, Exists: true, HasKey: true, HasConfig: has(configFile), HasLock: has(lockFile)}
	if !has(genesisFile) {
		return target, false, nil
	}
	kept, err := genesis.Load(filepath.Join(home, genesisFile))
	if err == nil && kept.ID() != g.ID() {
		err = cli.Refused(fmt.Errorf("home %s has the genesis %s, not %s: %s", home, kept.ID(), g.ID(), remedy))
	}
	return target, true, err
}

// removeUnfinishedKeys removes the temporary files that remain in a home if the creation of its key was interrupted.
func removeUnfinishedKeys(home string) error {
	entries, _ := os.ReadDir(home) // inspectHome explains an error
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), "."+keyFile+"-") {
			if err := os.Remove(filepath.Join(home, e.Name())); err != nil {
				return err
			}
		}
	}
	return nil
}
