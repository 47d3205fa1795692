package abci

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/app"
	"grapevine/internal/app/execution"
)

// A query of 200 ms waits for another client's, which takes 4.9 s. Client libraries repeat an aborted query at no peer.
func TestCheapQueryIsNotBlamedForItsWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newLockedServer(t, map[method]func(message) message{query: func(request message) message {
			cost, _ := time.ParseDuration(string(nested(request, queryData).bytes))
			time.Sleep(cost)
			return nil
		}})
		p := newPeer(t, s.dial)
		p.start()
		time.Sleep(time.Second / 2)
		go p.runner.Query(t.Context(), t.Context(), app.Query{Data: []byte("4.9s")}, 0)
		time.Sleep(10 * time.Millisecond)
		if _, _, err := p.runner.Query(t.Context(), t.Context(), app.Query{Data: []byte("200ms")}, 0); errors.As(err, new(execution.RequestError)) {
			t.Errorf("the cheap query is aborted: %v", err)
		}
		time.Sleep(time.Minute)
	})
}
