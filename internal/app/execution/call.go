package execution

import (
	"errors"
	"fmt"
	"runtime/debug"

	"grapevine/app"
	"grapevine/internal/app/results"
)

// call makes a call of the loop to the application. It records the method, so that the status can name one that hangs.
func (r *Runner) call(method string, do func() error) error {
	r.health.begin(method)
	return protect(method, do)
}

// protect calls a method of the application, and turns its panic into an error.
func protect(method string, do func() error) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = panicError{printable("%s panics: %v", method, p), debug.Stack()}
		}
	}()

	if err := do(); err != nil {
		return printable("%s: %v", method, err)
	}
	return nil
}

// printable returns an error with a text that fits into the API's answers. It matches none of the application's
// errors, which mean nothing to the node.
func printable(format string, args ...any) error {
	return errors.New(results.Bound(app.Result{Log: fmt.Sprintf(format, args...)}, app.MaxLog).Log)
}

// panicError is a panic of the application.
type panicError struct {
	error
	stack []byte
}
