package main

import (
	"context"
	"runtime"
	"runtime/debug"

	"grapevine/testnet/events"
	"grapevine/testnet/outcome"
	"grapevine/testnet/scenario"
)

const (
	// bytesPerPeer is how much memory a simulated peer with 64 neighbours takes until it has its first block, with the garbage.
	bytesPerPeer = 176 << 10
	// After the first collection the heap grows by headroom between two collections, but by minGrowth to maxGrowth per cent.
	// Go's default of 100 would double the memory that a large network takes.
	headroom             = 128 << 20
	minGrowth, maxGrowth = 8, 50
)

// runEvents runs a plan in the event world. Most memory is allocated when the peers start, and is needed until the
// end. So the garbage collector first runs when all peers have their memory.
func runEvents(ctx context.Context, plan *scenario.Plan, protocol string, progress func(float64)) (*outcome.Outcome, error) {
	atStart := int64(len(plan.PeerPlans)) * bytesPerPeer
	limit := debug.SetMemoryLimit(atStart)
	growth := debug.SetGCPercent(-1)
	defer debug.SetGCPercent(growth)
	defer debug.SetMemoryLimit(limit)
	firstCollection := runtime.AddCleanup(new([64]byte), func(limit int64) { // nothing refers to the bytes
		debug.SetGCPercent(int(min(max(100*headroom/atStart, minGrowth), maxGrowth)))
		debug.SetMemoryLimit(limit)
	}, limit)
	defer firstCollection.Stop()
	return events.Run(ctx, plan, protocol, progress)
}
