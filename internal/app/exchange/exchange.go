// Package exchange is the protocol state/1, by which peers ask each other for signed outcomes and for snapshots.
//
// This package is for contributors.
package exchange

import (
	"context"
	"log/slog"

	"grapevine/block"
	"grapevine/internal/app/certificate"
	"grapevine/internal/app/snapshots"
	"grapevine/internal/p2p/request"
)

// Exchange asks other members, and answers them. It implements Peers.
type Exchange struct {
	// Signer and Holder must be set before Run. Without one, its requests are answered with NoApplication.
	Signer Signer
	Holder Holder

	client
	log *slog.Logger
}

// New returns the exchange of a host, in the network with an ID.
func New(network request.Network, networkID block.ID, log *slog.Logger) *Exchange {
	return &Exchange{client: client{network: network, networkID: networkID, asking: places{each: maxAsking}}, log: log}
}

// Peers asks other members. It connects to one that is not a neighbour. Every call is bounded in time and memory, and checks the answer.
type Peers interface {
	// Neighbours returns the members that can be asked without a new connection.
	Neighbours() []block.PublicKey
	// Outcome returns an orderer's outcome at a height, with its verified signature. A plain member's is in an error of
	// the type *Unsigned.
	Outcome(ctx context.Context, orderer block.PublicKey, height uint64) (certificate.Outcome, block.Signature, error)
	// Offers returns the snapshots that a member holds, at most MaxOffers.
	Offers(ctx context.Context, member block.PublicKey) ([]Offer, error)
	// Manifest returns the manifest with a hash.
	Manifest(ctx context.Context, member block.PublicKey, hash block.ID) (*certificate.Manifest, error)
	// Download fetches the missing chunks of a snapshot, and prefers earlier sources. It replaces a source that lies, fails or is slow,
	// and returns an error if none is left, or if a chunk cannot be stored. It calls progress after each stored chunk.
	Download(ctx context.Context, s *snapshots.Snapshot, sources []block.PublicKey, progress func()) error
}

// MaxOffers is the number of snapshots that a peer holds: two certified ones, and a candidate.
const MaxOffers = 3

// Offer is a member's claim that it holds a snapshot. Nothing in it is verified.
type Offer struct {
	Height     uint64
	Manifest   block.ID
	Signatures certificate.Signatures
}

// ErrOldPeer is matched if a member's release does not have this protocol.
var ErrOldPeer = request.ErrUnsupported

// Refusal is a member's answer that it cannot give what was asked for.
type Refusal uint32

// The refusals. Their numbers are part of the protocol.
const (
	NotHeld       Refusal = 1 // the member does not have it, and will not get it
	NotYet        Refusal = 2 // its application has not executed the block
	NoApplication Refusal = 3
	Diverged      Refusal = 4
	NotOrderer    Refusal = 5
)

func (r Refusal) Error() string {
	switch r {
	case NotHeld:
		return "it does not have that"
	case NotYet:
		return "its application has not executed the block yet"
	case NoApplication:
		return "it runs no application"
	case Diverged:
		return "its application has diverged"
	case NotOrderer:
		return "it is not an orderer"
	}
	return "it refuses"
}

// Unsigned is the refusal NotOrderer of a member that has executed the block. The outcome is its claim. It has no signature, since that
// would count if the member became an orderer.
type Unsigned struct{ Outcome certificate.Outcome }

func (u *Unsigned) Error() string { return NotOrderer.Error() }

func (u *Unsigned) Unwrap() error { return NotOrderer }

// Signer answers requests for outcomes.
type Signer interface {
	// SignOutcome does not wait for the application. An error that is no Refusal is sent as NotHeld.
	SignOutcome(height uint64) (certificate.Outcome, block.Signature, error)
}

// Holder answers requests for snapshots.
type Holder interface {
	// Offers returns at most MaxOffers. An error that is no Refusal is sent as NotHeld.
	Offers() ([]Offer, error)
	// Find returns the snapshot whose manifest has a hash, or nil.
	Find(hash block.ID) *snapshots.Snapshot
}
