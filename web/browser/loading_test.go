package browser

import (
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"grapevine/web"
)

// The page shows no verdict and no figure until it has the members and the last blocks, whichever comes last.
func TestNothingIsShownBeforeTheData(t *testing.T) {
	if os.Getenv("GRAPEVINE_BROWSER") == "" {
		t.Skip("scripts/test.sh browser runs it")
	}
	p := openPage(t)
	for _, late := range []string{"/v1/members", "/v1/blocks"} {
		n, mux, answer := &madeUp{genesis: "aaaa", height: 9}, http.NewServeMux(), make(chan struct{})
		web.Handle(mux)
		mux.Handle("/v1/", n)
		mux.HandleFunc(late, func(w http.ResponseWriter, r *http.Request) {
			select {
			case <-answer:
				n.ServeHTTP(w, r)
			case <-r.Context().Done():
			}
		})
		server := httptest.NewServer(mux)
		p.visit(t, server.URL)
		p.await(t, `performance.getEntriesByType("resource").some(e => e.name.endsWith("/v1/status"))`)
		var shown string // after the page's own timer, which draws it each second
		p.run(t, `new Promise(done => setTimeout(done, 1500)).then(() => ["state", "figures", "blocks-rows"].map(id => document.getElementById(id).textContent).join(""))`, &shown)
		if strings.TrimSpace(shown) != "Asking this peer…" {
			t.Errorf("without %s the page shows %q", late, shown)
		}
		close(answer)
		p.await(t, `document.getElementById("state").textContent === "Ready: 2 peers take part, and nothing is wrong."`)
		p.visit(t, "about:blank")
		server.CloseClientConnections()
		server.Close()
	}
}
