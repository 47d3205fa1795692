package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"grapevine/api"
	"grapevine/cmd/internal/cli"
	"grapevine/genesis"
	homes "grapevine/home"
	"grapevine/internal/client/apiconn"
	"grapevine/internal/files/homelock"
	"grapevine/internal/text/errkind"
)

// addressFlags are the flags that select a node without its home.
var addressFlags = []string{"api", "dir", "peer"}

// errOtherPeer means that a home's address belongs to another peer now.
var errOtherPeer = errors.New("another peer answers")

// prefersHome reports whether GRAPEVINE_HOME is set, and nothing else selects the node.
func (t *target) prefersHome() bool {
	return t.home != "" && !slices.ContainsFunc(addressFlags, t.cmd.Flags().Changed) && os.Getenv("GRAPEVINE_API") == ""
}

// dialHomeOrDefault returns a client of the peer of GRAPEVINE_HOME if that runs, and otherwise of the default address: scripts
// set the variable to prepare a home while they ask another peer. The choice holds for the rest of the command.
func (t *target) dialHomeOrDefault() (*api.Client, error) {
	client, err := t.dialHome()
	if err == nil || mayRun(t.home, err) {
		t.needsHome = true
		return client, err
	}

	fmt.Fprintf(t.cmd.ErrOrStderr(), "using the peer at %s, since no running peer was found in %s (GRAPEVINE_HOME)\n", *t.addr, t.home)
	t.home = ""
	return t.credentials.dial(*t.addr)
}

// mayRun reports whether a home's peer may be running although dialHome has failed, as when it hangs or refuses the
// credentials. A peer that stops deletes its address from the home, unless it is killed.
func mayRun(home string, dialErr error) bool {
	if homelock.IsHeld(home) { // also if it has no API, or is starting
		return true
	}

	isNoHome := errors.Is(dialErr, fs.ErrNotExist) || errors.Is(dialErr, fs.ErrPermission)
	hasLeftAddress := errors.Is(dialErr, syscall.ECONNREFUSED) || errors.Is(dialErr, errOtherPeer)
	return apiconn.AddressOf(home) != "" && !isNoHome && !hasLeftAddress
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
	return nil, errkind.Unreachablef("the peer of %s does not run, and %w at %s: set another api in its %s, and run %s",
		t.home, errOtherPeer, addr, configFile, startCommandText(t.home))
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
