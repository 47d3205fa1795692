package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"grapevine/cmd/internal/cli"
	"grapevine/cmd/internal/cli/clitest"
	"grapevine/internal/test/testkit"
)

func TestEachCommandCleansUpOrIsKnownNotTo(t *testing.T) {
	others := []string{
		"testnet status", "testnet story", "testnet report", "testnet check", "init", "key show", "key export", "cert show", "token list",
		"tx get", "tx prove", "tx check", "block get", "block report", "query", "proof verify", "status", "health", "members", "network",
		"chain show", "chain propose", "chain sign", "chain submit", "chain upgrade", "chain recover",
		"step-down", "tag set", "tag unset", "event send", "ledger prune", "version",
	}
	clitest.ForEachCommand(newRoot(), func(words []string, _ *cobra.Command) {
		name := strings.Join(words, " ")
		if slices.Contains(cleaningCommands, name) == slices.Contains(others, name) {
			t.Errorf("list peer %s either in cleaningCommands, or in this test", name)
		}
	})
}

func TestFirstSignalEndsACommandThatReadsAPipe(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	for command, signal := range map[string]os.Signal{
		"block report pipe":                 syscall.SIGTERM,
		"init --home home --genesis pipe":   syscall.SIGINT,
		"key show --file pipe":              syscall.SIGINT,
		"proof verify proof --genesis pipe": syscall.SIGTERM,
	} {
		t.Run(command, func(t *testing.T) {
			t.Parallel()
			cmd := program.Command(t, strings.Fields(command)...)
			cmd.Dir = t.TempDir()
			path := filepath.Join(cmd.Dir, "pipe")
			testkit.NoError(t, syscall.Mkfifo(path, 0o600))
			wait := clitest.Start(t, cmd)

			var pipe *os.File
			testkit.WaitNoError(t, "the command opens the pipe", func() (err error) {
				pipe, err = os.OpenFile(path, os.O_WRONLY|syscall.O_NONBLOCK, 0)
				return err
			})
			defer pipe.Close()

			testkit.NoError(t, cmd.Process.Signal(signal))
			defer time.AfterFunc(hang, func() { cmd.Process.Kill() }).Stop()
			wait().Want(t, cli.ExitFailed)
			if files := testkit.Must(os.ReadDir(cmd.Dir)); len(files) != 1 {
				t.Errorf("it has left %v", files)
			}
		})
	}
}
