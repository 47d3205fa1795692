package abci

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"grapevine/app"
)

// startWithHangingQueries starts a peer whose application has no common lock. Its next count queries hang until release.
func startWithHangingQueries(t *testing.T, count int64) (_ *peer, _ *fake, release func()) {
	hang, release := context.WithCancel(t.Context())
	var queries atomic.Int64
	f := &fake{intercept: func(kind protowire.Number, _ net.Conn) bool {
		if kind == query.request && queries.Add(1) <= count {
			<-hang.Done()
		}
		return false
	}}
	p := newPeer(t, f.dial)
	p.start()
	p.want(f, "", "")
	return p, f, release
}

func (p *peer) ask() error {
	_, _, err := p.runner.Query(p.t.Context(), p.t.Context(), app.Query{Data: []byte("key")}, 0)
	return err
}

func TestHangingQueryKeepsNoQueryOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, f, _ := startWithHangingQueries(t, 1)
		wantError(t, p.ask(), "no answer to Query")
		if err := p.ask(); err != nil {
			t.Errorf("the next query fails: %v", err)
		}
		p.append("a")
		p.want(f, "a", "")
	})
}

// New connections do not help, as when the queries have a lock of their own.
func TestHangingQueriesAreReported(t *testing.T) {
	for _, cure := range []string{"answer", "restart"} {
		synctest.Test(t, func(t *testing.T) {
			p, f, release := startWithHangingQueries(t, 4)
			for range 4 {
				wantError(t, p.ask(), "no answer to Query")
			}
			p.append("a")
			time.Sleep(time.Minute)
			const problem = "has not answered 4 queries"
			if s := p.runner.Status(); s.Height != 1 || !strings.Contains(fmt.Sprint(s.Problem), problem) {
				t.Errorf("the status is %+v", s)
			}
			if wantError(t, p.ask(), problem); cure == "answer" {
				release()
			} else {
				f.restart()
			}
			p.want(f, "a", "")
			if err := p.ask(); err != nil {
				t.Errorf("after the %s: %v", cure, err)
			}
		})
	}
}
