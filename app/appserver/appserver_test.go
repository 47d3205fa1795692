package appserver

import (
	"context"
	"net"
	"os"
	"strings"
	"testing"
)

func TestOnlyAStaleSocketIsReplaced(t *testing.T) {
	t.Chdir(t.TempDir()) // the path of a socket must be short
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: "app.sock"})
	if err != nil {
		t.Fatal(err)
	}
	l.SetUnlinkOnClose(false)
	if err := os.WriteFile("file", nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for address, want := range map[string]string{"unix://app.sock": "in use", "unix://file": "in use", "localhost:1": "want tcp://"} {
		if err := Serve(ended, address, nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", address, err, want)
		}
	}
	l.Close()
	if err := Serve(ended, "unix://app.sock", nil); err != nil {
		t.Errorf("after a kill: %v", err)
	}
}
