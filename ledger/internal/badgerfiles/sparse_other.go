//go:build !linux

package badgerfiles

import "os"

// nextData returns the argument from, since holes cannot be detected.
func nextData(_ *os.File, from int64) int64 { return from }
