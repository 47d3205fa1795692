package exchange

import (
	"bytes"
	"context"
	"errors"
	"sync"
	"time"

	"grapevine/block"
	"grapevine/internal/hooks/intercept"
	"grapevine/internal/p2p/penalty"
	"grapevine/internal/p2p/request"
)

const (
	// maxStreams is the number of a neighbour's requests that may be open. Further ones are reset.
	maxStreams = 16

	// After each answer, the neighbour's next request of the same class waits. This bounds the work and the upload that it can cause.
	restPerAnswer = 2 * time.Millisecond
	restPerByte   = 8 * time.Microsecond // of a small answer: 1 Mbit/s
)

// server is the side that answers. A neighbour gets one small and one bulk answer at a time. While the server waits for a neighbour,
// it holds nothing that others need.
type server struct {
	*Exchange
	streams, smallTurns, bulkTurns places

	// Each neighbour brings one job at a time to a worker, so the neighbours take turns.
	signing   *Worker
	reading   *Worker
	manifests []encodedManifest // owned by the jobs of reading; the latest last
}

// Run answers requests until ctx is done.
func (e *Exchange) Run(ctx context.Context) error {
	s := &server{
		Exchange:   e,
		streams:    places{each: maxStreams},
		smallTurns: places{each: 1},
		bulkTurns:  places{each: 1},
		signing:    NewWorker(),
		reading:    NewWorker(),
	}
	var running sync.WaitGroup
	defer running.Wait()

	hooks := intercept.From(ctx)
	if hooks.Requests != nil {
		running.Go(func() { hooks.Requests(ctx, e.network) })
	}

	for {
		select {
		case <-ctx.Done():
			return nil
		case stream := <-e.network.Incoming():
			if hooks.Answer != nil {
				stream = hooks.Answer(stream)
			}
			running.Go(func() { s.serve(ctx, stream) })
		}
	}
}

// serve handles a stream. The rest after an answer does not end with the stream, or else a reset would earn another turn at once.
func (s *server) serve(running context.Context, stream request.Stream) {
	ctx, watch := watchProgress(running, stallTimeout)
	defer watch.stop()
	keepStream := context.AfterFunc(ctx, func() { stream.Reset() })

	member := stream.Member()
	release, ok := s.streams.tryTake(member)
	if !ok {
		return
	}
	defer release()

	r, err := ReadRequest(stream)
	if isMalformed(err) {
		s.network.Penalize(member, penalty.Malformed, "state request: "+err.Error())
	}
	if err != nil {
		return
	}
	endTurn, err := s.awaitTurn(ctx, member, r)
	if err != nil {
		return
	}
	defer endTurn()

	var rest time.Duration
	if r.isBulk() {
		rest, err = s.answerBulk(ctx, stream, r, watch)
	} else {
		rest, err = s.answerSmall(ctx, stream, r)
	}
	if err == nil && stream.Close() == nil {
		keepStream()
	}
	watch.stop()
	_ = sleep(running, max(rest, restPerAnswer)) // an error means that the node stops
}

func (s *server) awaitTurn(ctx context.Context, member block.PublicKey, r Request) (end func(), err error) {
	if r.isBulk() {
		return s.bulkTurns.take(ctx, member)
	}

	ctx, cancel := withTimeout(ctx, smallTimeout) // the requester waits no longer
	defer cancel()
	return s.smallTurns.take(ctx, member)
}

func (s *server) answerSmall(ctx context.Context, stream request.Stream, r Request) (rest time.Duration, err error) {
	var answer Answer
	if r.Kind == KindOffers {
		answer = s.listOffers()
	} else if err := s.signing.do(ctx, func() { answer = s.signOutcome(r.Height) }); err != nil {
		return 0, err
	}

	var encoded bytes.Buffer
	if err := answer.Write(&encoded); err != nil {
		return 0, err
	}
	_, err = stream.Write(encoded.Bytes())
	return time.Duration(encoded.Len()) * restPerByte, err
}

func (s *server) signOutcome(height uint64) Answer {
	if s.Signer == nil {
		return Answer{Refusal: NoApplication}
	}
	outcome, signature, err := s.Signer.SignOutcome(height)
	if err != nil {
		return refusalFor(err)
	}
	return Answer{Outcome: &outcome, Signature: signature}
}

func (s *server) listOffers() Answer {
	if s.Holder == nil {
		return Answer{Refusal: NoApplication}
	}
	offers, err := s.Holder.Offers()
	if err != nil {
		return refusalFor(err)
	}
	return Answer{Offers: offers[:min(len(offers), MaxOffers)]}
}

func refusalFor(err error) Answer {
	if unsigned, ok := errors.AsType[*Unsigned](err); ok {
		return Answer{Refusal: NotOrderer, Outcome: &unsigned.Outcome}
	}
	if refusal, ok := errors.AsType[Refusal](err); ok {
		return Answer{Refusal: refusal}
	}
	return Answer{Refusal: NotHeld}
}
