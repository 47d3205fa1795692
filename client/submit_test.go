package client_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/client"
	"grapevine/client/proofs"
	"grapevine/internal/test/testkit"
	"grapevine/internal/text/refusal"
	"grapevine/mempool"
)

func TestLinksNeitherStoreNorNetwork(t *testing.T) {
	for pkg, forbidden := range map[string]string{".": "badger|libp2p|quic-go|prometheus", "./proofs": "badger|go-libp2p/p2p|libp2p/core/(host|network)|quic-go|prometheus"} {
		out, err := exec.CommandContext(t.Context(), "go", "list", "-deps", pkg).Output()
		if err != nil || !strings.Contains(string(out), "connectrpc.com/connect\n") {
			t.Fatalf("go list: %v\n%s", err, out)
		}
		if found := regexp.MustCompile(".*("+forbidden+").*").FindAllString(string(out), -1); found != nil {
			t.Errorf("package %s links %s", pkg, found)
		}
	}
}

// The same payload twice makes two transactions, also after the first one's expiry height.
func TestEachSubmissionIsATransaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(t, "test", "a")
		c := n.client("a")
		for i := range uint64(2 * lifetime) {
			if r, err := c.Submit(t.Context(), []byte("door=open")); err != nil || r.Height != i+1 || r.Executed {
				t.Fatalf("submission %d: %+v, %v", i, r, err)
			}
		}
	})
}

func refuseWith(err error) func(*peer) {
	return func(p *peer) { p.onSubmit = func(*block.Tx) error { return err } }
}

func TestSubmitIsCommittedOnceDespiteFaults(t *testing.T) {
	for name, c := range map[string]struct {
		fault  func(*peer)
		within time.Duration
	}{
		"down":                    {(*peer).kill, 0},
		"hung":                    {(*peer).hang, 7 * time.Second},
		"cut off":                 {(*peer).cut, 5 * time.Second},
		"dies after the commit":   {func(p *peer) { p.diesOnSubmit = true }, 0},
		"dies before it spreads":  {func(p *peer) { p.diesOnSubmit, p.cutOff = true, true }, 0},
		"busy":                    {refuseWith(mempool.ErrBusy), time.Second},
		"halted":                  {refuseWith(refusal.With(refusal.Halted, errors.New("halted"))), time.Second},
		"not admitted to network": {refuseWith(refusal.With(refusal.NotAdmitted, errors.New("excluded"))), time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newNetwork(t, "test", "a", "b")
				cl := n.client("a", "b")
				testkit.Must(cl.Sign(t.Context(), nil)) // it chooses a
				n.set("a", c.fault)
				start := time.Now()
				r, err := cl.Submit(t.Context(), []byte("pay"))
				if took := time.Since(start); err != nil || r.Height != 1 || n.count("pay") != 1 || took > c.within {
					t.Errorf("got %+v, %v after %v, and the chain has it %d times", r, err, took, n.count("pay"))
				}
				n.wantOneTransaction()
				start = time.Now()
				if _, err := cl.Submit(t.Context(), []byte("next")); err != nil || time.Since(start) > 0 {
					t.Errorf("the next one: %v after %v, want it at the working peer at once", err, time.Since(start))
				}
			})
		})
	}
}

// outcome returns the class of an error, as the package comment lists them.
func outcome(err error) string {
	refused, isRefused := errors.AsType[*client.RefusedError](err)
	switch {
	case err == nil:
		return "committed"
	case errors.Is(err, client.ErrUnknown):
		return "unknown"
	case errors.Is(err, client.ErrExpired):
		return "expired"
	case isRefused:
		return "refused " + refused.Code
	}
	return "no effect"
}

