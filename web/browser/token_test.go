package browser

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"grapevine/api"
	"grapevine/testnet/local"
)

// TestTokens uses a real peer with TLS and tokens, by its own page and from pages of other origins.
func TestTokens(t *testing.T) {
	if os.Getenv("GRAPEVINE_BROWSER") == "" {
		t.Skip("scripts/test.sh browser runs it")
	}
	empty := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "<!DOCTYPE html><title>app</title>") })
	allowed, other := httptest.NewServer(empty), httptest.NewServer(empty)
	t.Cleanup(allowed.Close)
	t.Cleanup(other.Close)
	n := startTestnet(t, local.Config{Peers: 1, Secure: true, Settings: map[string]string{"api_origins": allowed.URL}})
	token := func(scope string) string { return strings.TrimSpace(read(t, n.TokenPath(scope))) }
	p, url := openPage(t), "https://"+n.Peers[0].API+"/"
	p.call(t, "Security.setIgnoreCertificateErrors", map[string]any{"ignore": true}, nil) // as a user who accepts the warning
	asks := func(reason string) {
		t.Helper()
		p.await(t, fmt.Sprintf(`!document.getElementById("token").hidden && document.getElementById("token-reason").textContent.includes(%q)`, reason))
	}
	enter := func(form, field, text string) {
		t.Helper()
		p.run(t, fmt.Sprintf(`document.getElementById(%q).value = %q; document.getElementById(%q).requestSubmit()`, field, text, form), nil)
	}
	const ready = `document.getElementById("state").textContent.startsWith("Ready") && document.getElementById("token").hidden`

	p.visit(t, url)
	asks("the scope read")
	p.await(t, `[...document.querySelectorAll(".trouble, table, #figures")].filter(e => e.checkVisibility()).length === 1`)
	accessible(t, p)
	enter("token", "token-text", "wrong")
	asks("wrong, revoked")
	enter("token", "token-text", " "+token("read")+" ")
	p.await(t, ready)
	p.visit(t, "about:blank")
	p.visit(t, url)
	p.await(t, ready) // the tab has kept the token

	enter("submit", "payload", "hello")
	asks("the scope submit")
	enter("token", "token-text", token("submit"))
	enter("submit", "payload", "hello")
	p.await(t, `document.querySelector("#steps a[href='#block/1']")`)
	var lasting string
	if p.run(t, `JSON.stringify(localStorage) + document.cookie + location.href + document.documentElement.outerHTML`, &lasting); strings.Contains(lasting, token("submit")) {
		t.Error("the token is in the page, its address, a cookie or localStorage")
	}

	if err := api.RevokeToken(filepath.Join(n.Peers[0].Home, "api.tokens"), "submit"); err != nil {
		t.Fatal(err)
	}
	asks("wrong, revoked")
	p.await(t, `sessionStorage.length === 0`)
	enter("token", "token-text", token("read"))
	p.await(t, ready)
	p.reloadBy(t, `document.getElementById("forget").click()`)
	asks("the scope read")

	for origin, want := range map[string]string{allowed.URL: "200 401 200 200/null 200/16", other.URL: "blocked blocked blocked blocked blocked"} {
		p.visit(t, origin)
		var got string
		p.run(t, fmt.Sprintf(`(async (url, Authorization) => {
			const method = url + "grapevine.v1.Node/GetStatus", status = res => res.status;
			const grpcWeb = headers => fetch(method, { method: "POST", body: new Uint8Array(5), headers: { ...headers, "Content-Type": "application/grpc-web+proto", "X-Grpc-Web": "1", "Grpc-Timeout": "60S" } })
				.then(res => res.status + "/" + res.headers.get("grpc-status"));
			return (await Promise.all([
				fetch(url + "v1/status", { headers: { Authorization } }).then(status),
				fetch(url + "v1/status").then(status),
				fetch(method, { method: "POST", body: "{}", headers: { Authorization, "Content-Type": "application/json", "Connect-Protocol-Version": "1" } }).then(status),
				grpcWeb({ Authorization }), grpcWeb({}),
			].map(answer => answer.catch(() => "blocked")))).join(" ");
		})(%q, %q)`, url, "Bearer "+token("read")), &got)
		if got != want {
			t.Errorf("a page of %s gets %q, want %q", origin, got, want)
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for address := range p.asked {
		if strings.Contains(address, "gvt_") {
			t.Errorf("a token is in the address %s", address)
		}
	}
}
