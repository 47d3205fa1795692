package clientsuite

import (
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"grapevine/api"
	"grapevine/api/apipb"
	"grapevine/block"
	"grapevine/internal/test/testkit"
)

// promptRefusal holds each request that waits for a commit, until the refused calls have ended.
func (s *submitter) promptRefusal() {
	var isMet atomic.Bool
	var refused sync.RWMutex // each call that is to be refused holds it shared
	s.connect(func(x exchange, txs []*block.Tx) bool {
		switch {
		case hasValues(txs, "even", "odd"):
			isMet.Store(true)
			if !x.peek().GetPromptRefusals() {
				s.Error("a shared request lets its refusals wait")
			}
		case hasValues(txs, "even"):
			refused.Lock()
			defer refused.Unlock()
		}
		return false
	})

	s.untilShared(&isMet, func() {
		var calls sync.WaitGroup
		for _, payload := range s.payloads(slices.Repeat([]string{"odd"}, 10)...) {
			refused.RLock()
			calls.Go(func() {
				defer refused.RUnlock()
				s.check(payload, s.call(request{Call: "submit", Payload: payload}), "Refused")
			})
		}
		s.submitEach(slices.Repeat([]string{"even"}, 10)...)
		calls.Wait()
	})
}

// wantFirstUpload adds the transactions whose bytes a submission contains to a set, which must not have them yet.
func (s *submitter) wantFirstUpload(x exchange, seen *sync.Map) {
	for _, raw := range x.peek().Txs {
		if _, isRepeated := seen.LoadOrStore(string(raw), true); isRepeated {
			s.Error("a transaction is uploaded again")
			return
		}
	}
}

func (s *submitter) singleUpload() {
	var isMet atomic.Bool
	var seen sync.Map
	s.connect(func(x exchange, txs []*block.Tx) bool {
		s.wantFirstUpload(x, &seen)
		isMet.CompareAndSwap(false, hasValues(txs, "even", "odd"))
		return false
	})
	s.untilShared(&isMet, func() { s.submitEach(slices.Repeat([]string{"even", "odd"}, 10)...) })
}

// slowCommit answers each upload as if its wait had ended before the commit.
func (s *submitter) slowCommit() {
	var seen sync.Map
	s.connect(func(x exchange, txs []*block.Tx) bool {
		s.wantFirstUpload(x, &seen)
		if x.peek().Ids != nil || s.Failed() {
			return false
		}
		testkit.Must(s.world.plain.Submit(s.Context(), txs))
		x.answerWith(txs, acceptedVerdict, acceptedVerdict)
		return true
	})
	s.submitEach(make([]string, 50)...)
	s.submitAll(make([]string, 2), "ok", "ok")
}

// forgottenList begins at a peer that acknowledges a list, and is then lost with it.
func (s *submitter) forgottenList() {
	var isLost atomic.Bool
	s.connect(func(x exchange, txs []*block.Tx) bool {
		if isLost.Swap(true) {
			return false
		}
		x.answerWith(txs, acceptedVerdict, acceptedVerdict)
		return true
	})
	s.submitAll(make([]string, 2), "ok", "ok")
}

func (s *submitter) olderPeer() {
	var isMet atomic.Bool
	s.isOld = true
	s.connect(func(x exchange, txs []*block.Tx) bool {
		if req := x.peek(); req.PromptRefusals != nil || req.Ids != nil {
			s.Error("the request has a field that the peer does not know")
		}
		isMet.CompareAndSwap(false, hasValues(txs, "even", "odd"))
		return false
	})
	s.untilShared(&isMet, func() { s.submitEach(slices.Repeat([]string{"even", "odd"}, 10)...) })
}

func (s *submitter) answerWithOldStatus(x exchange) {
	orderer := api.Dial(s.world.plain.APIAddr())
	defer orderer.Close()
	status := testkit.Must(orderer.Status(patient(s.T)))
	status.PromptRefusals = false

	x.Header().Set("Content-Type", x.request.Header.Get("Content-Type"))
	x.Write(x.encode(status))
}

// fewRetries has a peer that is full until one transaction comes for the fourth time.
func (s *submitter) fewRetries() {
	const calls = 6
	var requests atomic.Int32
	allArrived := make(chan struct{})

	var mu sync.Mutex
	attempts := map[block.ID]int{}
	retried, hasRoom := 0, false
	s.connect(func(x exchange, txs []*block.Tx) bool {
		if requests.Add(1) == calls {
			close(allArrived)
		}
		select {
		case <-allArrived:
		case <-s.Context().Done():
		}

		mu.Lock()
		defer mu.Unlock()
		id := txs[0].ID() // it is too large to share its request
		attempts[id]++
		hasRoom = hasRoom || attempts[id] == 4
		if hasRoom {
			return false
		}

		if attempts[id] == 2 {
			retried++
		}
		x.answerWith(txs, fullVerdict, fullVerdict)
		return true
	})
	s.submitEach(slices.Repeat([]string{strings.Repeat("x", 128<<10)}, calls)...)

	mu.Lock()
	defer mu.Unlock()
	if retried > 2 {
		s.Errorf("%d calls have retried before any commit, want only the 2 of the smallest window", retried)
	}
}

