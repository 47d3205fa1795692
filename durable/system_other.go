//go:build !unix

package durable

import "os"

// Only clients run on other systems, such as Windows, and they write only their keys.

const noFollow = 0

// syncDir does nothing, since Windows refuses to sync a directory that is open for reading.
func syncDir(*os.File) error { return nil }
