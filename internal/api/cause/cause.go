// Package cause maps the errors of a node to the codes of package refusal. Clients link only the codes.
//
// This package is for contributors.
package cause

import (
	"errors"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/internal/text/refusal"
	"grapevine/mempool"
)

// causes has the errors of other packages that determine a code.
var causes = []struct {
	err  error
	code refusal.Code
}{
	{mempool.ErrBusy, refusal.Busy},
	{mempool.ErrFull, refusal.PoolFull},
	{mempool.ErrSenderFull, refusal.SenderFull},
	{mempool.ErrEarly, refusal.ExpiryTooFar},
	{block.ErrTooLarge, refusal.TooLarge},
	{block.ErrMalformed, refusal.Malformed},
	{block.ErrUnsupported, refusal.Malformed},
	{block.ErrExpired, refusal.Expired},
	{block.ErrNotWriter, refusal.NotWriter},
	{chain.ErrOutdated, refusal.OutdatedChange},
}

// Code returns the code for the error with which a transaction of a kind was refused.
func Code(kind block.Kind, err error) refusal.Code {
	if code := refusal.Given(err); code != "" {
		return code
	}
	for _, c := range causes {
		if errors.Is(err, c.err) {
			return c.code
		}
	}
	if kind == block.KindConfig {
		return refusal.InvalidChange
	}
	return refusal.Rejected
}
