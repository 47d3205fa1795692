// Package refusal defines the stable codes with which the API refuses a transaction. docs/clients.md explains them to clients.
//
// This package is for contributors.
package refusal

import (
	"errors"
	"fmt"
	"strings"
)

// Code identifies the cause of a refusal. The meaning of a code never changes.
type Code string

// The codes.
const (
	Busy           Code = "busy"
	PoolFull       Code = "pool_full"
	SenderFull     Code = "sender_full"
	ExpiryTooFar   Code = "expiry_too_far"
	CatchingUp     Code = "catching_up"
	AppUnavailable Code = "app_unavailable"
	Halted         Code = "halted"
	NotAdmitted    Code = "not_admitted"
	Undetermined   Code = "undetermined"
	Expired        Code = "expired"
	TooLarge       Code = "too_large"
	Malformed      Code = "malformed"
	BadSignature   Code = "bad_signature"
	NotWriter      Code = "not_writer"
	OutdatedChange Code = "outdated_change"
	InvalidChange  Code = "invalid_change"
	Rejected       Code = "rejected"
)

// Retry reports whether the node may accept the same bytes a little later.
func (c Code) Retry() bool {
	return c == Busy || c == PoolFull || c == SenderFull || c == ExpiryTooFar || c == CatchingUp || c == AppUnavailable
}

// ErrInDoubt marks the refusal of a transaction that the node will still add to its pool if a running check accepts it.
var ErrInDoubt = errors.New("the transaction may still be committed, so submit only the same bytes again")

// coded is an error with a code.
type coded struct {
	code Code
	error
}

func (e coded) Unwrap() error { return e.error }

// With gives an error a code, and keeps its text. It returns nil if err is nil.
func With(code Code, err error) error {
	if err == nil {
		return nil
	}
	return coded{code, err}
}

// UnknownBelow is the error for a transaction that may be in a block below this height, which the node has not indexed.
type UnknownBelow uint64

func (height UnknownBelow) Error() string {
	return fmt.Sprintf("not known below height %d, since this node has no index of older blocks: ask a node that keeps the whole chain", uint64(height))
}

// Given returns the code that With or UnknownBelow has given an error, or "".
func Given(err error) Code {
	if e, ok := errors.AsType[coded](err); ok {
		return e.code
	}
	if _, ok := errors.AsType[UnknownBelow](err); ok {
		return Undetermined
	}
	return ""
}

// OfEarlierRelease returns the code for a temporary refusal by a node that sends only a reason. For other refusals it returns "": such
// a node also calls committed transactions expired.
func OfEarlierRelease(reason string) Code {
	for text, code := range map[string]Code{
		"busy": Busy, "the pool is full": PoolFull, "the sender has too many transactions in the pool": SenderFull, "expiry too far ahead": ExpiryTooFar,
	} {
		if strings.HasPrefix(reason, text) || strings.Contains(reason, ": "+text) {
			return code
		}
	}
	return ""
}
