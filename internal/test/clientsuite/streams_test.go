package clientsuite

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect"

	"grapevine/internal/test/testkit"
)

// startFilter returns the address of a proxy that refuses a request if a function, which may change it, returns an error.
func startFilter(t *testing.T, target string, filter func(*http.Request) error) string {
	proxy := testkit.BufferRequests(httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: target}))
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == "PRI" { // the preface of HTTP/2
			panic(http.ErrAbortHandler)
		}
		if err := filter(r); err != nil {
			connect.NewErrorWriter().Write(w, r, err)
			return
		}
		proxy.ServeHTTP(w, r)
	}))
	t.Cleanup(s.Close)
	return s.Listener.Addr().String()
}

// likeOlderPeer refuses the streams that release 0.5.0 refuses, in its words.
func likeOlderPeer(r *http.Request) error {
	if strings.Contains(r.URL.Path, "/Follow") {
		return connect.NewError(connect.CodeUnimplemented, errors.New("no method "+r.URL.Path))
	}
	for name := range r.URL.Query() {
		if !slices.Contains([]string{"from", "index", "parent", "sender", "prefix"}, name) {
			return connect.NewError(connect.CodeInvalidArgument, fmt.Errorf("unknown query parameter %q", name))
		}
	}
	return nil
}

// dropResults is like a gateway with an outdated list of allowed parameters and methods.
func dropResults(r *http.Request) error {
	r.URL.RawQuery = strings.NewReplacer("&results=true", "", "&successful=true", "").Replace(r.URL.RawQuery)
	if r.Method == http.MethodPost {
		return likeOlderPeer(r)
	}
	return nil
}

type streamCase struct {
	name       string
	peers      []string // none: the orderer
	checkpoint string
	filter     string
	only       string // the language; "": all

	want     string // the payloads, or a part of the error
	outcome  string // "": ok
	last     string // the last checkpoint; "": any
	warnings int
}

// streamCases commits three payloads at the heights 2 to 4, and returns the cases that read them.
func streamCases(t *testing.T, w *world) []streamCase {
	var after []string // a time after each block, in the milliseconds of JavaScript
	for _, payload := range []string{"a=1", "b=fail", "c=3"} {
		w.plain.commit(t, w.key, payload)
		next := time.Now().Truncate(time.Millisecond).Add(time.Millisecond)
		after = append(after, next.Format("2006-01-02T15:04:05.000-07:00"))
		time.Sleep(time.Until(next))
	}

	at := func(place string, lastRead uint64) string {
		return fmt.Sprintf("%s@%.16s:%s", place, w.plain.network(), testkit.Must(w.plain.Block(lastRead)).ID())
	}
	addr := w.plain.APIAddr()
	older := []string{startFilter(t, addr, likeOlderPeer)}
	dropping := []string{startFilter(t, addr, dropResults)}
	pruned := []string{w.startPruned(t, 4).APIAddr()}
	const successful, successes = `"successful":true,"to":4`, "a=1(0 set) c=3(0 set)"

	return []streamCase{
		{name: "results", filter: `"results":true,"to":3`, want: "a=1(0 set) b=fail(2 failed)", last: at("4", 3)},
		{name: "successful", filter: successful, want: successes},
		{name: "a failure advances the checkpoint", filter: `"successful":true,"to":3`, want: "a=1(0 set)", last: at("4", 3)},
		{name: "times", filter: fmt.Sprintf(`"since":%q,"until":%q`, after[0], after[1]), want: "b=fail"},
		{name: "after a block", checkpoint: at("4", 3), filter: `"to":4`, want: "c=3"},
		{name: "with a line end", checkpoint: at("4", 3) + "\r\n", filter: `"to":4`, want: "c=3"},
		{name: "only a line end", checkpoint: "\n", outcome: "Error", want: "whole checkpoint"},
		{name: "within a block", checkpoint: at("3.1", 3), filter: `"to":4`, want: "c=3"},
		{name: "after a pruned block", peers: pruned, checkpoint: at("4", 3), filter: `"to":4`, want: "c=3"},
		{name: "at the end of a pruned block", peers: pruned, checkpoint: at("3.1", 3), filter: `"to":4`, want: "c=3"},
		{name: "before a pruned block", peers: pruned, checkpoint: at("2.1", 2), outcome: "Pruned"},
		{name: "a time after a pruned block", peers: pruned, filter: fmt.Sprintf(`"since":%q,"to":4`, after[1]), want: "c=3"},
		{name: "a time before a pruned block", peers: pruned, filter: fmt.Sprintf(`"since":%q`, after[0]), outcome: "Pruned"},
		{name: "at the end", checkpoint: at("5", 4), filter: `"to":4`},
		{name: "beyond the tip", checkpoint: "6", filter: `"to":5`, warnings: 1},
		{name: "a misspelt option", only: "js", checkpoint: "4", filter: `"to":4,"sender":"x"`, want: "c=3", warnings: 1},
		{name: "another branch", checkpoint: at("5", 3), outcome: "OtherChain"},
		{name: "another branch within a block", checkpoint: at("4.1", 3), outcome: "OtherChain"},
		{name: "another network", peers: []string{w.foreign.APIAddr()}, checkpoint: at("5", 4), outcome: "OtherChain"},
		{name: "a cut checkpoint", checkpoint: at("5", 4)[:50], outcome: "Error", want: "whole checkpoint"},
		{name: "an older peer and successful", peers: older, filter: `"successful":true`, outcome: "Error", want: "upgrade"},
		{name: "an older peer and an end", peers: older, filter: `"to":4`, outcome: "Error", want: "upgrade"},
		{name: "an older peer and an index", peers: older, checkpoint: at("4.1", 3), outcome: "Error", want: "upgrade"},
		{name: "an older peer and another branch", peers: older, checkpoint: at("4", 2), outcome: "OtherChain"},
		{name: "an older peer and a new one", peers: append(older, addr), filter: successful, want: successes},
		{name: "a proxy drops successful", peers: dropping, filter: successful, outcome: "Error"},
		{name: "a proxy drops results", peers: dropping, filter: `"results":true,"to":4`, outcome: "Error"},
	}
}

func TestLargeStreamsHaveResultsRangesAndCheckpoints(t *testing.T) {
	w := newWorld(t)
	cases := streamCases(t, w)
	options := testkit.Must(json.Marshal(map[string]string{"key": w.path("client.key")}))

	for language, call := range startDrivers(t) {
		for _, c := range cases {
			if c.only != "" && c.only != language {
				continue
			}
			if c.peers == nil {
				c.peers = []string{w.plain.APIAddr()}
			}
			ctx := patient(t)
			call(ctx, request{Client: c.name, Call: "new", Peers: c.peers, Options: options, Slack: hang.Seconds()})
			got := call(ctx, request{Client: c.name, Call: "read", Checkpoint: c.checkpoint, Options: []byte("{" + c.filter + "}")})
			call(ctx, request{Client: c.name, Call: "close"})

			fits := strings.Contains(got.Error, c.want)
			if c.outcome == "" {
				fits = strings.Join(got.Payloads, " ") == c.want && got.Value == cmp.Or(c.last, got.Value)
			}
			if !fits || got.Outcome != cmp.Or(c.outcome, "ok") || got.Warnings != c.warnings {
				t.Errorf("%s: got %+v, want %+v", language, got, c)
			}
		}
	}
}
