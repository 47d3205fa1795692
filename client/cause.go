package client

import (
	"context"
	"errors"
	"fmt"
)

// causeless is a context that hides its cause. The cause is often the error of another call, as with errgroup, and must not be taken for
// a peer's answer or for this transaction's outcome.
type causeless struct{ context.Context }

// Value implements context.Context. Without the cancellation among the values, context.Cause returns ctx.Err.
func (c causeless) Value(key any) any { return context.WithoutCancel(c.Context).Value(key) }

// withCause adds the cause of ctx to an error that its end has caused. Of another transaction's outcome it adds only the text.
func withCause(ctx context.Context, err error) error {
	cause := context.Cause(ctx)
	if cause == nil || !errors.Is(err, ctx.Err()) || errors.Is(err, cause) {
		return err
	}
	_, isRefusal := errors.AsType[*RefusedError](cause)
	if isRefusal || errors.Is(cause, ErrExpired) || errors.Is(cause, ErrUnknown) || errors.Is(cause, ErrNoResult) {
		return fmt.Errorf("%w, because of another call: %v", err, cause)
	}
	return fmt.Errorf("%w: %w", err, cause)
}
