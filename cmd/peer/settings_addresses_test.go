package main

import (
	"path/filepath"
	"testing"

	"grapevine/cmd/internal/cli"
)

func TestInitNamesAnAdvertisedAddressWithoutListener(t *testing.T) {
	home := filepath.Join(t.TempDir(), "alice")
	r := peer(t, "init", "--home", home, "--advertise", "/ip6/2001:db8::1/udp/9701/quic-v1")
	r.Want(t, cli.ExitOK, "put /ip6/::/udp/9701/quic-v1 into listen")
}
