package outcomes

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/internal/app/certificate"
	"grapevine/internal/app/exchange"
	"grapevine/internal/test/testkit"
)

const roundTrip = 100 * time.Millisecond

var fourOrderers = &chain.Rules{Orderers: []block.PublicKey{{0}, {1}, {2}, {3}}, Threshold: 3}

func about(height uint64) question { return question{rules: fourOrderers, height: height} }

// scripted returns a collector and the number of its requests. The orderers answer by letters: h is honest, l lies,
// s is silent, b stays behind, p has pruned, o is old, and u is unreachable for a second.
func scripted(letters string) (*Collector, *atomic.Int64) {
	requests, begun := new(atomic.Int64), time.Now()
	return NewCollector(func(ctx context.Context, orderer block.PublicKey, height uint64) (certificate.Outcome, block.Signature, error) {
		requests.Add(1)
		letter := letters[orderer[0]]
		switch {
		case letter == 's':
			<-ctx.Done()
		case letter == 'u' && time.Since(begun) < time.Second:
			return certificate.Outcome{}, block.Signature{}, errors.New("it is not a live member")
		case letter == 'u':
			letter = 'h'
		}

		err := map[byte]error{'b': exchange.NotYet, 'p': exchange.NotHeld, 'o': exchange.ErrOldPeer}[letter]
		if !sleep(ctx, roundTrip) {
			err = ctx.Err()
		}
		return certificate.Outcome{State: certificate.State{Height: height, Hash: []byte{letter}}}, block.Signature{}, err
	}), requests
}

func TestCollectorExplainsAMissingQuorum(t *testing.T) {
	for letters, want := range map[string]struct {
		reason      string
		isTemporary bool
	}{
		"hhsl": {"not answered in time", true},
		"hhbp": {"not executed the block yet", true},
		"lhhp": {"has pruned", false},
		"hhoo": {"too old", false},
	} {
		synctest.Test(t, func(t *testing.T) {
			c, _ := scripted(letters)
			_, err := c.certify(t.Context(), about(1))
			e, ok := errors.AsType[*NoQuorumError](err)
			if !ok || len(e.missing) != 2 || !strings.Contains(e.Error(), want.reason) || e.IsTemporary() != want.isTemporary {
				t.Errorf("%s: %v, want %+v", letters, err, want)
			}
		})
	}
}

// A peer that has just started does not know all orderers yet.
func TestCollectorWaitsForAnUnreachableOrderer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := scripted("hhul")
		if _, err := c.certify(t.Context(), about(1)); err != nil {
			t.Error(err)
		}
	})
}

func TestCollectorAsksOnceAfterALastingRefusal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, requests := scripted("hlpo")
		if _, err := c.certify(t.Context(), about(1)); err == nil || requests.Load() != 4 {
			t.Errorf("%d requests: %v", requests.Load(), err)
		}
	})
}

func TestClientsShareOneCollection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, requests := scripted("shhh")
		begun := time.Now()
		var clients sync.WaitGroup
		for range 100 {
			clients.Go(func() { testkit.Must(c.certify(t.Context(), about(1))) })
		}
		clients.Wait()
		testkit.Must(c.certify(t.Context(), about(1)))
		if requests.Load() != 4 || time.Since(begun) != roundTrip {
			t.Errorf("%d requests in %v", requests.Load(), time.Since(begun))
		}

		time.Sleep(certificateLifetime)
		testkit.Must(c.certify(t.Context(), about(1)))
		if requests.Load() != 8 {
			t.Error("an old certificate is reused")
		}
	})
}

func TestClientThatLeavesFailsNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := scripted("hhhh")
		impatient, cancel := context.WithTimeout(t.Context(), roundTrip/2)
		defer cancel()
		go func() {
			if _, err := c.certify(impatient, about(1)); !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("the first client: %v", err)
			}
		}()
		synctest.Wait()
		testkit.Must(c.certify(t.Context(), about(1)))
	})
}

func TestFloodOfClientsIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, requests := scripted("hhhh")
		var clients sync.WaitGroup
		for height := range uint64(2 * cacheSize) {
			clients.Go(func() { testkit.Must(c.certify(t.Context(), about(height+1))) })
		}
		synctest.Wait()
		atOnce := requests.Load()
		clients.Wait()

		if atOnce != 4*MaxCollections || len(c.recent.values) != cacheSize || len(c.running) > 0 {
			t.Errorf("%d requests at once, %d cached and %d running collections", atOnce, len(c.recent.values), len(c.running))
		}
	})
}

func TestAdoptedStateIsConfirmedByItsHash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := scripted("phhl")
		answers := c.poll(t.Context(), about(1))
		own := &stored{Outcome: certificate.Outcome{State: certificate.State{Height: 1, Hash: []byte("h")}, Results: block.ID{1}}}
		if answers.confirms(own, block.PublicKey{0}) {
			t.Error("other results are confirmed")
		}

		own.isAdopted = true
		for self, want := range map[block.PublicKey]bool{{0}: true, {1}: false, {9}: false} {
			if got := answers.confirms(own, self); got != want {
				t.Errorf("peer %d is confirmed: %v", self[0], got)
			}
		}
	})
}
