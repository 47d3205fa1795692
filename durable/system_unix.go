//go:build unix

package durable

import (
	"os"
	"syscall"
)

// noFollow makes the opening of a symbolic link fail.
const noFollow = syscall.O_NOFOLLOW

func syncDir(dir *os.File) error { return dir.Sync() }
