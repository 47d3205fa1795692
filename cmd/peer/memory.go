package main

import (
	"fmt"
	"math"
	"os"
	"runtime/debug"
	"slices"
	"sync"

	"github.com/spf13/cobra"

	"grapevine/api/apipb"
	"grapevine/cmd/internal/rstable"
	"grapevine/internal/machine/memory"
	"grapevine/mempool"
	"grapevine/node"
)

// applyMemoryLimit fits the node and Go's runtime to the memory limit of the process, if there is one.
func applyMemoryLimit(cfg *node.Config) {
	limit, err := memory.Own()
	if limit == 0 && err != nil {
		cfg.Logger.Info("the memory limit cannot be read, so the peer assumes that there is none", "err", err)
	}
	if limit == 0 {
		return
	}

	cfg.MemoryLimit = int64(limit)
	setSoftLimit(limit.ForGo())

	set := memory.Pool{Txs: cfg.PoolMaxTxs, Bytes: cfg.PoolMaxBytes}
	for _, d := range limit.Doubts(set, memory.Pool{Txs: mempool.DefaultMaxTxs, Bytes: mempool.DefaultMaxBytes}) {
		cfg.Logger.Warn("the peer may run out of memory under load", "why", d.Why, "remedy", d.Remedy)
	}
}

// codingCommands are the commands that compute the erasure code of many blocks.
var codingCommands = []string{"peer backup", "peer restore", "peer ledger verify", "peer ledger import"}

// sharingMemory makes a command and its subcommands leave room for a peer beside them, except for the peer itself.
func sharingMemory(cmd *cobra.Command) *cobra.Command {
	for _, sub := range cmd.Commands() {
		sharingMemory(sub)
	}
	if run := cmd.RunE; run != nil && cmd.CommandPath() != "peer start" {
		cmd.RunE = func(cmd *cobra.Command, args []string) error {
			shareMemory(cmd)
			return run(cmd, args)
		}
	}
	return cmd
}

// shareMemory fits a command to its share of a small memory limit.
func shareMemory(cmd *cobra.Command) {
	if commandShare() == wholeMemory {
		return
	}

	if slices.Contains(codingCommands, cmd.CommandPath()) {
		memory.YieldToOthers()
		rstable.Prepare() // before the command needs memory of its own
	}
	setSoftLimit(int64(commandShare()))
}

// wholeMemory is a command's share without a small memory limit.
const wholeMemory = math.MaxInt

// commandShare returns the bytes of memory that a command other than the peer should use at most.
var commandShare = sync.OnceValue(func() int {
	limit, _ := memory.Own() // the peer logs the error, and a command's output has no place for it
	if !limit.IsSmall() {
		return wholeMemory
	}
	return limit.ForCommand()
})

// warnOfLargeFile warns before a command reads a file of lines that exceeds its share of the memory.
func warnOfLargeFile(cmd *cobra.Command, path string) {
	info, err := os.Stat(path)
	if err != nil || info.Size() <= int64(commandShare()) {
		return
	}
	fmt.Fprintf(cmd.ErrOrStderr(), "warning: %s is read whole, and exceeds the %v that the memory limit leaves to this command: "+
		"to need less, send it through a pipe\n", path, memory.Limit(commandShare()))
}

// setSoftLimit gives Go's runtime a soft limit, unless the operator has done so.
func setSoftLimit(bytes int64) {
	if os.Getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(bytes)
	}
}

// memoryRows returns the row of a status with the memory limit, if there is one.
func memoryRows(s *apipb.GetStatusResponse) [][2]string {
	if s.MemoryLimitBytes == 0 {
		return nil
	}
	return [][2]string{{"memory limit", memory.Limit(s.MemoryLimitBytes).String()}}
}
