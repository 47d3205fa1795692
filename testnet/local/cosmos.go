package local

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"grapevine/durable"
	"grapevine/internal/files/homefile"
)

// This file has what a Cosmos SDK chain needs besides an address and a directory.

// configBeside returns the absolute path of CometBFT's config.toml, if an application's genesis is in a chain's home.
// A config.toml in any other directory may be a peer's.
func configBeside(appGenesis string) string {
	dir, err := filepath.Abs(filepath.Dir(appGenesis))
	if appGenesis == "" || err != nil || filepath.Base(dir) != "config" {
		return ""
	}
	return filepath.Join(dir, "config.toml")
}

// prepareAppDir creates the directory of a peer's application, with the files that CometBFT would have in it.
func (n *Network) prepareAppDir(p Peer) error {
	config := filepath.Join(p.App.Dir, "config")
	return errors.Join(
		os.MkdirAll(p.App.Dir, 0o755),
		copyIfMissing(filepath.Join(p.Home, homefile.AppGenesis), filepath.Join(config, "genesis.json")),
		copyIfMissing(n.AppConfig, filepath.Join(config, "config.toml")),
	)
}

// copyIfMissing copies a file if it exists, and the copy does not.
func copyIfMissing(from, to string) error {
	if _, err := os.Lstat(to); err == nil {
		return nil
	}
	raw, err := os.ReadFile(from)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}

	if err := os.MkdirAll(filepath.Dir(to), 0o755); err != nil {
		return err
	}
	return durable.Create(to, raw, 0o644)
}

// chooseServicePorts gives each application the addresses for gRPC and REST that its command names, unless it has them.
func (n *Network) chooseServicePorts() error {
	for i := range n.Peers {
		a := &n.Peers[i].App
		for placeholder, address := range map[string]*string{grpcPlaceholder: &a.GRPC, restPlaceholder: &a.REST} {
			for *address == "" && strings.Contains(n.AppCommand, placeholder) {
				ports, err := FreePorts(1)
				if err != nil {
					return err
				}
				if !n.usesPort(ports[0]) { // those of a stopped testnet look free
					*address = apiAddr(ports[0])
				}
			}
		}
	}
	return nil
}

func (n *Network) usesPort(port int) bool {
	return slices.ContainsFunc(n.Peers, func(p Peer) bool {
		addresses := []string{p.API, strings.TrimPrefix(p.App.Address, "tcp://"), p.App.GRPC, p.App.REST}
		return slices.Contains(addresses, apiAddr(port)) || slices.Contains(p.Listen, fmt.Sprintf("/ip4/127.0.0.1/tcp/%d", port))
	})
}
