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
	// bytesPerPeer is how much memory a simulated peer with 64 neighbours takes until it has its first block.
	bytesPerPeer = 168 << 10
	// heapGrowth is by how many per cent the heap grows between two collections after the first one. Go's default
	// of 100 would double the memory that a large network takes.
	heapGrowth = 50
)

// runEvents runs a plan in the event world. Most memory is allocated when the peers start, and is needed until the
// end. So the garbage collector first runs when all peers have their memory.
func runEvents(ctx context.Context, plan *scenario.Plan, protocol string, progress func(float64)) (*outcome.Outcome, error) {
	limit := debug.SetMemoryLimit(int64(len(plan.PeerPlans)) * bytesPerPeer)
	growth := debug.SetGCPercent(-1)
	defer debug.SetGCPercent(growth)
	defer debug.SetMemoryLimit(limit)
	firstCollection := runtime.AddCleanup(new([64]byte), func(limit int64) { // nothing refers to the bytes
		debug.SetGCPercent(heapGrowth)
		debug.SetMemoryLimit(limit)
	}, limit)
	defer firstCollection.Stop()
	return events.Run(ctx, plan, protocol, progress)
}
