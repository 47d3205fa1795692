// Package request is a host as the protocol state/1 sees it: a stream for each request, between admitted neighbours.
//
// This package is for contributors.
package request

import (
	"context"
	"errors"
	"io"

	"grapevine/block"
	"grapevine/internal/p2p/penalty"
)

// ErrUnsupported is matched if a member does not have the protocol.
var ErrUnsupported = errors.New("its release is too old")

// NetworkOf makes a *p2p.Host speak the protocol. It must be called once, before the host runs. Package p2p sets it, and so keeps
// the protocol out of its public interface.
var NetworkOf func(host any) Network

// Network opens and accepts streams. It is safe for concurrent use.
type Network interface {
	// Neighbours returns the admitted neighbours.
	Neighbours() []block.PublicKey
	// Open opens a stream, and dials the member if necessary. The context limits only the opening.
	Open(ctx context.Context, member block.PublicKey) (Stream, error)
	// Incoming has the streams that neighbours open.
	Incoming() <-chan Stream
	// Penalize charges a member with an offence.
	Penalize(member block.PublicKey, offence penalty.Offence, detail string)
}

// Stream carries one request and its answer. Its user must call Close or Reset, and may call both.
type Stream interface {
	io.ReadWriteCloser
	// CloseWrite ends this side's bytes.
	CloseWrite() error
	// Reset aborts both directions, and ends the calls that are blocked.
	Reset() error
	// Member returns the other side.
	Member() block.PublicKey
}
