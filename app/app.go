// Package app is the interface between a node and a deterministic application, which is also called a replicated state machine.
//
// This package is for authors of applications.
//
// The network orders transactions first. Each peer then executes the committed blocks in its own replica of the application:
//
//	Info ─▶ Execute(h+1) ─▶ Commit ─▶ Execute(h+2) ─▶ Commit ─▶ …
//	  ▲                                  │
//	  └──────── after any error ─────────┘
//
// A block stays valid whatever the application returns. Peers compare the hashes of their states, so a replica that diverges is found.
// Set node.Config.App to run an application. docs/applications.md is the manual.
package app

import (
	"context"
	"fmt"
	"strings"
	"time"

	"grapevine/block"
)

// Application is a deterministic state machine: the same blocks must give the same results and the same hash at every peer. So
// Execute must not depend on the clock, on random numbers, on the order of a map, or on anything outside the state and the block.
//
// Concurrency: calls of Check and Query may overlap with each other. No other calls overlap, and there is no call between Execute and its
// Commit. An application whose Check and Query only read therefore needs no lock, and they always see a committed state.
//
// Errors: an error means that the application itself has failed, as when its disk is full or its connection is lost. To refuse a
// transaction or a query, return a Result with a code instead. After an error or a panic in any method, the node is not ready, and
// calls only Info, with pauses, until it succeeds. It then continues after the height that Info reports, which may be lower than before.
// While that Info waits for running queries, calls of Check continue.
//
// Every method should return soon after its context is done. If one hangs, the node is not ready, but continues to order and to
// disseminate, and can stop: that call may then outlive node.Node.Run. The node never closes the application.
type Application interface {
	// Info returns the last committed state. It is the first call, and the first after an error. The node also calls it about once a second
	// while there is no block to execute, to notice a restart. So Info is the only method that may connect to another process.
	//
	// An application without a state initializes itself for the network, and reports height 0. One whose state belongs to another
	// network should return an error. Info discards a block that was executed and not committed.
	Info(ctx context.Context, network Network) (State, error)

	// Check judges new transactions of this peer's clients, which have passed the node's own checks. It returns a result for each, or nil
	// to accept all. A code other than 0 refuses the transaction. Check only keeps useless transactions out of blocks, and is no
	// access control: other peers may accept them, and the state may change before their execution.
	Check(ctx context.Context, txs []*block.Tx) ([]Result, error)

	// Execute applies the block after the last committed one. It is called for every height, also for a block without payloads.
	// Execute must make nothing durable: after a crash or an error before the end of Commit, the node executes the block again. An
	// application that keeps its state only in memory can apply the block at once, if it cannot fail halfway.
	Execute(ctx context.Context, b Block) (Outcome, error)

	// Commit makes the executed block durable, atomically with its height and the hash. The node has synced the results before. An
	// application may store its state less often, or never, since the node replays the blocks after the height that Info reports.
	Commit(ctx context.Context) error

	// Query reads the last committed state. The node adds the height of that state to the answer.
	Query(ctx context.Context, q Query) (Result, error)
}

// Network describes the network at its genesis. It is the same at every peer.
type Network struct {
	ID       block.ID // of the genesis
	Name     string   // chain_id in the genesis
	Orderers []block.PublicKey
}

// State identifies a committed state of the application.
type State struct {
	// Height is that of the last committed block; 0: there is none.
	Height uint64
	// Hash is the Outcome.Hash of that block. It is ignored at height 0.
	Hash []byte
	// Block is the ID of that block. It is optional, and lets the node verify a state that it has not executed itself, such as a copy
	// from another peer.
	Block block.ID
	// Durable is a height below which the application will never restart: Height, if each Commit is durable. The node deletes no
	// block above it, whatever node.Config.Keep says. So with 0 it keeps all blocks.
	Durable uint64
}

// Block is a committed block. The application must not modify it, and may keep references to it.
type Block struct {
	Height   uint64
	ID       block.ID
	Time     time.Time // by the producer's clock, in UTC; the same at every peer
	Producer block.PublicKey
	// Txs are the block's transactions of block.KindPayload, in order; possibly none. Their signatures are verified, and no transaction
	// is in the chain twice. A payload may be anything, also what Check would refuse.
	Txs []*block.Tx
}

// Outcome is what the execution of a block has produced. The node does not use its memory after it has called Commit.
type Outcome struct {
	// Results has one result for each of Block.Txs. Nil means code 0 for all.
	Results []Result
	// Hash is a hash of the state after the block, of at most MaxHash bytes. Without one, peers cannot find a replica that diverges.
	Hash []byte
	// Details is like Result.Details, for the events of the block itself.
	Details []byte
}

// Result is the application's answer to a transaction or a query. Those of Check and Query must not be modified after the call.
type Result struct {
	Code uint32 // 0: success; the application defines all others
	Log  string // for people
	Data []byte // for programs
	// Details has what only ABCI defines, such as gas and events, in the encoding of docs/spec/abci.md. The gateway for CometBFT's RPC
	// serves it, and peers do not compare it. Other applications leave it empty.
	Details []byte
}

// Refusal is the error in the verdict of node.Node.Submit on a transaction that Check has refused.
type Refusal struct{ Result }

func (r *Refusal) Error() string {
	return strings.TrimSuffix(fmt.Sprintf("the application refuses it with code %d: %s", r.Code, r.Log), ": ")
}

// Query is a request to read the state. The application defines the meaning of the path and the data.
type Query struct {
	Path string
	Data []byte
	// Height asks for an earlier state, and Prove for a proof. Only the gateway for CometBFT's RPC sets them, for ABCI applications.
	Height uint64
	Prove  bool
}

// The limits of what an application returns, in bytes.
const (
	// MaxHash is the limit of Outcome.Hash. A longer hash is an error of the application.
	MaxHash = 64
	// MaxLog is the limit of Result.Log. The node truncates a longer log.
	MaxLog = 1 << 10
	// MaxData is the limit of a transaction's Result.Data, and MaxBlockResults that of the logs and data of a block together. The node
	// omits what exceeds them, keeps the code, and marks the result as truncated.
	MaxData         = 64 << 10
	MaxBlockResults = 16 << 20
	// MaxAnswer is the limit of a query's Result.Data. The client gets an error instead of a larger answer.
	MaxAnswer = 4 << 20
)
