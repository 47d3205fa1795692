// Package errkind marks errors with their kind, without changing their text. The command line maps each kind to an exit code.
//
// This package is for contributors.
package errkind

import (
	"errors"
	"fmt"
	"io/fs"
)

// The kinds that io/fs lacks.
var (
	ErrRefused     = errors.New("refused")
	ErrInvalid     = errors.New("invalid")
	ErrUsage       = errors.New("wrong usage")
	ErrUnreachable = errors.New("unreachable")
	ErrTimedOut    = errors.New("timed out")
)

// Error is an error that also matches its kind.
type Error struct {
	Kind error // one of the above, or fs.ErrNotExist
	Err  error
}

func (e Error) Error() string   { return e.Err.Error() }
func (e Error) Unwrap() []error { return []error{e.Kind, e.Err} }

// Refusedf formats an error which means that the current state does not allow an operation.
func Refusedf(format string, args ...any) error {
	return Error{ErrRefused, fmt.Errorf(format, args...)}
}

// Invalidf formats an error which means that stored data has failed a check.
func Invalidf(format string, args ...any) error {
	return Error{ErrInvalid, fmt.Errorf(format, args...)}
}

// NotFoundf formats an error which means that a path that the caller has named does not exist.
func NotFoundf(format string, args ...any) error {
	return Error{fs.ErrNotExist, fmt.Errorf(format, args...)}
}

// Usagef formats an error which means that an argument, or a file that it names, is wrong.
func Usagef(format string, args ...any) error {
	return Error{ErrUsage, fmt.Errorf(format, args...)}
}

// Unreachablef formats an error which means that no node answers.
func Unreachablef(format string, args ...any) error {
	return Error{ErrUnreachable, fmt.Errorf(format, args...)}
}

// TimedOutf formats an error which means that a condition was not met in time.
func TimedOutf(format string, args ...any) error {
	return Error{ErrTimedOut, fmt.Errorf(format, args...)}
}
