package browser

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"grapevine/internal/test/testkit"
	"grapevine/web"
)

// madeUp is a node's API as the page needs it, which can be had in states that take long to bring about.
type madeUp struct {
	mu      sync.Mutex
	genesis string   // guarded by mu
	height  int      // guarded by mu
	pending int      // transactions; guarded by mu
	refused string   // why there is no stream of arrivals; guarded by mu
	asked   []string // guarded by mu
	several bool     // there are two orderers, and the peer "silent" leads; guarded by mu
	faulty  bool     // the peer "silent" has equivocated, and no further orderer may fail; guarded by mu
	away    bool     // the peer "silent" is away; guarded by mu
}

// become changes the node.
func (n *madeUp) become(change func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	change()
}

func (n *madeUp) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.asked = append(n.asked, r.URL.String())
	made := func(height int) string {
		return time.Now().Add(time.Duration(height-n.height) * time.Second).Format(time.RFC3339Nano)
	}
	header := func(height int) map[string]any {
		return map[string]any{"height": height, "id": fmt.Sprintf("%s%060d", n.genesis, height), "time": made(height), "txs": 1, "bytes": 100}
	}
	put := func(v any) { json.NewEncoder(w).Encode(v) }
	switch path := strings.TrimPrefix(r.URL.Path, "/v1/"); {
	case path == "status":
		orderers, leader := []any{map[string]any{"peer_id": "silent", "reachable": !n.away}}, "silent"
		if n.several {
			orderers = append(orderers, map[string]any{"peer_id": "this", "reachable": true})
		}
		if n.away {
			leader = ""
		}
		var bft, warning any
		if n.faulty {
			warning, bft = "no further orderer may fail", map[string]any{
				"round": 2, "last_change": map[string]any{"height": 7, "from": "this", "to": "silent", "reason": "no proposal"}, "equivocations": []any{map[string]any{"orderer": "silent", "height": 7, "proof": "01ab"}},
			}
		}
		app := map[string]any{"height": n.height, "hash": "ab", "compared_at": 1, "agreeing": 0, "differing": []string{"silent"}}
		put(map[string]any{"app": app, "bft": bft, "warning": warning, "orderers": orderers, "leader": leader, "peer_id": "this", "software": "made up", "chain_id": "made-up", "genesis_id": n.genesis, "height": n.height, "base": 1, "orderer": "silent", "ready": true, "pool_txs": n.pending, "pool_bytes": 0, "started": made(0)})
	case path == "members":
		put(map[string]any{"members": []any{
			map[string]any{"peer_id": "this", "state": "alive", "self": true, "height": n.height}, map[string]any{"peer_id": "silent", "state": "alive", "neighbour": true, "height": n.height},
		}})
	case path == "network":
		put(map[string]any{})
	case path == "rules":
		put(map[string]any{"rules": map[string]any{"write_access": "open"}})
	case path == "blocks":
		from, _ := strconv.Atoi(r.URL.Query().Get("from"))
		for height := from; height <= n.height; height++ {
			put(map[string]any{"header": header(height)})
		}
	case path == "arrivals" && n.refused == "":
		if h := header(n.height); n.height > 0 {
			put(map[string]any{"arrivals": []any{map[string]any{
				"peer_id": "this", "reporter": "", "height": n.height, "id": h["id"], "via": "push", "from": "silent", "latency": 5e6, "block": h,
			}}})
		}
		w.(http.Flusher).Flush()
		n.mu.Unlock()
		<-r.Context().Done()
		n.mu.Lock()
	case path == "arrivals":
		w.WriteHeader(http.StatusServiceUnavailable)
		put(map[string]any{"code": "unavailable", "message": n.refused})
	case path == "txs/zz":
		w.WriteHeader(http.StatusBadRequest)
		put(map[string]any{"code": "invalid_argument", "message": "no ID"})
	case path == "txs/aaaaaaaa":
		put(map[string]any{"id": "aaaaaaaa", "status": "committed", "height": 1})
	case path == "txs/cccccccc" && r.URL.Query().Has("wait"):
		put(map[string]any{"id": "cccccccc", "status": "committed", "height": 1, "execution": "executed", "result": map[string]any{"code": 3, "log": "<b>taken</b>"}})
	case path == "txs/cccccccc":
		put(map[string]any{"id": "cccccccc", "status": "committed", "height": 1, "execution": "pending"})
	case path == "query":
		var query struct{ Data []byte }
		json.NewDecoder(r.Body).Decode(&query)
		put(map[string]any{"height": n.height, "code": 0, "data": append(query.Data, "=open"...)})
	case path == "txs/bbbbbbbb":
		w.WriteHeader(http.StatusNotFound)
		put(map[string]any{"id": "bbbbbbbb", "status": "undetermined", "reason": "not known below height 5"})
	default:
		w.WriteHeader(http.StatusNotFound)
		put(map[string]any{"code": "not_found", "message": "there is no " + path})
	}
}

