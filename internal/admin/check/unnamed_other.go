//go:build !linux

package check

import "os"

func createUnnamed(dir string) (*os.File, error) { return createAndUnlink(dir) }
