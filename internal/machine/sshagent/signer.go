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
)

// DomainTest begins the messages that only show whether a key signs.
const DomainTest block.Domain = "grapevine signer test 1\x00"

// urgentDomains are those of the signatures that the chain and the peer's membership wait for. No other peer chooses their rate.
var urgentDomains = []block.Domain{
	block.DomainVote, block.DomainSeal, block.DomainHeader, block.DomainRecord, block.DomainTags, block.DomainTx,
}

// Signer makes one signature at a time. It is safe for concurrent use.
type Signer struct {
	Attempt func(message []byte) (block.Signature, error) // such as Agent.Sign, with AttemptTimeout
	Fail    func(error)                                   // ends the process

	turn     sync.Mutex // held during a signature
	ordinary sync.Mutex // held by the one signature that is not urgent and wants or has the turn, so that urgent ones wait for no queue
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

// Sign returns the verified signature of a message, or does not return. The wait for its turn does not count towards Patience.
func (s *Signer) Sign(message []byte) block.Signature {
	isUrgent := slices.ContainsFunc(urgentDomains, func(d block.Domain) bool { return bytes.HasPrefix(message, []byte(d)) })
	if !isUrgent {
		s.ordinary.Lock()
		defer s.ordinary.Unlock()
	}
	s.turn.Lock()
	defer s.turn.Unlock()

	begun := time.Now()
	for attempts := 1; ; attempts++ {
		signature, err := s.Attempt(message)
		if err == nil {
			return signature
		}

		// A first attempt also fails if this process was suspended during it.
		if attempts > 1 && time.Since(begun) >= Patience {
			s.Fail(err)
			panic("sshagent: Signer.Fail has returned")
		}
		time.Sleep(retryPause)
	}
}
