package p2p

import (
	"context"
	"errors"
	"io"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"grapevine/chain"
	"grapevine/internal/p2p/request"
	"grapevine/internal/test/testkit"
)

// startEcho starts a host that answers each request with its bytes.
func startEcho(t *testing.T, i int, change func(*Config)) (*node, *requests) {
	n := listen(t, i, change)
	r := newRequests(n.Host)
	n.start()
	t.Cleanup(func() { n.stop(t) })
	go func() {
		for {
			select {
			case s := <-r.Incoming():
				io.Copy(s, s)
				s.Close()
			case <-n.Host.done:
				return
			}
		}
	}()
	return n, r
}

func askEcho(t *testing.T, r *requests, member int) error {
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
	defer cancel()
	s, err := r.Open(ctx, testKey(member).Public())
	if err != nil {
		return err
	}
	defer s.Reset()

	_, writeErr := s.Write([]byte{1})
	_, readErr := io.ReadFull(s, make([]byte, 1))
	return errors.Join(writeErr, readErr)
}

func TestRequestsDialMembersOfSparseNetworks(t *testing.T) {
	testkit.Slow(t)
	inBubble(t, func(t *testing.T, p *packets) {
		const size = 14
		sparse := func(c *Config) { c.Neighbours = 4 }
		first, _ := startEcho(t, 0, p.at(0, sparse))
		var all []*requests
		for i := 1; i < size; i++ {
			_, r := startEcho(t, i, p.at(i, sparse, bootstrap(first)))
			all = append(all, r)
		}
		time.Sleep(2 * time.Minute)

		asker := slices.MinFunc(all, func(a, b *requests) int { return len(a.Neighbours()) - len(b.Neighbours()) })
		if len(asker.Neighbours()) == size-1 {
			t.Fatal("the network is a full mesh")
		}
		for i := range size {
			isSelf := testKey(i).Public() == asker.host.cfg.Key.Public()
			if err := askEcho(t, asker, i); (err != nil) != isSelf {
				t.Errorf("asking member %d: %v", i, err)
			}
		}
	})
}

func TestRequestsToOldDeadAndUnknownPeersFailAtOnce(t *testing.T) {
	inBubble(t, func(t *testing.T, p *packets) {
		a, r := startEcho(t, 1, p.at(1))
		old := startNode(t, 2, p.at(2, bootstrap(a)))
		var cut *atomic.Bool
		startEcho(t, 3, func(c *Config) { cut = p.host(3, c); bootstrap(a)(c) })
		time.Sleep(10 * time.Second)
		testkit.NoError(t, askEcho(t, r, 3))
		cut.Store(true)
		time.Sleep(2 * time.Minute)

		began := time.Now()
		for member, want := range map[int]error{2: request.ErrUnsupported, 3: errNoLiveMember, 4: errNoLiveMember} {
			if err := askEcho(t, r, member); !errors.Is(err, want) {
				t.Errorf("member %d: %v, want %v", member, err, want)
			}
			testkit.AtMost(t, "time until the requests have failed", time.Since(began), time.Second)
		}
		if a.scores.Has(old.ID()) || old.scores.Has(a.ID()) || count(old.history(), "down") > 1 {
			t.Error("the request to the old peer has caused a penalty or a disconnection")
		}
	})
}

func TestRequestsNeedAdmission(t *testing.T) {
	inBubble(t, func(t *testing.T, p *packets) {
		b, fromB := startEcho(t, 2, p.at(2, func(c *Config) { c.Network = amendable(t, 1, 2) }))
		var state atomic.Pointer[chain.State]
		state.Store(amendable(t, 1).State())
		a, fromA := startEcho(t, 1, p.at(1, bootstrap(b), func(c *Config) {
			c.Network = amendable(t, 1)
			c.Network.State = state.Load
		}))

		for _, members := range [][]int{{1}, {1, 2}, {1}} {
			state.Store(amendable(t, members...).State())
			a.RulesChanged()
			time.Sleep(time.Second)
			if len(a.Neighbours()) != 1 {
				t.Fatalf("members %v: the hosts are not connected", members)
			}

			isAdmitted := len(members) == 2
			in, out := askEcho(t, fromB, 1), askEcho(t, fromA, 2)
			if (in == nil) != isAdmitted || (out == nil) != isAdmitted || len(fromA.Neighbours()) != len(members)-1 {
				t.Errorf("members %v: the requests end with %v and %v", members, in, out)
			}
		}
	})
}
