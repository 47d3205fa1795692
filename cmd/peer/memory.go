package main

import (
	"errors"
	"log/slog"
	"math"
	"os"
	"runtime/debug"

	"github.com/KimMachineGun/automemlimit/memlimit"

	"grapevine/api/apipb"
	"grapevine/internal/machine/memory"
	"grapevine/mempool"
	"grapevine/node"
)

// applyMemoryLimit fits the node and Go's runtime to the memory limit of the process's cgroup, if there is one.
func applyMemoryLimit(cfg *node.Config) {
	limit := readMemoryLimit(cfg.Logger)
	if limit == 0 {
		return
	}

	cfg.MemoryLimit = int64(limit)
	if os.Getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(limit.ForGo())
	}

	set := memory.Pool{Txs: cfg.PoolMaxTxs, Bytes: cfg.PoolMaxBytes}
	for _, d := range limit.Doubts(set, memory.Pool{Txs: mempool.DefaultMaxTxs, Bytes: mempool.DefaultMaxBytes}) {
		cfg.Logger.Warn("the peer may run out of memory under load", "why", d.Why, "remedy", d.Remedy)
	}
}

// readMemoryLimit returns the limit of the process's cgroup, or zero.
func readMemoryLimit(log *slog.Logger) memory.Limit {
	bytes, err := memlimit.FromCgroup()
	hasNone := errors.Is(err, memlimit.ErrNoLimit) || errors.Is(err, memlimit.ErrNoCgroup) || errors.Is(err, memlimit.ErrCgroupsNotSupported)
	if err != nil && !hasNone {
		log.Info("the memory limit cannot be read, so the peer assumes that there is none", "err", err)
	}
	if err != nil || bytes > math.MaxInt64 {
		return 0
	}
	return memory.Limit(bytes)
}

// memoryRows returns the row of a status with the memory limit, if there is one.
func memoryRows(s *apipb.GetStatusResponse) [][2]string {
	if s.MemoryLimitBytes == 0 {
		return nil
	}
	return [][2]string{{"memory limit", memory.Limit(s.MemoryLimitBytes).String()}}
}
