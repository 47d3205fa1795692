// Package intercept lets a test see and alter what a whole node exchanges with its neighbours. As with net/http/httptrace, the hooks
// travel in the context that the node runs with, so they are no part of any exported configuration.
//
// This package is for contributors.
package intercept

import (
	"context"
	"net/netip"

	"grapevine/block"
	"grapevine/internal/p2p/request"
	"grapevine/p2p/wire"
	"grapevine/proof"
)

// Hooks are called by a node, concurrently. Each is optional. Only Incoming and Requests may block.
type Hooks struct {
	// Attach is called once, before the other hooks. Send queues a message for a neighbour without calling Outgoing, and publish
	// gossips one.
	Attach func(send func(to wire.PeerID, lane wire.Lane, msg []byte) bool, publish func(msg []byte) error)
	// Incoming sees each message that the host has read from a lane. It must not modify the message. Until it returns, the host reads
	// nothing more from that lane of that neighbour.
	Incoming func(from wire.PeerID, lane wire.Lane, msg []byte)
	// Outgoing returns the messages that the host queues in place of msg, which it must not modify.
	Outgoing func(to wire.PeerID, lane wire.Lane, msg []byte) [][]byte
	// Penalty sees each offence of a peer, and reports whether the host waives the penalty.
	Penalty func(peer wire.PeerID, offence, detail string) (waive bool)
	// Lookup resolves the names that the host dials, in place of net.Resolver.LookupNetIP.
	Lookup func(ctx context.Context, family, name string) ([]netip.Addr, error)
	// Censor reports whether the node keeps a transaction of a neighbour out of its pool. A node's CheckTx sees only those of its clients.
	Censor func(*block.Tx) bool
	// Requests runs beside the node until ctx is done, and may send any requests of state/1.
	Requests func(ctx context.Context, network request.Network)
	// Answer returns the stream from which the node reads a request of state/1, and to which it writes the answer.
	Answer func(request.Stream) request.Stream
	// Prover is called once, with what the API would use. A node on simulated links has no API.
	Prover func(Prove)
}

// Prove proves the result of the transaction at an index of a block.
type Prove func(ctx context.Context, height uint64, index int) (*proof.Result, error)

type key struct{}

// With returns a context with hooks.
func With(ctx context.Context, h Hooks) context.Context { return context.WithValue(ctx, key{}, h) }

// From returns the hooks of a context, or the zero value.
func From(ctx context.Context) Hooks {
	h, _ := ctx.Value(key{}).(Hooks)
	return h
}
