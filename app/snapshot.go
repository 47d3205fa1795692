package app

import (
	"context"
	"io"
)

// Snapshotter is optionally implemented by an Application. With node.Config.SnapshotInterval, the node then stores snapshots of the
// state, and the orderers certify their bytes. A new or reset replica starts from such a snapshot, so the node may prune the blocks
// below it.
type Snapshotter interface {
	// Snapshot captures the committed state. It must be quick, since the next block waits for it. Only calls to earlier views may
	// overlap it. An error or a panic abandons this snapshot, and the node continues.
	//
	// The node also calls it at height 0, before a restore and after one that has failed or was interrupted, to see what that
	// has left. It stores no such snapshot, and an error only rules out the replay that Restore describes.
	Snapshot(ctx context.Context) (Snapshot, error)

	// Restore replaces the whole state, including what an interrupted Restore has left, by what Snapshot.Write has written at some
	// replica. The node has verified every byte. Info must then report the snapshot's height and hash. An application that stores its
	// state must make it durable before it returns. No other call overlaps Restore, and it has no time limit.
	//
	// Store the height last. If Info reports the snapshot's height after an error or a crash, the node cannot tell that state from one
	// that the operator has put back. It leaves the state alone, and asks for a reset of the application.
	//
	// After an error at height 0 the node tries other snapshots. It then replays the chain, if it has the blocks and the empty state
	// writes the same bytes as before, less than 4 MiB. A pruned node cannot replay, so a new version of the program must read its
	// predecessor's format.
	Restore(ctx context.Context, r io.Reader) error
}

// Snapshot is a fixed view of a state. The node executes later blocks while it writes the view.
type Snapshot interface {
	// Write writes the state with its height and hash. It must produce the same bytes at every replica, so sort the keys of maps. It is
	// called at most once, and should return when ctx is done or w fails.
	Write(ctx context.Context, w io.Writer) error

	// Release frees the view. It is called once, after Write has returned or in its place.
	Release()
}
