package local

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/genesis"
	"grapevine/internal/files/dirglob"
	"grapevine/internal/files/homefile"
	"grapevine/internal/home/appgenesis"
	"grapevine/internal/home/witness"
	"grapevine/internal/p2p/emulation"
	"grapevine/internal/text/actionlog"
	"grapevine/internal/text/suggest"
)

// create makes a new network with its home directories, and saves it.
func create(cfg Config) (_ *Network, err error) {
	if err := prepareDir(cfg.Dir); err != nil {
		return nil, err
	}
	var ofApp *appgenesis.File
	if cfg.AppGenesis != "" {
		if ofApp, err = appgenesis.Read(cfg.AppGenesis); err != nil {
			return nil, err
		}
	}
	ports, err := cfg.ports()
	if err != nil {
		return nil, err
	}
	keys := make([]sig.Key, cfg.Peers)
	n := &Network{Version: stateVersion, Binary: cfg.Binary, Writers: cfg.Writers, Secure: cfg.Secure, dir: cfg.Dir, Peers: make([]Peer, cfg.Peers)}
	for i := range keys {
		keys[i] = sig.Generate()
		n.Peers[i] = newPeer(cfg.Dir, i, genesis.PeerID(keys[i].Public()), ports[2*i:])
	}
	if cfg.App != "" {
		for i, port := range ports[2*cfg.Peers:] {
			n.Peers[i].App = App{Address: "tcp://" + apiAddr(port), Dir: filepath.Join(cfg.Dir, appDirName(i))}
		}
		n.AppConfig = configBeside(cfg.AppGenesis)
		if err := errors.Join(n.checkAppsVacant(), n.setAppCommand(cfg.App)); err != nil {
			return nil, err
		}
	}
	for _, name := range []string{"client.key", AdministratorKey} {
		if _, err := os.Lstat(filepath.Join(cfg.Dir, name)); err == nil {
			n.Adopted = append(n.Adopted, name)
		}
	}
	keyPath := filepath.Join(cfg.Dir, AdministratorKey)
	administrator, err := sig.LoadOrCreateKey(keyPath)
	if err != nil {
		return nil, fmt.Errorf("making the testnet: %w", err)
	}
	defer func() {
		if err != nil && !slices.Contains(n.Adopted, AdministratorKey) {
			err = errors.Join(err, os.Remove(keyPath))
		}
	}()
	var gateways []sig.Key // their keys must be among the writers
	for n.Writers > 0 && cfg.Settings["gateway"] == "true" && len(gateways) < cfg.Peers {
		gateways = append(gateways, sig.Generate())
	}
	g, err := n.newGenesis(cfg, administrator.Public(), gateways, ofApp)
	if err != nil {
		return nil, fmt.Errorf("making the testnet's genesis: %w", err)
	}
	n.ChainID, n.GenesisID = g.ChainID, g.ID()
	n.Definition = cfg.withoutChangeable().definition()
	if err := n.makeHomes(cfg, g, keys, gateways); err != nil {
		return nil, err
	}
	return n, n.save()
}

// newPeer returns peer i of the testnet in dir. Its API has the first of the ports, and its connections have the second.
func newPeer(dir string, i int, id string, ports []int) Peer {
	return Peer{
		Index: i,
		ID:    id,
		Home:  filepath.Join(dir, homeName(i)),
		API:   apiAddr(ports[0]),
		Listen: []string{
			fmt.Sprintf("/ip4/127.0.0.1/udp/%d/quic-v1", ports[1]),
			fmt.Sprintf("/ip4/127.0.0.1/tcp/%d", ports[1]),
		},
	}
}

// prepareDir checks that a directory has no homes, and deletes the actions and links of an earlier testnet, which would apply to none of
// the new peers. Older releases leave them behind when they remove a testnet.
func prepareDir(dir string) error {
	if err := noHomes(dir, "give another --dir"); err != nil {
		return err
	}

	err := os.Remove(filepath.Join(dir, actionlog.File))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}

	links := emulation.Dir(dir)
	if _, err := links.Read(); err != nil {
		return nil // without a table, a file of that name may be the user's
	}
	return links.Remove()
}

