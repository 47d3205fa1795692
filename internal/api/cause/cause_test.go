package cause

import (
	"errors"
	"fmt"
	"testing"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/internal/text/refusal"
	"grapevine/mempool"
)

// Programs compare codes, so the code of a cause never changes.
func TestCodesAreStable(t *testing.T) {
	other := errors.New("other")
	for err, want := range map[error]refusal.Code{
		mempool.ErrBusy: "busy", mempool.ErrFull: "pool_full", mempool.ErrSenderFull: "sender_full", mempool.ErrEarly: "expiry_too_far",
		block.ErrTooLarge: "too_large", block.ErrMalformed: "malformed", block.ErrUnsupported: "malformed", block.ErrExpired: "expired",
		chain.ErrOutdated: "outdated_change", refusal.UnknownBelow(7): "undetermined", other: "rejected",
		refusal.With(refusal.Halted, block.ErrExpired): "halted", refusal.With(refusal.NotAdmitted, other): "not_admitted", refusal.With(refusal.CatchingUp, other): "catching_up",
		refusal.With(refusal.BadSignature, other): "bad_signature",
	} {
		if got := Code(block.KindPayload, fmt.Errorf("transaction: %w", err)); got != want {
			t.Errorf("%v has the code %s, want %s", err, got, want)
		}
	}
	if got := Code(block.KindConfig, other); got != "invalid_change" {
		t.Errorf("a change has the code %s", got)
	}
}
