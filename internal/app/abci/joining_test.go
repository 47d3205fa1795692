package abci_test

import (
	"crypto/sha256"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/internal/app/abci"
)

func TestNewPeerJoinsAPrunedIdleChain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newNetwork(t, pruned)
		r := w.add()
		w.start(r)
		w.wantState(r)

		w.commit(r)
		w.certifyNext()
		w.wantState(r)
	})
}

func TestRejectedOffersLeadToTheOtherSnapshotAndThenToReplay(t *testing.T) {
	const reject = 3
	synctest.Test(t, func(t *testing.T) {
		w := newNetwork(t, whole)
		for _, c := range []struct{ rejections, chunks int }{{1, 3}, {2, 0}} {
			r := w.add()
			r.sdk.SetFault(abci.OfferRequest, func(call int) []byte {
				if call > c.rejections {
					return nil
				}
				return abci.ResultFrame(abci.OfferRequest, reject)
			})
			w.start(r)
			w.wantState(r)

			if offers, chunks := r.sdk.Calls(abci.OfferRequest), r.sdk.Calls(abci.ApplyRequest); offers != 2 || chunks != c.chunks {
				t.Errorf("with %d rejections it gets %d offers and %d chunks, want 2 and %d", c.rejections, offers, chunks, c.chunks)
			}
		}
		w.certifyNext()
	})
}

// Before the second chunk the store is used, and reports height 0. Before the third it reports the snapshot's height and hash. All blocks
// are there, so a peer could replay them onto either.
func TestHalfRestoredApplicationIsNeverReady(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newNetwork(t, whole)
		r := w.add()
		w.start(r)
		w.wantState(r)

		for _, c := range []struct {
			call                int
			killsApp, killsPeer bool
		}{{2, true, false}, {3, true, false}, {1, false, true}, {2, false, true}, {2, true, true}, {3, true, true}} {
			t.Logf("%+v", c)
			r.sdk.SetFault(abci.ApplyRequest, func(call int) []byte {
				if call == c.call && c.killsPeer {
					r.client.Close()
				}
				if call == c.call && c.killsApp {
					r.sdk.Crash()
				}
				return nil
			})
			r.sdk.Reset()
			w.eventually(func() error {
				if calls := r.sdk.Calls(abci.ApplyRequest); calls < c.call {
					return fmt.Errorf("the application has got %d chunks: %v", calls, r.Ready())
				}
				return nil
			})
			if c.killsPeer {
				w.kill(r)
				w.start(r)
			}

			time.Sleep(10 * time.Second)
			w.awaitAdvice(r, "reset the application")
			r.sdk.Reset()
			w.wantState(r)
		}
		w.certifyNext()
	})
}

func TestFailedCopiesAreRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newNetwork(t, pruned)
		silent, crashing := w.replicas[0], w.replicas[1]
		silent.sdk.SetFault(abci.ListRequest, abci.Exception)
		crashing.sdk.SetFault(abci.LoadRequest, func(call int) []byte {
			if call == 2 {
				crashing.sdk.Crash()
			}
			return nil
		})

		w.snapshotNext()
		w.awaitCertified(w.replicas[1:]...)
		for range 100 {
			w.must(silent.Ready())
			time.Sleep(50 * time.Millisecond)
		}

		silent.sdk.SetFault(abci.ListRequest, nil)
		w.awaitCertified(silent)
		w.awaitPruned()
	})
}

// The API needs a real socket, and so real time.
func TestGatewayWorksAfterARestore(t *testing.T) {
	w := newNetwork(t, pruned)
	r := w.add()
	r.cfg.API, r.cfg.Gateway = "127.0.0.1:0", true
	w.start(r)
	w.wantState(r)

	defer http.DefaultClient.CloseIdleConnections()
	get := func(uri, want string) error {
		response, err := http.Get("http://" + r.APIAddr() + "/" + uri)
		w.must(err)
		defer response.Body.Close()
		if body, err := io.ReadAll(response.Body); err != nil || !strings.Contains(string(body), want) {
			return fmt.Errorf("%s gives %s, want %s: %v", uri, body, want, err)
		}
		return nil
	}
	txOf := func(payload string) string { return fmt.Sprintf("tx?hash=0x%x", sha256.Sum256([]byte(payload))) }

	id := r.Tip().ID
	w.must(get("status", fmt.Sprintf(`"latest_block_hash":"%X"`, id[:])))
	w.must(get("block", `"height":"8"`))
	w.must(get("abci_info", `"last_block_height":"8"`))
	w.must(get("abci_query", `"height":"8"`))
	w.must(get(txOf("7,"), "lacks blocks or results below height 9"))

	w.must(get("broadcast_tx_sync?tx=%22new%22", `"code":0`))
	w.eventually(func() error { return get(txOf("new"), `"height":"9"`) })
	w.must(get("block_results?height=9", `"code":0`))
}

// After a kill between two of its stores, the Cosmos SDK panics at each start.
func TestResetIsAdvisedIfAHalfRestoredApplicationDoesNotStart(t *testing.T) {
	const infoRequest = 3
	synctest.Test(t, func(t *testing.T) {
		w := newNetwork(t, pruned)
		r := w.add()
		r.sdk.SetFault(abci.ApplyRequest, abci.Exception)
		w.start(r)
		w.awaitAdvice(r, "incomplete")
		w.kill(r)

		r.sdk.SetFault(infoRequest, func(int) []byte {
			r.sdk.Crash()
			return nil
		})
		w.start(r)
		w.awaitAdvice(r, "reset the application")
	})
}