// Only a transaction that no peer may have is reported as refused, or without effect.
func TestOutcomes(t *testing.T) {
	diesWithIt := func(p *peer) { p.diesOnSubmit, p.cutOff = true, true }
	rejects := refuseWith(errors.New("too odd"))
	for name, c := range map[string]struct {
		a, b func(*peer)
		want string
	}{
		"all down":                  {(*peer).kill, (*peer).kill, "no effect"},
		"rejected":                  {rejects, func(*peer) {}, "refused rejected"},
		"all busy":                  {refuseWith(mempool.ErrBusy), refuseWith(mempool.ErrFull), "refused (busy|pool_full)"},
		"no answer, then down":      {diesWithIt, (*peer).kill, "unknown"},
		"no answer, then rejected":  {diesWithIt, rejects, "unknown"},
		"no answer, then busy":      {diesWithIt, refuseWith(mempool.ErrBusy), "unknown"},
		"pending until the context": {(*peer).cut, (*peer).cut, "unknown"},
		"index is too short":        {refuseWith(refusal.UnknownBelow(2)), refuseWith(refusal.UnknownBelow(2)), "unknown"},
		"index is long enough":      {refuseWith(refusal.UnknownBelow(2)), refuseWith(block.ErrExpired), "expired"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newNetwork(t, "test", "a", "b")
				cl := n.client("a", "b")
				testkit.Must(cl.Sign(t.Context(), nil))
				n.set("a", c.a)
				n.set("b", c.b)
				synctest.Wait() // the client notices closed connections
				ctx, cancel := context.WithTimeout(t.Context(), 3*patience)
				defer cancel()
				r, err := cl.Submit(ctx, []byte("pay"))
				if got := outcome(err); !regexp.MustCompile("^"+c.want+"$").MatchString(got) || r.Tx == nil || r.Height != 0 {
					t.Errorf("the outcome is %s: %+v, %v; want %s", got, r, err, c.want)
				}
			})
		})
	}
}

// Another peer may still have the transaction, and commit it when its sender is added again.
func TestWriterIsRemovedAfterAcceptance(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(t, "test", "a")
		n.set("a", (*peer).cut)
		time.AfterFunc(100*time.Millisecond, func() {
			n.peers["a"].rules.Store(&chain.Rules{WritersOnly: true})
			n.peers["a"].pool.DropNonWriters()
		})
		if _, err := n.client("a").Submit(t.Context(), []byte("pay")); outcome(err) != "unknown" || !strings.Contains(err.Error(), "not a writer") {
			t.Errorf("the outcome is %s: %v", outcome(err), err)
		}
	})
}

func TestEmptyEntryInTokensMeansNoToken(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if got := r.Header.Get("Authorization"); got != "" {
			t.Errorf("the peer has got %q", got)
		}
		http.NotFound(w, r)
	}))
	defer server.Close()
	c := testkit.Must(client.New(client.Config{Peers: []string{server.URL}, Token: "for-the-others", Tokens: map[string]string{server.URL: ""}}))
	defer c.Close()
	if _, err := c.Height(t.Context()); err == nil || !strings.Contains(err.Error(), "404") {
		t.Errorf("got %v", err)
	}
}

func TestListInOneAddressIsRefused(t *testing.T) {
	for addr, isList := range map[string]bool{
		"al:secret@a,bob:two@b": true, "https://al:secret@a:1 https://bob:two@b:2": true, "a:1,bob:secret@b": true, "https://a,bob:secret@b": true,
		"bob:pass,wo:rd@a": false, "http://bob:1,2@a": false, "bob:t@w%2Co@b": false, "https://bob:a,b@c@d/x,y": false,
	} {
		if _, err := client.New(client.Config{Peers: []string{addr}}); (err != nil) != isList || strings.Contains(fmt.Sprint(err), "secret") {
			t.Errorf("%s: got %v", addr, err)
		}
	}
}

// After a recovery has given up blocks, a transaction may be committed below a height that the client has seen before, and even below
// the height at which it was signed.
func TestGivenUpHeightProvesNoExpiry(t *testing.T) {
	for name, seeHeight := range map[string]func(context.Context, *client.Client){
		"before the call": func(ctx context.Context, cl *client.Client) { testkit.Must(cl.Height(ctx)) },
		"at the signing":  func(ctx context.Context, cl *client.Client) { testkit.Must(cl.Sign(ctx, nil)) }, // Submit uses the same status
	} {
		synctest.Test(t, func(t *testing.T) {
			n, givenUp := newNetwork(t, "test", "a"), newNetwork(t, "test", "old")
			givenUp.grow("1")
			givenUp.grow("2")
			n.peers["old"] = givenUp.peers["old"]
			n.set("old", (*peer).cut)
			n.add("pruned")
			n.set("pruned", func(p *peer) { p.cutOff = true; refuseWith(refusal.UnknownBelow(2))(p) })
			cl := n.client("old", "a", "pruned")
			seeHeight(t.Context(), cl)
			n.set("old", (*peer).kill)
			n.set("a", func(p *peer) { p.diesOnSubmit = true })
			if _, err := cl.Submit(t.Context(), []byte("pay")); outcome(err) != "unknown" || n.count("pay") != 1 {
				t.Errorf("%s: the outcome is %s, and the chain has it %d times: %v", name, outcome(err), n.count("pay"), err)
			}
		})
	}
}

