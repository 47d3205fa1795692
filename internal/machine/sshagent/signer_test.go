package sshagent

import (
	"context"
	"errors"
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
)

var errDown = errors.New("the agent is down")

// failingUntil returns a signer whose attempts take some time and fail, up to a time. Its failure ends the goroutine.
func failingUntil(end time.Time, attempt time.Duration, failure *error) *Signer {
	return &Signer{
		Attempt: func([]byte) (block.Signature, error) {
			if time.Now().Before(end) {
				time.Sleep(attempt)
				return block.Signature{}, errDown
			}
			return block.Signature{1}, nil
		},
		Fail: func(err error) { *failure = err; runtime.Goexit() },
	}
}

func TestSignerOutlastsAShortOutageAndFailsAfterALongOne(t *testing.T) {
	for name, c := range map[string]struct {
		outage, attempt time.Duration
		want            error
	}{
		"a restart":              {Patience - time.Second, 0, nil},
		"a suspension of a peer": {time.Hour, time.Hour, nil},
		"an agent that is gone":  {time.Hour, 0, errDown},
		"an agent that hangs":    {time.Hour, AttemptTimeout, errDown},
	} {
		synctest.Test(t, func(t *testing.T) {
			var failure error
			var signature block.Signature
			begun := time.Now()
			s := failingUntil(begun.Add(c.outage), c.attempt, &failure)

			var signing sync.WaitGroup
			signing.Go(func() { signature = s.Sign(nil) })
			signing.Wait()

			hasSigned := signature != block.Signature{}
			isLate := failure != nil && time.Since(begun) > Patience+time.Second
			if failure != c.want || hasSigned != (c.want == nil) || isLate {
				t.Errorf("%s: signed %v, and failed with %v after %v", name, hasSigned, failure, time.Since(begun))
			}
		})
	}
}

func TestStartWaitsForTheAgentAndSaysSoOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := failingUntil(time.Now().Add(time.Hour), 0, new(error))
		reports := 0
		short, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := s.Await(short, func(error) { reports++ }); !errors.Is(err, context.DeadlineExceeded) || reports != 1 {
			t.Errorf("got %v after %d reports", err, reports)
		}
		if err := s.Await(t.Context(), func(error) {}); err != nil {
			t.Error(err)
		}
	})
}

func TestRequestsOfOthersQueueApartFromVotes(t *testing.T) {
	s := &Signer{Attempt: func([]byte) (block.Signature, error) { return block.Signature{}, nil }}

	// A vote does not enter the queue in which the others wait.
	s.ordinary.Lock()
	s.Sign([]byte(block.DomainVote))
	s.ordinary.Unlock()

	s.Attempt = func([]byte) (block.Signature, error) {
		if s.ordinary.TryLock() {
			t.Error("further replies to probes could wait for the turn, ahead of a vote")
		}
		return block.Signature{}, nil
	}
	s.Sign([]byte("grapevine alive 1\x00"))
}

func TestRequestsOfOthersGetAFifthOfTheTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const slow = 120 * time.Millisecond
		s := &Signer{Attempt: func([]byte) (block.Signature, error) {
			time.Sleep(slow)
			return block.Signature{}, nil
		}}

		const probeReply = "grapevine alive 1\x00"
		for i, step := range []struct {
			domain block.Domain
			want   time.Duration
		}{{probeReply, slow}, {probeReply, 5 * slow}, {block.DomainVote, slow}, {probeReply, 4 * slow}} {
			begun := time.Now()
			s.Sign([]byte(step.domain))
			if took := time.Since(begun); took != step.want {
				t.Errorf("signature %d took %v, want %v", i, took, step.want)
			}
		}
	})
}

func TestIdleSignerNoticesThatItsAgentIsGone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var failure error
		begun := time.Now()
		s := failingUntil(begun.Add(time.Hour), 0, &failure)

		var watching sync.WaitGroup
		watching.Go(func() { s.Watch(t.Context()) })
		watching.Wait()
		if took := time.Since(begun); failure != errDown || took != watchEvery+Patience {
			t.Errorf("failed with %v after %v", failure, took)
		}
	})
}
