package sshagent

import (
	"bytes"
	"context"
	"slices"
	"sync"
	"time"

	"grapevine/block"
)

const (
	// Patience is how long a signature may fail before the peer ends. It outlasts a restart of the agent. Meanwhile the peer's loops
	// stand still, and other orderers take over.
	Patience = 5 * time.Second
	// AttemptTimeout leaves room for a second attempt, on a new connection.
	AttemptTimeout = Patience / 2
	// retryPause keeps a peer whose agent is down from spinning.
	retryPause = 50 * time.Millisecond
	// watchEvery is the interval of test signatures, which bounds how long an idle peer looks healthy without its agent.
	watchEvery = 2 * Patience
	// ordinaryShare divides the signer's time: signatures that are not urgent get a fifth. If each urgent one had to wait for one
	// of them, a slow HSM would need twice as long for a block, and its peer would lose the lead.
	ordinaryShare = 5
)

// DomainTest begins the messages that only show whether a key signs.
const DomainTest block.Domain = "grapevine signer test 1\x00"

// urgentDomains are those of the signatures that the chain and the peer's membership wait for. No other peer chooses their rate.
var urgentDomains = []block.Domain{
	block.DomainVote, block.DomainSeal, block.DomainHeader, block.DomainRecord, block.DomainTags, block.DomainTx,
}

// Signer makes one signature at a time. It is safe for concurrent use.
type Signer struct {
	Attempt func(message []byte) (block.Signature, error) // such as Session.Sign, with AttemptTimeout
	Fail    func(error)                                   // ends the process

	turn     sync.Mutex // held during a signature
	ordinary sync.Mutex // held by the one signature that is not urgent and wants or has the turn, so that urgent ones wait for no queue

	nextOrdinary time.Time // the earliest start of the next signature that is not urgent; guarded by ordinary
}

// Await returns when a test signature succeeds, or with the cause of ctx. It calls waiting with each new kind of failure.
func (s *Signer) Await(ctx context.Context, waiting func(error)) error {
	for last := ""; ; {
		_, err := s.Attempt([]byte(DomainTest))
		if err == nil {
			return nil
		}
		if err.Error() != last {
			last = err.Error()
			waiting(err)
		}

		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(retryPause):
		}
	}
}

// Watch makes test signatures until ctx is done. Without them, the failed agents of several idle orderers would show only at the
// next block, and all at once.
func (s *Signer) Watch(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(watchEvery):
			s.Sign([]byte(DomainTest))
		}
	}
}

// Sign returns the verified signature of a message, or does not return. The wait for its turn does not count towards Patience.
func (s *Signer) Sign(message []byte) block.Signature {
	isUrgent := slices.ContainsFunc(urgentDomains, func(d block.Domain) bool { return bytes.HasPrefix(message, []byte(d)) })
	if isUrgent {
		signature, _ := s.signInTurn(message)
		return signature
	}

	s.ordinary.Lock()
	defer s.ordinary.Unlock()
	time.Sleep(time.Until(s.nextOrdinary))

	signature, took := s.signInTurn(message)
	s.nextOrdinary = time.Now().Add((ordinaryShare - 1) * min(took, AttemptTimeout))
	return signature
}

// signInTurn waits for the turn, and signs. It also returns how long the successful attempt took.
func (s *Signer) signInTurn(message []byte) (block.Signature, time.Duration) {
	s.turn.Lock()
	defer s.turn.Unlock()

	begun := time.Now()
	for attempts := 1; ; attempts++ {
		attemptedAt := time.Now()
		signature, err := s.Attempt(message)
		if err == nil {
			return signature, time.Since(attemptedAt)
		}

		// A first attempt also fails if this process was suspended during it.
		if attempts > 1 && time.Since(begun) >= Patience {
			s.Fail(err)
			panic("sshagent: Signer.Fail has returned")
		}
		time.Sleep(retryPause)
	}
}