// newGenesis returns the genesis of a new network.
func (n *Network) newGenesis(cfg Config, administrator block.PublicKey, gateways []sig.Key, ofApp *appgenesis.File) (*genesis.Genesis, error) {
	keys, err := n.WriterKeys(n.Writers)
	if err != nil {
		return nil, err
	}
	var writers []string
	for _, key := range append(keys, gateways...) {
		writers = append(writers, genesis.PeerID(key.Public()))
	}
	order := genesis.Ordering{Type: "solo", Orderer: n.Peers[0].ID}
	if cfg.Orderers > 1 {
		var ids []string
		for _, p := range n.Peers[:cfg.Orderers] {
			ids = append(ids, p.ID)
		}
		order = genesis.Ordering{Type: cmp.Or(cfg.Ordering, "bft"), Orderers: genesis.NewPeerList(ids...)}
	}
	cfg.Limits.MaxLifetime = cmp.Or(cfg.Limits.MaxLifetime, genesis.NewMaxLifetime)
	g := genesis.Genesis{
		ChainID:   fmt.Sprintf("testnet-%08x", rand.Uint32()),
		Ordering:  order,
		Admission: genesis.Admission{Type: "open"},
		Writers:   writers,
		Coding:    genesis.ReedSolomon,
		Limits:    cfg.Limits,

		Administrators:     genesis.Administrators{Keys: []string{genesis.PeerID(administrator)}, Threshold: 1},
		IdleIntervalMs:     uint64(cfg.IdleInterval.Milliseconds()),
		MinBlockIntervalMs: uint64(cfg.MinBlockInterval.Milliseconds()),
		Skipping:           cfg.Skipping,
	}
	if ofApp == nil {
		appgenesis.DefineWithoutFile(&g, cfg.App != "")
	} else if err := ofApp.Define(&g, time.Now()); err != nil {
		return nil, err
	}
	return genesis.New(g)
}

// AdministratorKey is the name of the key file in a testnet's directory that signs changes of the testnet's rules.
const AdministratorKey = "administrator.key"

func apiAddr(port int) string { return fmt.Sprintf("127.0.0.1:%d", port) }

// Vacant returns an error if Begin cannot use a directory, because it has a testnet or home directories.
func Vacant(dir string) error {
	_, err := Open(dir)
	switch {
	case err == nil:
		return fmt.Errorf("%s %w: name another directory, or remove it with peer testnet down --remove --dir %s", dir, ErrThere, suggest.Quote(dir))
	case !errors.Is(err, ErrNone):
		return err
	}
	return noHomes(dir, "name another directory")
}

// noHomes returns an error with a remedy if a directory without a testnet has home directories.
func noHomes(dir, remedy string) error {
	homes, err := dirglob.Match(dir, "peer-[0-9]*")
	if err != nil {
		return fmt.Errorf("looking at %s: %w", dir, err)
	}
	if len(homes) == 0 {
		return nil
	}
	return fmt.Errorf("%s has a %s but no testnet.json, so it %w: %s", dir, filepath.Base(homes[0]), ErrStrange, remedy)
}

// settings returns peer i's settings: those of cfg, the peer's name and addresses, its bootstrap peers, and the
// log format that package report reads.
func (n *Network) settings(i int, cfg Config) map[string]string {
	settings := map[string]string{}
	maps.Copy(settings, cfg.Settings)
	if cfg.Own != nil {
		maps.Copy(settings, cfg.Own(i))
	}
	settings["listen"] = strings.Join(n.Peers[i].Listen, ",")
	settings["api"] = n.Peers[i].API
	if n.AppCommand != "" {
		settings["app"] = n.Peers[i].App.Address
	}
	if len(n.Peers) == 1 {
		settings["alone"] = "true" // otherwise the orderer would wait for neighbours
	}
	settings["bootstrap"] = strings.Join(n.bootstrap(i), ",")
	settings["log_format"] = "json"
	settings["tags"] = strings.TrimSuffix("name="+homeName(i)+","+settings["tags"], ",") // a later name overrides this one
	if n.Secure {
		settings["api_tls_cert"], settings["api_tls_key"] = homefile.TLSCert, homefile.TLSKey
	}
	return settings
}

// bootstrapPeers is how many bootstrap peers each peer has. A few of them may be down, and the peer
// must still discover the rest of the network.
const bootstrapPeers = 3

// bootstrap returns the addresses of the orderer and a few random others.
func (n *Network) bootstrap(i int) []string {
	var addrs []string
	for _, j := range append([]int{0}, rand.Perm(len(n.Peers))...) {
		duplicate := j == 0 && len(addrs) > 0 // the permutation has the orderer again
		if j != i && !duplicate && len(addrs) < bootstrapPeers {
			addrs = append(addrs, n.Peers[j].Listen[0]+"/p2p/"+n.Peers[j].ID)
		}
	}
	return addrs
}