// behindRefusedCall begins a call while a refused one waits for room. A pending one fills the smallest window until both have ended.
func (s *submitter) behindRefusedCall() {
	s.patience = 0.4
	large := strings.Repeat("x", 256<<10)
	var isPending atomic.Bool
	ended := make(chan struct{})
	s.connect(func(x exchange, txs []*block.Tx) bool {
		if !hasValues(txs, large) {
			x.answerWith(txs, fullVerdict, fullVerdict)
			return true
		}
		isPending.Store(true)
		<-ended
		return false
	})

	held, payloads := s.payloads(large)[0], s.payloads("first", "second")
	var pending, refused sync.WaitGroup
	defer pending.Wait()
	defer close(ended)
	pending.Go(func() { s.check(held, s.call(request{Call: "submit", Payload: held}), "ok", "NoResult") })
	testkit.Wait(s.T, "the large call is pending", isPending.Load)

	for _, payload := range payloads {
		// On a slow machine the second call may be overdue, and so remain unsent.
		refused.Go(func() { s.check(payload, s.call(request{Call: "submit", Payload: payload}), "Refused", "Error") })
		time.Sleep(seconds(s.patience / 2))
	}
	refused.Wait()
}

// renewedPatience refuses one call for longer than the patience, first while others succeed, and then while none does.
func (s *submitter) renewedPatience() {
	var refusals atomic.Int32
	s.patience = 100 * hang.Seconds()
	payloads := s.payloads("unlucky", "lucky", "lucky")
	s.connect(func(x exchange, txs []*block.Tx) bool {
		if !hasValues(txs, "unlucky") {
			return false
		}

		s.call(request{Call: "skip", Seconds: 1.1 * s.patience})
		count := int(refusals.Add(1))
		if count < len(payloads) {
			s.check(payloads[count], s.call(request{Call: "submit", Payload: payloads[count]}), "ok")
		}
		x.answerWith(txs, fullVerdict, fullVerdict)
		return true
	})

	s.check(payloads[0], s.call(request{Call: "submit", Payload: payloads[0]}), "Refused")
	if refusals.Load() != 3 {
		s.Errorf("the call has given up at refusal %d, want 3: the first without a success before it", refusals.Load())
	}
}

// interruptedList interrupts a list during the request for the second of its three groups.
func (s *submitter) interruptedList() {
	s.connect(func(x exchange, txs []*block.Tx) bool {
		if !hasValues(txs, "4") {
			return false
		}
		s.call(request{Call: "cancel"})
		x.answerWith(txs, acceptedVerdict, acceptedVerdict)
		return true
	})
	half := strings.Repeat("x", 256<<10)
	s.submitAll([]string{"1", half, half, "4", half}, "ok", "ok", "Unknown", "Unknown", "Error")
}

// lateResults answers a list's first request before the execution.
func (s *submitter) lateResults() {
	var requests atomic.Int32
	s.connect(func(x exchange, txs []*block.Tx) bool {
		if requests.Add(1) > 1 {
			return false
		}
		testkit.Must(s.world.plain.Submit(s.Context(), txs))
		late := &apipb.TxVerdict{Status: "committed", Height: 1, Execution: "pending"}
		x.answerWith(txs, late, late)
		return true
	})

	s.submitAll(make([]string, 3), "ok", "ok", "ok")
	if requests.Load() < 2 {
		s.Error("the client has looked each result up by itself")
	}
}

// sharedCheck begins many calls at a peer whose network the client has not checked yet.
func (s *submitter) sharedCheck() {
	var checks atomic.Int32
	s.onStatus = func() {
		if checks.Add(1) > 1 {
			s.Error("two checks of one peer overlap")
		}
		defer checks.Add(-1)
		s.world.plain.commit(s.T, s.world.key, "meanwhile=") // which gives the other calls the time to arrive
	}
	s.connect(func(exchange, []*block.Tx) bool { return false })
	s.commitEachTwice()
}

func (s *submitter) forkedChild() {
	s.connect(func(exchange, []*block.Tx) bool { return false })
	payload := s.payloads("child")[0]
	s.check(payload, s.call(request{Call: "fork", Payload: payload, Seconds: hang.Seconds()}), "ok")
	s.submitEach("parent")
}

// sharedUplink lets two uploads of a second each time out together. A request without a body follows, and two such uploads.
func (s *submitter) sharedUplink() {
	if got := s.call(request{Call: "upload-times"}); got.Value != "0 2 1" {
		s.Errorf("%s: the requests get %q seconds, want the time for both only in the first upload", got.Outcome, got.Value)
	}
}
