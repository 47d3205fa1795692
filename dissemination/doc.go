// Package dissemination is the driver of the protocol cores. It runs the cores in one goroutine, keeps the bytes of
// messages and blocks, verifies signatures and hashes before a core handles a message, commits blocks to the ledger,
// and serves requests. The protocol's decisions are made in dissemination/protocol and internal/dissemination/finality, which the simulator
// (testnet/events) drives, too.
//
//	        p2p: a goroutine per peer and lane                GossipSub
//	               │ receive.go, ranges.go: decode, bound, verify │ decode, verify
//	               ▼                                             ▼
//	┌─ loop.go ────────────────────────────────────┐          mempool ◀── intake.go: submitters
//	│  protocol.Peer        txs.Reconciler         │ ◀── Match ──┘            │
//	│  effects → p2p.Send (never blocks)           │                 publish.go: batches
//	│  blocks.go: all blocks in progress           │                          ▼
//	└──────┬────────────────────────────▲──────────┘             p2p.Send, or GossipSub
//	       ▼ one block at a time        │ accepted, durable
//	   commit.go: Prepare ─ accepted ─ Commit (synced) ─ pool.Committed
//
// Each lane of a peer has a goroutine that reads its messages and verifies their signatures. So verification uses all
// processor cores, and a flood from one peer delays only its own lane. The transactions that neighbours push are an exception:
// pushed.go verifies those of all neighbours together, which takes half of the time. Methods whose names begin with "on", and
// the functions that they call, run in these goroutines. The methods of type loop run in the loop, which owns the protocol cores.
// The loop also verifies data that can only be checked against a block in progress. Every other job has a type: see parts.
//
// The documentation of dissemination/message lists the steps for adding a message type.
//
// The package is for package node. docs/spec specifies the protocol, and docs/spec/penalties.md the rate limits that the driver
// applies.
package dissemination
