package local

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"time"

	"grapevine/block/sig"
	"grapevine/genesis"
	"grapevine/internal/files/homefile"
	"grapevine/internal/home/witness"
	"grapevine/internal/p2p/emulation"
	"grapevine/internal/text/actionlog"
	"grapevine/internal/text/errkind"
	"grapevine/internal/text/suggest"
)

// Add gives the network in dir a new peer, which knows only the address of one running member. Its settings have the form of
// Config.Settings. Add returns when the peer is ready, has the chain, and knows the running peers.
//
// The end of ctx leaves either no peer, or one that runs. A peer that has started stays, also if patience ends: it may have acknowledged
// transactions, and the members know it.
func Add(ctx context.Context, dir string, member int, settings map[string]string, patience time.Duration) (Peer, error) {
	var joined *Network
	var started *Started
	err := changePeers(dir, []int{member}, (*Network).checkActive, func(n *Network) (err error) {
		i := len(n.Peers)
		if err := n.createNewcomer(ctx, n.Peers[member], settings); err != nil {
			n.Peers = n.Peers[:i]
			return err
		}
		n.Added++

		joined = n
		started, err = n.startNewcomer(context.WithoutCancel(ctx), n.Peers[i], member) // it takes a moment
		return err
	})
	if joined == nil && ctx.Err() != nil { // Ctrl-C also ends peer init
		return Peer{}, errors.New("interrupted: no peer was added")
	}
	if err != nil {
		return Peer{}, err
	}

	// The network is unlocked, so that other commands can inject faults while the peer joins.
	active := func() int {
		return len(slices.DeleteFunc(joined.All(), func(i int) bool { return joined.checkActive(joined.Peers[i]) != nil }))
	}
	err = joined.awaitCaughtUp(ctx, []*Started{started}, active, patience)
	if err != nil && ctx.Err() != nil {
		err = fmt.Errorf("interrupted: %s was added, and continues to join; peer testnet status --dir %s shows its state", started.Peer.Name(), suggest.Quote(dir))
	}
	return started.Peer, err
}

// createNewcomer appends a peer, and makes its home. After an error there is no such home.
func (n *Network) createNewcomer(ctx context.Context, member Peer, given map[string]string) error {
	if len(n.Peers) >= MaxPeers {
		return errkind.Refusedf("the testnet has %d peers, and can have no more", len(n.Peers))
	}
	key := sig.Generate()
	p, err := n.placeNewcomer(filepath.Dir(member.Home), key)
	if err != nil {
		return err
	}
	n.Peers = append(n.Peers, p)
	if err := errors.Join(n.findBinary(), n.chooseServicePorts()); err != nil {
		return err
	}

	settings := n.settings(p.Index, Config{Settings: given})
	settings["bootstrap"] = member.Listen[0] + "/p2p/" + member.ID
	if err := cmp.Or(n.makeHomeLike(member, p, key, settings), context.Cause(ctx)); err != nil {
		return errors.Join(err, os.RemoveAll(p.Home))
	}
	return nil
}

// placeNewcomer chooses the next peer's ports, and its directories in dir.
func (n *Network) placeNewcomer(dir string, key sig.Key) (Peer, error) {
	ports, err := n.newcomerPorts()
	if err != nil {
		return Peer{}, err
	}
	p := newPeer(dir, len(n.Peers), genesis.PeerID(key.Public()), ports)
	if n.AppCommand != "" {
		p.App = App{Address: "tcp://" + apiAddr(ports[2]), Dir: filepath.Join(dir, appDirName(p.Index))}
	}

	for _, path := range []string{p.Home, p.App.Dir} {
		if _, err := os.Lstat(path); !errors.Is(err, fs.ErrNotExist) {
			return Peer{}, errkind.Refusedf("%s exists, and is no part of the testnet: move it away", path)
		}
	}
	return p, nil
}

// newcomerPorts returns free ports for the next peer, and then one for its application. They continue those of Config.BasePort, if possible.
func (n *Network) newcomerPorts() ([]int, error) {
	first, err := netip.ParseAddrPort(n.Peers[0].API)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", statePath(n.dir), err)
	}
	base := int(first.Port())
	hasBasePort := n.usesPort(base + 1)

	var ports []int
	take := func(port int) {
		if !n.usesPort(port) && !slices.Contains(ports, port) && checkFree(port) == nil {
			ports = append(ports, port)
		}
	}
	if hasBasePort {
		take(base + 2*len(n.Peers))
		take(base + 2*len(n.Peers) + 1)
	}

	wanted := 2
	if n.AppCommand != "" {
		wanted++
	}
	for len(ports) < wanted {
		free, err := FreePorts(1)
		if err != nil {
			return nil, err
		}
		take(free[0])
	}
	return ports, nil
}

// makeHomeLike makes a peer's home, with the genesis and the API's credentials of a member.
func (n *Network) makeHomeLike(member, p Peer, key sig.Key, settings map[string]string) error {
	ofMember := func(name string) string { return filepath.Join(member.Home, name) }
	flags := append([]string{"--genesis", ofMember(homefile.Genesis)}, asFlags(settings)...)
	if fileSize(ofMember(homefile.AppGenesis)) > 0 {
		flags = append(flags, "--app-genesis", ofMember(homefile.AppGenesis))
	}
	if err := n.initNewcomer(p, key, flags); err != nil {
		return fmt.Errorf("%s: %w", p.Name(), err)
	}

	var shared []string
	if n.Secure {
		shared = append(shared, homefile.TLSCert, homefile.TLSKey, homefile.Tokens)
	}
	if n.Writers > 0 && settings["gateway"] == "true" { // a new key would be no writer
		shared = append(shared, homefile.GatewayKey)
	}
	for _, name := range shared {
		if err := copySecret(ofMember(name), filepath.Join(p.Home, name)); err != nil {
			return fmt.Errorf("%s: %w", p.Name(), err)
		}
	}
	return nil
}

// initNewcomer runs peer init with a new key.
func (n *Network) initNewcomer(p Peer, key sig.Key, flags []string) error {
	secrets, err := os.MkdirTemp(n.dir, ".init-*") // mode 0700
	if err != nil {
		return err
	}
	defer os.RemoveAll(secrets)

	identity := filepath.Join(secrets, "peer.key")
	if err := sig.CreateKey(identity, key); err != nil {
		return err
	}
	if err := runInit(n.Binary, append([]string{"init", "--home", p.Home, "--key", identity}, flags...)); err != nil {
		return err
	}
	return witness.Write(p.Home, key.Public())
}

// startNewcomer gives a new peer its link, if the testnet has links, and starts it.
func (n *Network) startNewcomer(ctx context.Context, p Peer, member int) (*Started, error) {
	if err := n.save(); err != nil {
		return nil, err
	}

	action := actionlog.Action{Kind: actionlog.Add, Peers: []int{p.Index}, Detail: "through " + n.Peers[member].Name()}
	table, err := emulation.Dir(n.dir).Add(ctx, p.ID, p.Listen[0], member, n.Paused())
	switch {
	case err == nil:
		action.Sides = table.Sides()
	case !errors.Is(err, emulation.ErrNoLinks):
		return nil, err
	}

	wasAlone := p.Index == 1
	if wasAlone {
		if err := setKey(filepath.Join(n.Peers[0].Home, homefile.Config), "alone", "false"); err != nil {
			return nil, err
		}
	}
	if err := actionlog.Record(n.dir, action); err != nil {
		return nil, err
	}

	s, err := n.start(p.Index)
	return s, errors.Join(err, n.save())
}
