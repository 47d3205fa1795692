// Package transfer has how a snapshot's chunks pass between a node and its application.
//
// This package is for contributors.
//
// An app.Snapshotter writes and reads a stream, which Cut and Join turn into chunks and back. An application in another process is
// a Remote.
package transfer

import (
	"context"
	"errors"

	"grapevine/app"
)

// Support says how an application makes snapshots.
type Support int

// The kinds of support.
const (
	None       Support = iota
	OnRequest          // it is an app.Snapshotter
	OwnHeights         // it follows ABCI, and may list snapshots at heights of its choice
)

// SupportOf returns an application's support, as of its last Info.
func SupportOf(a app.Application) Support {
	switch a := a.(type) {
	case Remote:
		return a.SnapshotSupport()
	case app.Snapshotter:
		return OnRequest
	}
	return None
}

// Remote is an application in another process. The methods of app.Snapshotter are for one with OnRequest.
type Remote interface {
	app.Snapshotter
	// SnapshotSupport returns what the last Info has shown, and None before. It may be called at any time.
	SnapshotSupport() Support

	// DeferInitChain is called before the first Info. Info then leaves an empty application as it is, so that it can take a snapshot.
	DeferInitChain()
	// InitChain does what Info has deferred, if anything. It is called after each Info that reports height 0, once replay is chosen.
	InitChain(ctx context.Context, network app.Network) error

	// ListSnapshots and LoadChunk are called like Query, one at a time, but a slow call overlaps with blocks.
	// Their failure affects no other call.
	ListSnapshots(ctx context.Context) ([]Listed, error)
	LoadChunk(ctx context.Context, snapshot Listed, index int) ([]byte, error)
	// Refuses returns an error if an answer of the application's present process rules a snapshot out. It may be called at any time.
	Refuses(snapshot Listed) error
	// Apply restores a snapshot with a state's hash into an application that has reported height 0. No other call overlaps it.
	Apply(ctx context.Context, snapshot Listed, hash []byte, chunks Chunks) error
}

// Listed is a snapshot of an application with OwnHeights.
type Listed struct {
	Height uint64
	Chunks int
	// Descriptor is u32 format ‖ u32 n ‖ hash ‖ metadata. So the greatest of one height has the latest format.
	Descriptor []byte
}

// Chunks returns a verified chunk, which is valid until the next call.
type Chunks func(index int) ([]byte, error)

// ErrRejected is matched if an application has not accepted a snapshot, nor any chunk of it.
var ErrRejected = errors.New("the application rejects the snapshot")