// has says whether an expression is true. It is not while the page is loaded anew.
func (p *page) has(ctx context.Context, expression string) bool {
	var got struct{ Result struct{ Value any } }
	err := p.browser.call(ctx, p.session, "Runtime.evaluate", map[string]any{"expression": expression}, &got)
	return err == nil && got.Result.Value == true
}

// TestOddNodes looks at the page of nodes that are seldom so.
func TestOddNodes(t *testing.T) {
	if os.Getenv("GRAPEVINE_BROWSER") == "" {
		t.Skip("scripts/test.sh browser runs it")
	}
	n, mux := &madeUp{genesis: "aaaa", height: 9}, http.NewServeMux()
	web.Handle(mux)
	mux.Handle("/v1/", n)
	server := httptest.NewServer(mux)
	defer server.Close()
	p := openPage(t)
	defer server.CloseClientConnections()
	p.visit(t, server.URL)
	newest := func(height int) string {
		return fmt.Sprintf(`document.querySelector("#blocks-rows a")?.textContent === "%d"`, height)
	}
	p.await(t, newest(9))

	t.Run("a peer that has not reported when", func(t *testing.T) {
		p.await(t, `document.querySelectorAll("#block-line .name").length === 2`)
		var marked []string
		p.run(t, `[...document.querySelectorAll("#block-line .name")].map(name => {
			const { left, top } = name.getBoundingClientRect();
			name.dispatchEvent(new PointerEvent("pointermove", { bubbles: true, clientX: left + 1, clientY: top + 5 }));
			return document.querySelector("#block-line .marked").getAttribute("d");
		})`, &marked)
		if text := strings.Join(marked, " "); text == " " || strings.Contains(text, "undefined") {
			t.Errorf("the ways to the peers are marked by %q", marked)
		}
	})
	t.Run("a block that is not there", func(t *testing.T) {
		p.run(t, `location.hash = "#block/77"`, nil)
		p.await(t, `document.getElementById("block-title").textContent === "Block 77" && document.getElementById("block-note").textContent.includes("not")`)
		n.become(func() {
			for _, url := range n.asked {
				if strings.Contains(url, "from=77") {
					t.Errorf("%s is asked, which waits until there is one", url)
				}
			}
		})
	})
	t.Run("no ID of a transaction", func(t *testing.T) {
		p.run(t, `location.hash = "#tx/zz"`, nil)
		p.await(t, `document.getElementById("outcome").textContent.includes("zz")`)
		p.run(t, `location.hash = ""`, nil)
	})
	t.Run("transactions of pruned blocks", func(t *testing.T) {
		p.run(t, `location.hash = "#tx/aaaaaaaa"`, nil)
		p.await(t, `document.getElementById("steps").textContent.includes("In block 1") && document.getElementById("tx-facts").textContent.includes("no longer holds")`)
		p.run(t, `location.hash = "#tx/bbbbbbbb"`, nil)
		p.await(t, `document.getElementById("outcome").textContent.includes("not known below height 5")`)
		p.run(t, `location.hash = ""`, nil)
	})
	t.Run("an application", func(t *testing.T) {
		p.await(t, `document.getElementById("application-note").textContent.includes("Another state is reported by")`)
		p.run(t, `location.hash = "#tx/cccccccc"`, nil)
		p.await(t, `document.getElementById("steps").textContent.includes("Executed") && document.getElementById("tx-facts").textContent.includes("Code3Log<b>taken</b>")`)
		p.run(t, `document.getElementById("query-data").value = "door"; document.getElementById("query").requestSubmit()`, nil)
		p.await(t, `document.getElementById("answer").textContent.includes("door=open")`)
		p.run(t, `location.hash = ""`, nil)
	})
	t.Run("no stream", func(t *testing.T) {
		n.become(func() { n.refused = "64 streams are open already" })
		server.CloseClientConnections()
		p.await(t, `document.querySelector("#state .grave")?.textContent.includes("64 streams")`)
		n.become(func() { n.refused = "" })
		p.await(t, `document.querySelector("#state .fine")`)
	})
	t.Run("several orderers", func(t *testing.T) {
		figure := func(name, number, note string) string {
			return fmt.Sprintf(`[...document.querySelectorAll("#figures > div")].some(f => f.querySelector("dt").textContent === %q && f.querySelector("span").textContent === %q && f.querySelector(".note").textContent === %q)`, name, number, note)
		}
		roles := func(want string) string {
			return fmt.Sprintf(`[...document.querySelectorAll("#peers-rows small")].map(e => e.textContent).sort().join("; ") === %q`, want)
		}
		p.await(t, figure("Orderer", "silent", "makes the blocks"))
		p.await(t, roles("orderer; this peer"))
		n.become(func() { n.several = true })
		p.await(t, figure("Leader", "silent", "of 2 orderers"))
		p.await(t, roles("leader; this peer, orderer"))
		n.become(func() { n.faulty = true })
		p.await(t, `document.querySelector("#round:not([hidden])")?.textContent.endsWith("round 2 of the next block. At block 7, silent replaced this as the leader: no proposal.")`)
		p.await(t, `document.querySelector("#state .grave a[download]")?.href === "data:text/plain,01ab%0A" && document.querySelector("#state").textContent.includes("No further orderer may fail.")`)
		n.become(func() { n.away, n.faulty = true, false })
		p.await(t, figure("Leader", "–", "1 of 2 unreachable"))
		p.await(t, roles("orderer; this peer, orderer"))
		n.become(func() { n.several, n.away = false, false })
	})
	t.Run("another network", func(t *testing.T) {
		n.become(func() { n.genesis, n.height = "bbbb", 2 })
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		defer cancel()
		testkit.Wait(t, "the page shows the new network", func() bool { return p.has(ctx, newest(2)) })
	})
	t.Run("no block yet", func(t *testing.T) {
		n.become(func() { n.genesis, n.height = "cccc", 0 })
		testkit.Wait(t, "the page says that there is no block", func() bool {
			return p.has(t.Context(), `!document.getElementById("blocks-none").hidden`)
		})
		p.run(t, `performance.now = () => 3_600_000`, nil) // it has been open for long
		n.become(func() { n.pending = 77 })
		p.await(t, `document.getElementById("figures").textContent.includes("77")`)
		var note string
		if p.run(t, `document.getElementById("blocks-note").textContent`, &note); note != "" {
			t.Errorf("beside no blocks it says %q", note)
		}
		n.become(func() { n.height = 1 })
		server.CloseClientConnections()
		p.await(t, newest(1))
		p.run(t, `performance.now = () => 7_200_000`, nil)
		p.await(t, `document.getElementById("blocks-note").textContent.includes("1 peer does not report")`)
	})
}
