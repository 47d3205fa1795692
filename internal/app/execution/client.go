package execution

import "context"

type clientKey struct{}

// WithClient returns a context whose checks and queries wait in the queues of a client. All callers without one share the client "".
func WithClient(ctx context.Context, name string) context.Context {
	return context.WithValue(ctx, clientKey{}, name)
}

// ClientOf returns the client that WithClient has set.
func ClientOf(ctx context.Context) string {
	name, _ := ctx.Value(clientKey{}).(string)
	return name
}
