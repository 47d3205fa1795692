//go:build !linux

package tunnet

import (
	"errors"
	"os"
	"runtime"
	"syscall"
)

func enterNamespace() (*os.File, error) { return nil, errors.New("this system is " + runtime.GOOS) }

func childAttributes() *syscall.SysProcAttr { return nil }
