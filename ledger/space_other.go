//go:build !linux && !darwin

package ledger

import "math"

// freeSpace always reports unlimited space. So a full disk is detected only when Badger writes.
func freeSpace(string) (uint64, error) { return math.MaxUint64, nil }

// reportedInodes always reports that there is no limit.
func reportedInodes(string) uint64 { return math.MaxUint64 }

// syncVolume does nothing: it is needed only on Linux.
func syncVolume(string) {}
