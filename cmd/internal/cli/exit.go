package cli

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"

	"connectrpc.com/connect"

	"grapevine/api"
	"grapevine/internal/text/errkind"
)

// The exit codes. Their meanings never change, since scripts depend on them.
const (
	ExitOK          = 0
	ExitFailed      = 1
	ExitUsage       = 2
	ExitNotFound    = 3
	ExitUnreachable = 4
	ExitRefused     = 5
	ExitCheckFailed = 6
	ExitTimeout     = 7
)

const exitHelp = `Every command exits with one of these codes:

  0  success
  1  failure without a code of its own; standard error has the reason
  2  wrong usage: an unknown command or flag, or an invalid value or setting
  3  not found: a transaction, a block, a home, a testnet, an input file
  4  unreachable: no peer answers at the address
  5  refused: the current state does not allow it, or a transaction was refused
  6  a check failed: a damaged ledger, ledgers that differ, a missing line
  7  time-out
`

// exitError is an error with an exit code.
type exitError struct {
	code int
	error
}

func (e exitError) Unwrap() error { return e.error }

// Usage and the following functions give an error the exit code of the same name.
func Usage(err error) error       { return exitError{ExitUsage, err} }
func NotFound(err error) error    { return exitError{ExitNotFound, err} }
func Unreachable(err error) error { return exitError{ExitUnreachable, err} }
func Refused(err error) error     { return exitError{ExitRefused, err} }
func CheckFailed(err error) error { return exitError{ExitCheckFailed, err} }
func TimedOut(err error) error    { return exitError{ExitTimeout, err} }

// Usagef returns a formatted error with the code for wrong usage.
func Usagef(format string, args ...any) error { return Usage(fmt.Errorf(format, args...)) }

// kindCodes are the exit codes for errors of packages that know no exit codes.
var kindCodes = map[error]int{
	fs.ErrNotExist: ExitNotFound, errkind.ErrRefused: ExitRefused, errkind.ErrInvalid: ExitCheckFailed,
	errkind.ErrUsage: ExitUsage, errkind.ErrUnreachable: ExitUnreachable, errkind.ErrTimedOut: ExitTimeout,
}

// ExitCode returns the exit code for a command's error.
func ExitCode(err error) int {
	var coded exitError
	var marked errkind.Error
	var netErr *net.OpError
	switch {
	case err == nil:
		return ExitOK
	case errors.As(err, &coded):
		return coded.code
	case errors.As(err, &marked):
		return kindCodes[marked.Kind]
	case api.NotFound(err):
		return ExitNotFound
	case connect.CodeOf(err) == connect.CodeUnauthenticated:
		return ExitRefused
	case errors.As(err, &netErr) && netErr.Op != "listen":
		return ExitUnreachable
	case connect.CodeOf(err) == connect.CodeUnavailable && !connect.IsWireError(err): // a wire error is an answer: the peer is busy
		return ExitUnreachable
	case errors.Is(err, context.DeadlineExceeded):
		return ExitTimeout
	}
	return ExitFailed
}
