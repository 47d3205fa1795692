package main

import (
	"path/filepath"
	"testing"

	"grapevine/cmd/internal/cli"
)

func TestHealth(t *testing.T) {
	api, settings := loopback(t)
	n := &runningNode{home: filepath.Join(t.TempDir(), "alice"), api: api}
	inited(t, append([]string{"--home", n.home}, settings...)...)
	peer(t, "health", "--api", api).Want(t, cli.ExitFailed, "no peer answers")
	n.launch(t)
	n.until(t, "the node answers", func(bool, string) bool { return true })
	if got := outputOf[healthResult](t, "health", "--api", api, "--timeout", hang.String()); got.Ready || got.Reason == "" {
		t.Errorf("an orderer that waits for others is %+v", got)
	}
	peer(t, "health", "--ready", "--api", api, "--timeout", hang.String()).Want(t, cli.ExitFailed, "not ready: ")
	n.stop(t)
	n.start(t, "--alone")
	peer(t, "health", "--ready", "--api", api, "--timeout", hang.String()).Want(t, cli.ExitOK)
}
