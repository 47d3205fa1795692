package auditlog

import "context"

// Outcome is what an operation has done.
type Outcome string

// The outcomes.
const (
	Done      Outcome = "done"
	Unchanged Outcome = "unchanged" // there was nothing to do
	Failed    Outcome = "failed"    // it has had no effect, and will have none
	Unknown   Outcome = "unknown"   // it may have had an effect, or have one later
)

type outcomeKey struct{}

// WithNotes returns a context for one operation, in which Note keeps its outcome.
func WithNotes(ctx context.Context) context.Context {
	return context.WithValue(ctx, outcomeKey{}, new(Outcome))
}

// Note records the outcome that the operation of a context has if it ends now. An error alone does not tell, since it may only end the wait
// for an effect. Only the operation's own goroutine may call Note. Without WithNotes it does nothing.
func Note(ctx context.Context, o Outcome) {
	if noted, ok := ctx.Value(outcomeKey{}).(*Outcome); ok {
		*noted = o
	}
}

// OutcomeOf returns the outcome of an operation that has ended, with or without an error.
func OutcomeOf(ctx context.Context, err error) Outcome {
	var noted Outcome
	if last, ok := ctx.Value(outcomeKey{}).(*Outcome); ok {
		noted = *last
	}

	switch {
	case noted == Unchanged && err != nil:
		return Failed
	case noted != "":
		return noted
	case err != nil:
		return Failed
	}
	return Done
}
