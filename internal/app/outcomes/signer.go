package outcomes

import (
	"context"
	"errors"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/internal/app/certificate"
	"grapevine/internal/app/exchange"
	"grapevine/internal/app/execution"
	"grapevine/ledger"
)

// Signer signs the outcomes of the blocks that this orderer has executed and committed. A plain member gives them without a
// signature. It is safe for concurrent use.
type Signer struct {
	replica    Replica
	key        sig.Key
	isDiverged func() bool
	worker     *exchange.Worker
	signed     cache[recordKey, signedOutcome]
}

// recordKey identifies a stored record.
type recordKey struct{ height, cuts uint64 }

type signedOutcome struct {
	outcome   certificate.Outcome
	signature block.Signature
}

// NewSigner returns a signer. It calls isDiverged only if there is an application.
func NewSigner(replica Replica, key sig.Key, isDiverged func() bool) *Signer {
	return &Signer{replica: replica, key: key, isDiverged: isDiverged, worker: exchange.NewWorker()}
}

// SignOutcome implements exchange.Signer.
func (s *Signer) SignOutcome(height uint64) (certificate.Outcome, block.Signature, error) {
	ctx, cancel := context.WithTimeout(context.Background(), pollTimeout) // by then, the requester has given up
	defer cancel()
	return s.Sign(ctx, height)
}

// Sign is SignOutcome for this peer's own requests.
func (s *Signer) Sign(ctx context.Context, height uint64) (certificate.Outcome, block.Signature, error) {
	if err := s.refusal(height); err != nil {
		return certificate.Outcome{}, block.Signature{}, err
	}

	signed, err := s.signOnce(ctx, recordKey{height, s.replica.Results.Cuts()})
	switch {
	case errors.Is(err, execution.ErrPending), errors.Is(err, context.DeadlineExceeded):
		err = exchange.NotYet
	case errors.Is(err, execution.ErrUnknown), errors.Is(err, ledger.ErrNotFound):
		err = exchange.NotHeld
	case err == nil && !s.replica.Ledger.State().Rules().IsOrderer(s.key.Public()):
		return certificate.Outcome{}, block.Signature{}, &exchange.Unsigned{Outcome: signed.outcome}
	}
	return signed.outcome, signed.signature, err
}

// refusal returns the refusals that need no access to the disk.
func (s *Signer) refusal(height uint64) error {
	state := s.replica.Ledger.State()
	switch {
	case s.replica.App == nil:
		return exchange.NoApplication
	case s.isDiverged():
		return exchange.Diverged
	case height == 0 || height < s.replica.Ledger.Base():
		return exchange.NotHeld
	case height > state.Tip.Height:
		return exchange.NotYet
	}
	return nil
}

// signOnce signs a record, unless the cache has its signature.
func (s *Signer) signOnce(ctx context.Context, key recordKey) (signedOutcome, error) {
	if signed, ok := s.signed.get(key); ok {
		return signed, nil
	}

	end, err := s.worker.Begin(ctx)
	if err != nil {
		return signedOutcome{}, err
	}
	defer end()
	if signed, ok := s.signed.get(key); ok { // an earlier turn was for the same block
		return signed, nil
	}

	e, err := s.replica.committed(ctx, key.height)
	if err != nil {
		return signedOutcome{}, err
	}
	outcome := e.outcome()
	signed := signedOutcome{outcome, certificate.OfOutcome(outcome).Sign(s.key, e.block.Genesis)}
	s.signed.put(key, signed)
	return signed, nil
}