func TestUnknownOutcomeIsSettledLater(t *testing.T) {
	for blocks, want := range map[int]string{1: "committed", lifetime: "expired"} {
		synctest.Test(t, func(t *testing.T) {
			n := newNetwork(t, "test", "a", "b")
			n.set("a", func(p *peer) { p.diesOnSubmit, p.cutOff = true, true })
			start := time.Now()
			r, err := n.client("a").Submit(t.Context(), []byte("pay"))
			if took := time.Since(start); outcome(err) != "unknown" || took < patience || took > patience+2*time.Second {
				t.Fatalf("got %v after %v", err, took)
			}
			for i := range blocks {
				n.grow(fmt.Sprint(i))
			}
			for range 2 {
				_, err := n.client("b").Commit(t.Context(), testkit.Must(block.DecodeTx(r.Tx.Bytes())))
				if count := n.count("pay"); outcome(err) != want || (count == 1) != (err == nil) {
					t.Errorf("after %d blocks: %v, and the chain has it %d times; want %s", blocks, err, count, want)
				}
			}
		})
	}
}

func TestPendingTransactionExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(t, "test", "a")
		n.set("a", (*peer).cut)
		time.AfterFunc(10*time.Second, func() {
			for i := range lifetime {
				n.grow(fmt.Sprint(i))
			}
			n.set("a", func(p *peer) { p.cutOff = false })
		})
		c := n.client("a")
		if _, err := c.Submit(t.Context(), []byte("pay")); outcome(err) != "expired" || n.count("pay") != 0 {
			t.Errorf("got %v", err)
		}
		if _, err := c.Submit(t.Context(), []byte("pay")); err != nil {
			t.Errorf("signed again: %v", err)
		}
	})
}

func TestPeersMustBeOfOneNetwork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, other := newNetwork(t, "ours", "a"), newNetwork(t, "theirs", "x")
		n.peers["x"] = other.peers["x"]
		n.set("x", (*peer).cut)
		for _, peers := range [][]string{{"a.localhost", "x.localhost"}, {"x.localhost", "a.localhost"}} {
			c := testkit.Must(client.New(client.Config{Peers: peers, Key: n.orderer, Dial: n.dial}))
			defer c.Close()
			if _, err := c.Submit(t.Context(), nil); err == nil || !strings.Contains(err.Error(), "peers of one network") {
				t.Errorf("%s: got %v", peers, err)
			}
		}
		if _, err := n.client("x").Height(t.Context()); err == nil || !strings.Contains(err.Error(), "the expected network") {
			t.Errorf("with another genesis: got %v", err)
		}

		// A peer that was down at first is checked before its first use.
		n.set("x", (*peer).kill)
		c := n.client("a", "x")
		tx := testkit.Must(c.Sign(t.Context(), nil))
		n.set("x", (*peer).restart)
		n.set("a", (*peer).kill)
		time.AfterFunc(5*time.Second, func() { n.set("a", (*peer).restart) })
		if _, err := c.Commit(t.Context(), tx); err != nil || len(other.peers["x"].submitted) > 0 {
			t.Errorf("got %v, and the other network has got %d transactions", err, len(other.peers["x"].submitted))
		}
	})
}

func TestProofs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(t, "test", "a")
		r := testkit.Must(n.client("a").Submit(t.Context(), []byte("pay")))
		n.add("pruned")
		p, err := proofs.Fetch(t.Context(), n.client("pruned", "a"), n.genesis, r.Tx.ID())
		if err != nil {
			t.Fatal(err)
		}
		if got, err := proofs.Verify(n.genesis, p.Text()); err != nil || got.Tx.ID() != r.Tx.ID() {
			t.Errorf("got %v, %v", got, err)
		}
		if _, err := proofs.Verify(newNetwork(t, "other").genesis, p.Text()); err == nil {
			t.Error("the proof is valid in another network")
		}
		p.Tx = n.orderer.SignTx(n.genesis.ID(), block.TxFields{Expiry: 5})
		if _, err := proofs.Verify(n.genesis, p.Text()); err == nil {
			t.Error("the proof is valid for another transaction")
		}
	})
}
