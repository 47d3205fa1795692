package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"grapevine/api"
	"grapevine/cmd/internal/cli"
	"grapevine/genesis"
	homes "grapevine/home"
	"grapevine/internal/client/apiconn"
	"grapevine/internal/text/errkind"
)

// addressFlags are the flags that select a node without its home.
var addressFlags = []string{"api", "dir", "peer"}

// usesHome reports whether a home selects the node. GRAPEVINE_HOME counts only if nothing else does. Mere clients have
// that variable too: in the container image it names an empty directory, and on a server the home of another user. Any
// other fault of the home is an error, since another peer may have the default address.
func (t *target) usesHome() bool {
	given := t.cmd.Flags().Changed
	if given("home") {
		return true
	}
	if t.home == "" || slices.ContainsFunc(addressFlags, given) || os.Getenv("GRAPEVINE_API") != "" {
		return false
	}

	if _, err := os.Stat(t.home); errors.Is(err, fs.ErrNotExist) {
		return true
	}
	key, err := os.Open(filepath.Join(t.home, keyFile))
	if err == nil {
		key.Close()
	}
	isMereClient := errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission)
	return !isMereClient
}

// dialHome returns a client of the home's peer, after it has checked that this peer is the one that answers.
func (t *target) dialHome() (*api.Client, error) {
	for _, name := range addressFlags {
		if t.cmd.Flags().Changed(name) {
			return nil, cli.Usagef("--home and --%s: select the node in one way", name)
		}
	}
	if err := checkHome(t.home); err != nil {
		return nil, err
	}
	peer, err := homes.Load(t.home)
	if err != nil {
		return nil, err
	}
	addr, err := addressOfHome(t.home)
	if err != nil {
		return nil, err
	}

	client, err := t.credentials.dial(addr)
	if err != nil {
		return nil, err
	}
	status, err := client.Status(t.cmd.Context())
	isOwn := status.GetPeerId() == genesis.PeerID(peer.Key.Public()) && status.GetGenesisId() == peer.Genesis.ID().String()
	if isOwn {
		return client, nil
	}

	client.Close()
	if err != nil {
		return nil, fmt.Errorf("the peer of %s: %w", t.home, err)
	}
	return nil, errkind.Unreachablef("the peer of %s does not run, and another peer answers at %s: set another api in its %s, and run %s",
		t.home, addr, configFile, startCommandText(t.home))
}

// addressOfHome returns the address on which a home's peer has last listened, or else the one in its settings.
func addressOfHome(home string) (string, error) {
	if addr := apiconn.AddressOf(home); addr != "" {
		return addr, nil
	}

	s := defaultSettings()
	path := filepath.Join(home, configFile)
	if _, err := s.loadFile(path); err != nil {
		return "", err
	}
	if s.nodeConfig().API == "" {
		return "", errkind.Unreachablef("the peer of %s has no API: set api in %s, and restart the peer", home, path)
	}
	return s.API, nil
}
