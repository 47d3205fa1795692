//go:build !unix

package sig

import "io/fs"

// checkMode accepts every file. On Windows, a mode says nothing about who has access.
func checkMode(fs.FileInfo) error { return nil }
