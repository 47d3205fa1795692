package exchange

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"time"

	"grapevine/block"
	"grapevine/internal/app/certificate"
	"grapevine/internal/app/snapshots"
	"grapevine/internal/p2p/penalty"
	"grapevine/internal/p2p/request"
)

const (
	// smallTimeout limits a request for an outcome or for offers, with its dial.
	smallTimeout    = 5 * time.Second
	manifestTimeout = 30 * time.Second
	// maxAsking is the number of open requests to one member. It leaves room in maxStreams for abandoned ones.
	maxAsking = maxStreams / 2
)

var errFalse = errors.New("its answer is false")

// client is the side that asks.
type client struct {
	network   request.Network
	networkID block.ID
	asking    places
}

// Neighbours implements Peers.
func (c *client) Neighbours() []block.PublicKey { return c.network.Neighbours() }

// Outcome implements Peers.
func (c *client) Outcome(ctx context.Context, orderer block.PublicKey, height uint64) (certificate.Outcome, block.Signature, error) {
	ctx, cancel := withTimeout(ctx, smallTimeout)
	defer cancel()

	var outcome certificate.Outcome
	var signature block.Signature
	err := c.ask(ctx, orderer, Request{Kind: KindOutcome, Height: height}, func(a Answer, _ io.Reader) error {
		if a.Outcome == nil || a.Outcome.State.Height != height {
			return fmt.Errorf("%w: it has no outcome of height %d", errFalse, height)
		}
		if !certificate.OfOutcome(*a.Outcome).IsSignedBy(orderer, c.networkID, a.Signature) {
			return fmt.Errorf("%w: the outcome of height %d has an invalid signature", errFalse, height)
		}
		outcome, signature = *a.Outcome, a.Signature
		return nil
	})
	return outcome, signature, err
}

// Offers implements Peers.
func (c *client) Offers(ctx context.Context, member block.PublicKey) (offers []Offer, err error) {
	ctx, cancel := withTimeout(ctx, smallTimeout)
	defer cancel()

	err = c.ask(ctx, member, Request{Kind: KindOffers}, func(a Answer, _ io.Reader) error {
		offers = a.Offers
		return nil
	})
	return offers, err
}

// Manifest implements Peers.
func (c *client) Manifest(ctx context.Context, member block.PublicKey, hash block.ID) (*certificate.Manifest, error) {
	ctx, cancel := withTimeout(ctx, manifestTimeout)
	defer cancel()
	ctx, watch := watchProgress(ctx, smallTimeout)
	defer watch.stop()

	var raw []byte
	err := c.ask(ctx, member, Request{Kind: KindManifest, Manifest: hash}, func(a Answer, rest io.Reader) (err error) {
		body := io.LimitReader(rest, int64(a.Size))
		raw, err = io.ReadAll(io.TeeReader(body, watch))
		switch {
		case err != nil:
			return err
		case len(raw) < a.Size:
			return io.ErrUnexpectedEOF
		case sha256.Sum256(raw) != hash:
			return fmt.Errorf("%w: the manifest does not have the hash %s", errFalse, hash)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return certificate.DecodeManifest(raw)
}

// ask sends a request, and passes the answer to accept unless it is a refusal. It penalizes the member for a malformed or false answer.
func (c *client) ask(ctx context.Context, member block.PublicKey, r Request, accept func(a Answer, rest io.Reader) error) error {
	release, err := c.asking.take(ctx, member)
	if err != nil {
		return err
	}
	defer release()

	stream, err := c.network.Open(ctx, member)
	if err != nil {
		return err
	}
	defer stream.Reset()
	stop := context.AfterFunc(ctx, func() { stream.Reset() })
	defer stop()

	answer, err := roundTrip(stream, r)
	if err == nil {
		err = accept(answer, stream)
	}
	switch {
	case isMalformed(err):
		c.network.Penalize(member, penalty.Malformed, "state answer: "+err.Error())
	case isFalse(err):
		c.network.Penalize(member, penalty.Forged, "state answer: "+err.Error())
	case err != nil && ctx.Err() != nil:
		return context.Cause(ctx)
	}
	return err
}

func roundTrip(stream request.Stream, r Request) (Answer, error) {
	if err := r.Write(stream); err != nil {
		return Answer{}, err
	}
	if err := stream.CloseWrite(); err != nil {
		return Answer{}, err
	}

	answer, err := ReadAnswer(stream)
	if answer.Refusal == NotOrderer && answer.Outcome != nil {
		return Answer{}, &Unsigned{*answer.Outcome}
	}
	if answer.Refusal != 0 {
		return Answer{}, answer.Refusal
	}
	return answer, err
}

func isFalse(err error) bool {
	return errors.Is(err, errFalse) || errors.Is(err, snapshots.ErrFalseChunk)
}