// Remove deletes the files of the testnet in dir, and dir itself if no other files are in it. It
// refuses to delete a running testnet. It also refuses to delete home directories without a testnet.json, since
// they may have private keys that are still in use.
func Remove(dir string) error {
	n, err := Open(dir)
	if errors.Is(err, ErrNone) {
		return noHomes(dir, "nothing is deleted; if these homes and their keys are of no use, delete them yourself")
	}
	if err != nil {
		return err
	}
	if err := n.checkStopped(); err != nil {
		return err
	}
	names := []string{"client.key", AdministratorKey, "acknowledged", "testnet.lock", emulation.Subdir, actionlog.File}
	names = slices.DeleteFunc(names, func(name string) bool { return slices.Contains(n.Adopted, name) })
	names = append(names, n.secureFiles()...)
	for i := range n.Peers {
		names = append(names, homeName(i))
		if n.AppCommand != "" {
			names = append(names, appDirName(i), filepath.Base(n.Peers[i].App.Log()))
		}
	}
	for _, name := range append(names, "testnet.json") { // last, so that Remove can be repeated after an error
		if err := os.RemoveAll(filepath.Join(dir, name)); err != nil {
			return fmt.Errorf("removing testnet: %w", err)
		}
	}
	if entries, err := os.ReadDir(dir); err == nil && len(entries) == 0 {
		return os.Remove(dir)
	}
	return nil
}

// homeName returns the name of a peer's home directory in the testnet's directory.
func homeName(i int) string { return fmt.Sprintf("peer-%d", i) }

// makeHomes makes all home directories by peer init, as an operator would. After an error it removes
// those that it has made.
func (n *Network) makeHomes(cfg Config, g *genesis.Genesis, keys, gateways []sig.Key) (err error) {
	secrets, err := os.MkdirTemp(n.dir, ".init-*") // mode 0700
	if err != nil {
		return fmt.Errorf("making homes: %w", err)
	}
	defer func() { err = errors.Join(err, os.RemoveAll(secrets)) }()
	network := filepath.Join(secrets, "genesis.json")
	if err := os.WriteFile(network, g.Bytes(), 0o600); err != nil {
		return fmt.Errorf("making homes: %w", err)
	}
	var made []string
	defer func() {
		for _, home := range made {
			if err != nil {
				err = errors.Join(err, os.RemoveAll(home))
			}
		}
	}()
	for i, p := range n.Peers {
		identity := filepath.Join(secrets, fmt.Sprintf("%d.key", i))
		if err := sig.CreateKey(identity, keys[i]); err != nil {
			return fmt.Errorf("%s: %w", p.Name(), err)
		}
		args := []string{"init", "--home", p.Home, "--genesis", network, "--key", identity}
		if cfg.AppGenesis != "" {
			args = append(args, "--app-genesis", cfg.AppGenesis)
		}
		if err := runInit(cfg.Binary, append(args, asFlags(n.settings(i, cfg))...)); err != nil {
			return fmt.Errorf("%s: %w", p.Name(), err)
		}
		made = append(made, p.Home)
		if err := witness.Write(p.Home, keys[i].Public()); err != nil { // peer init cannot know that the key is new
			return fmt.Errorf("%s: %w", p.Name(), err)
		}
	}
	for i, key := range gateways {
		if err := sig.CreateKey(filepath.Join(n.Peers[i].Home, homefile.GatewayKey), key); err != nil {
			return fmt.Errorf("%s: %w", n.Peers[i].Name(), err)
		}
	}
	return n.secure()
}

// asFlags returns settings as command-line flags.
func asFlags(settings map[string]string) []string {
	var args []string
	for _, key := range slices.Sorted(maps.Keys(settings)) {
		args = append(args, "--"+strings.ReplaceAll(key, "_", "-")+"="+settings[key])
	}
	return args
}

// runInit runs peer init in its own session, so that Ctrl-C does not interrupt it.
func runInit(binary string, args []string) error {
	cmd := exec.Command(binary, args...)
	cmd.Env = environment()
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	out, err := cmd.CombinedOutput()
	if err != nil {
		return fmt.Errorf("making its home: %s init: %w:\n%s", binary, err, strings.TrimSpace(string(out)))
	}
	return nil
}
