package main

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"grapevine/cmd/internal/cli"
	"grapevine/cmd/internal/cli/clitest"
	"grapevine/testnet/scenario"
)

// The first release had these commands in the program peer, which hands them on to this one.
func TestReleasedCommands(t *testing.T) {
	clitest.CheckReleasedCommands(t, newRoot(nil, &processRunner{}))
	clitest.CheckReleased(t, "scenarios", "lab", scenario.Names())
}

// The first release's commands for scenarios are this program's: peer finds it beside itself, and hands them on.
func TestReleasedScenarioCommandsAreHandedOn(t *testing.T) {
	program.Path(t)
	r := built.Run(t, "sim", "list", "-o", "json").Want(t, cli.ExitOK, "use lab list")
	clitest.CheckReleasedJSON(t, "peer sim list", r.Out)
	r = built.Run(t, "sim", "run", "small", "--peers", "5", "--blocks", "1", "--protocol", "grapevine", "-o", "json").Want(t, cli.ExitOK, "use lab run")
	clitest.CheckReleasedJSON(t, "peer sim run", r.Out)
	built.Run(t, "testnet", "run", "small", "--loss", "0.1").Want(t, cli.ExitUsage, `in the world "processes"`)
}

// Another program may have the name.
func TestPeerStartsNoOtherLab(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "lab"), []byte("#!/bin/sh\necho lab version 0.25\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	alone := filepath.Join(dir, "bin", "peer")
	if err := errors.Join(os.Mkdir(filepath.Dir(alone), 0o755), os.Link(built.Path(t), alone)); err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), alone, "sim", "list")
	cmd.Env = append(os.Environ(), "PATH="+dir)
	clitest.Run(t, cmd).Want(t, cli.ExitNotFound, "go build", "./cmd/lab")
}
