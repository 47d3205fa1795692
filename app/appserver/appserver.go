// Package appserver runs an application as a process of its own, beside an unchanged peer program. The peer's setting app has its
// address. The program links neither the ledger nor the network, and either process can restart without the other.
// docs/tutorial.md builds one.
//
// This package is for authors of applications.
package appserver

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"syscall"

	"grapevine/app"
	"grapevine/internal/app/abci"
)

// Serve serves an application to one peer at tcp://HOST:PORT or unix://PATH, until ctx is done. It then returns nil.
//
// The application may outlive the peer, so its Info must discard a block that was executed and not committed, also if its state is only
// in memory. Whoever can connect controls the application: use a loopback address or a Unix socket.
//
// If the application is an app.Snapshotter, the peer can take and restore its snapshots. When the peer goes away, its views are cancelled
// and released, and the reader of a running Restore returns an error other than io.EOF.
func Serve(ctx context.Context, address string, a app.Application) error {
	network, addr, err := abci.ParseAddress(address)
	if err != nil {
		return fmt.Errorf("the application's address is %q: %w", address, err)
	}
	if network == "unix" {
		removeStale(addr)
	}
	l, err := net.Listen(network, addr)
	if err != nil {
		return err
	}
	return abci.Serve(ctx, l, a)
}

// removeStale removes the socket that a killed process has left.
func removeStale(path string) {
	if info, err := os.Lstat(path); err != nil || info.Mode().Type() != fs.ModeSocket {
		return
	}
	if c, err := net.Dial("unix", path); err == nil {
		c.Close()
	} else if errors.Is(err, syscall.ECONNREFUSED) {
		os.Remove(path) // if this fails, Listen reports that the address is in use
	}
}
