package api

import (
	"bufio"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"connectrpc.com/connect"

	"grapevine/api/apipb"
	"grapevine/internal/api/access"
	"grapevine/internal/files/homefile"
	"grapevine/internal/test/testkit"
)

const getStatus = "GET /v1/status"

func TestAPIStaysClosedWithoutItsTokens(t *testing.T) {
	for name, c := range map[string]struct {
		harm   func(path string) error
		status int // for a token that was valid
	}{
		"all revoked": {func(path string) error {
			return errors.Join(RevokeToken(path, "read"), RevokeToken(path, "submit"), RevokeToken(path, "operate"))
		}, 401},
		"missing":     {os.Remove, 503},
		"empty":       {func(path string) error { return os.Truncate(path, 0) }, 503},
		"cut":         {func(path string) error { return os.Truncate(path, 150) }, 503},
		"a directory": {func(path string) error { return errors.Join(os.Remove(path), os.Mkdir(path, 0o700)) }, 503},
	} {
		t.Run(name, func(t *testing.T) {
			w := newSecuredWorld(t, nil)
			path := w.path(homefile.Tokens)
			copyFile(t, path, path+".copy")
			w.expect(getStatus, w.tokens["read"], 200)
			check(t, c.harm(path))
			for range 2 {
				w.expect(getStatus, "", 401)
				w.expect(getStatus, w.tokens["read"], c.status)
				w.expect("GET /readyz", "", map[int]int{401: 200, 503: 503}[c.status])
				w.expect(getStatus, w.server.cookie.token, 200)
				w.restart()
			}
			if warned := strings.Contains(w.log.String(), "cannot read the API's tokens"); warned != (c.status == 503) {
				t.Errorf("the log is\n%s", w.log)
			}
			check(t, errors.Join(os.RemoveAll(path), os.Rename(path+".copy", path)))
			w.expect(getStatus, w.tokens["read"], 200)
			w.expect("GET /readyz", "", 200)
		})
	}
}

func TestFirstTokenClosesARunningAPI(t *testing.T) {
	w := newSecuredWorld(t, func(c *Config) { check(t, os.Remove(c.Dir+"/"+homefile.Tokens)) })
	if !strings.Contains(w.log.String(), "the API is public and has no authentication") {
		t.Errorf("no warning in\n%s", w.log)
	}
	w.expect(getStatus, "meant-for-a-proxy", 200)
	stream := w.open("GET /v1/events", "")
	defer stream.Body.Close()
	token, err := CreateToken(w.path(homefile.Tokens), "", "read")
	check(t, err)
	w.expect(getStatus, "", 401)
	w.expect(getStatus, token, 200)
	if rest, _ := io.ReadAll(stream.Body); !strings.Contains(string(rest), `"unauthenticated"`) {
		t.Errorf("the anonymous stream ends with %q", rest)
	}
}

// No request follows the revocation, so the server has to notice it by itself.
func TestRevocationEndsOnlyItsStreams(t *testing.T) {
	w := newSecuredWorld(t, nil)
	w.grow(w.tx("a"))
	var pages []*http.Response
	for _, path := range []string{"/v1/blocks?from=2", "/v1/txs?from=2", "/v1/events", "/v1/arrivals"} {
		pages = append(pages, w.open("GET "+path, w.tokens["read"]))
		defer pages[len(pages)-1].Body.Close()
	}
	other := w.open("GET /v1/blocks?from=2", w.tokens["submit"])
	defer other.Body.Close()
	for b, err := range w.dialWith(Credentials{Token: w.tokens["read"]}).Watch(t.Context(), &apipb.WatchBlocksRequest{From: 1}) {
		if b != nil {
			check(t, RevokeToken(w.path(homefile.Tokens), "read"))
		} else if connect.CodeOf(err) != connect.CodeUnauthenticated {
			t.Errorf("the stream ends with %v", err)
		}
	}
	for _, page := range pages {
		if rest, _ := io.ReadAll(page.Body); page.StatusCode != 200 || !strings.Contains(string(rest), `"unauthenticated"`) {
			t.Errorf("%s: status %d, and ends with %q", page.Request.URL, page.StatusCode, rest)
		}
	}
	w.grow(w.tx("b"))
	if line, err := bufio.NewReader(other.Body).ReadString('\n'); !strings.Contains(line, `"height":2`) {
		t.Errorf("another token's stream has %q, %v", line, err)
	}
}

func TestGuessingLocksNobodyOut(t *testing.T) {
	var throttled atomic.Int32
	w := newSecuredWorld(t, func(c *Config) {
		c.Access.Anonymous = "read"
		c.OnRefusal = func(code string) {
			if code == "resource_exhausted" {
				throttled.Add(1)
			}
		}
	})
	for i := 0; throttled.Load() < 3; i++ {
		res := w.open(getStatus, fmt.Sprint("guess", i))
		res.Body.Close()
		isThrottled := res.StatusCode == 429 && res.Close && res.Header.Get("Retry-After") != ""
		if res.StatusCode != 401 && (!isThrottled || i < access.GuessBurst) || i > 1000 {
			t.Fatalf("guess %d: %s, %v", i, res.Status, res.Header)
		}
	}
	w.expect(getStatus, "", 200)
	w.expect("POST /v1/txs", "", 401, "scope submit")
	w.expect("GET /debug/pprof/", w.tokens["operate"], 200)
	if !strings.Contains(w.log.String(), `msg="api operation" route="GET /debug/pprof/" client="token operate"`) {
		t.Errorf("the operation is not in the log:\n%s", w.log)
	}
}

// All memory is taken, and the body never comes.
func TestRefusalNeedsNoBodyAndNoBudget(t *testing.T) {
	w := newSecuredWorld(t, nil)
	if !w.server.bodies.total.TryAcquire(maxRequestMemory) || !w.server.small.total.TryAcquire(maxSmallAnswers) {
		t.Fatal("the memory is in use")
	}
	conn, err := tls.Dial("tcp", w.server.Addr(), &tls.Config{RootCAs: w.roots})
	check(t, err)
	defer conn.Close()
	fmt.Fprintf(conn, "POST /v1/txs HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer %s\r\nContent-Length: 1000000\r\nExpect: 100-continue\r\n\r\n", w.tokens["read"])
	if line, err := bufio.NewReader(conn).ReadString('\n'); !strings.HasPrefix(line, "HTTP/1.1 403") {
		t.Errorf("the answer begins with %q, %v", line, err)
	}
}

func TestProbesRevealNothing(t *testing.T) {
	var ready atomic.Bool
	w := newSecuredWorld(t, func(c *Config) {
		c.Note = func() string { return "the orderer is down" }
		c.Ready = func() error { return map[bool]error{false: errors.New("7 blocks behind")}[ready.Load()] }
	})
	operator := Dial(w.server.Addr())
	defer operator.Close()
	if reason, err := operator.NotReady(t.Context()); reason != "7 blocks behind" {
		t.Errorf("the operator gets %q, %v", reason, err)
	}
	for _, c := range []struct {
		status        int
		short, detail string
	}{{503, "not ready\n", "7 blocks behind"}, {200, "ok\n", "the orderer is down"}} {
		ready.Store(c.status == 200)
		w.expect("GET /readyz", w.tokens["read"], c.status, c.detail)
		for route, token := range map[string]string{"GET /readyz": "", "GET " + w.url("/readyz"): "wrong", "GET " + w.world.url("/readyz"): w.tokens["read"]} {
			if body := w.expect(route, token, c.status); body != c.short {
				t.Errorf("%s: %q", route, body)
			}
		}
	}
}

func TestOnlyTheOperatorNeedsNoTLS(t *testing.T) {
	w := newSecuredWorld(t, func(c *Config) { c.Access.Anonymous = "submit" })
	w.grow(w.tx("a"))
	for _, token := range []string{"", w.tokens["operate"]} {
		w.expect("GET "+w.world.url("/v1/status"), token, 403, "https://")
		w.expect("GET "+w.world.url("/"), token, 403, "https://")
		w.expect("GET "+w.world.url("/healthz"), token, 200)
	}
	// The certificate's names count without TLS too.
	for path, want := range map[string]string{"/healthz": "ok", "/v1/status": "https://"} {
		r := w.request(http.MethodGet, path, "")
		r.Host = "node.example"
		if _, body := w.do(r); !strings.Contains(body, want) {
			t.Errorf("%s by the certificate's name: %s, want %q", path, body, want)
		}
	}
	for _, c := range []*Client{Dial(w.server.Addr()), w.dialWith(Credentials{})} {
		defer c.Close()
		for b, err := range c.Watch(t.Context(), &apipb.WatchBlocksRequest{From: 1}) {
			if b == nil {
				t.Errorf("%s: %v", c.conn.URL, err)
			}
			break
		}
		for range 2 { // the second time, the client has an old cookie
			_, err := c.PruneLedger(t.Context(), "5")
			check(t, err)
			c.Close()
			w.cfg.Listen = w.server.Addr()
			w.restart()
		}
	}
	if _, err := w.dialWith(Credentials{Token: w.tokens["read"]}).PruneLedger(t.Context(), "5"); connect.CodeOf(err) != connect.CodePermissionDenied {
		t.Errorf("a client with a token has used the cookie: %v", err)
	}
	for host, status := range map[string]int{"node.example": 200, "other.example": 403} {
		res := w.open(getStatus, "", "Host", host)
		if res.Body.Close(); res.StatusCode != status {
			t.Errorf("host %s: %s", host, res.Status)
		}
	}
}

func TestClientCertificates(t *testing.T) {
	w := newSecuredWorld(t, func(c *Config) {
		c.Access.ClientCAFile, c.Access.ClientScopes = homefile.ClientCA, []string{"admin=operate", "*=read"}
		var all []byte
		for _, name := range []string{"admin", "other"} {
			newCertificate(t, c.Dir+"/"+name)
			pem, err := os.ReadFile(c.Dir + "/" + name + ".crt")
			check(t, err)
			all = append(all, pem...)
		}
		check(t, os.WriteFile(c.Dir+"/"+homefile.ClientCA, all, 0o600))
	})
	impostor := t.TempDir() + "/admin"
	newCertificate(t, impostor)
	dial := func(prefix string) *Client {
		return w.dialWith(Credentials{CertFile: prefix + ".crt", KeyFile: prefix + ".key"})
	}
	admin, other := dial(w.path("admin")), dial(w.path("other"))
	check(t, admin.SendEvent(t.Context(), "a", nil))
	for c, want := range map[*Client]connect.Code{other: connect.CodePermissionDenied, dial(impostor): connect.CodeUnauthenticated} {
		if err := c.SendEvent(t.Context(), "a", nil); connect.CodeOf(err) != want {
			t.Errorf("%v, want %v", err, want)
		}
	}
	copyFile(t, w.path("other.crt"), w.path(homefile.ClientCA))
	testkit.Wait(t, "a removed certificate is refused for good on its old connection", func() bool {
		_, err := admin.Status(t.Context())
		if err == nil {
			t.Fatal("a removed certificate is accepted")
		}
		return connect.CodeOf(err) == connect.CodeUnauthenticated
	})
	_, err := other.Status(t.Context())
	check(t, err)
	w.expect(getStatus, w.tokens["read"], 200)
	w.expect(getStatus, "", 401)
}

// The certificate and then the key are overwritten in place, while clients send requests on old and new connections.
func TestCertificateIsReplacedUnderLoad(t *testing.T) {
	w := newSecuredWorld(t, nil)
	next := newCertificate(t, w.path("next"), "127.0.0.1")
	w.roots.AddCert(next)
	var requests, withNext atomic.Int32
	var stop atomic.Bool
	var clients sync.WaitGroup
	defer clients.Wait()
	defer stop.Store(true)
	for i := range 4 {
		client := w.tlsClient(i%2 == 0)
		client.Transport.(*http.Transport).DisableKeepAlives = i < 2
		clients.Go(func() {
			for !stop.Load() {
				r, _ := http.NewRequest("GET", w.url("/v1/status"), nil)
				r.Header.Set("Authorization", "Bearer "+w.tokens["read"])
				res, err := client.Do(r)
				if err == nil {
					_, err = io.Copy(io.Discard, res.Body)
					res.Body.Close()
				}
				if err != nil || res.StatusCode != 200 {
					t.Errorf("request %d: %v, %v", requests.Load(), res, err)
					return
				}
				if requests.Add(1); res.TLS.PeerCertificates[0].Equal(next) {
					withNext.Add(1)
				}
			}
		})
	}
	testkit.Wait(t, "requests", func() bool { return requests.Load() > 20 })
	copyFile(t, w.path("next.crt"), w.path(homefile.TLSCert))
	testkit.Wait(t, "the server has seen the mismatch", func() bool { return strings.Contains(w.log.String(), "private key does not match") })
	before := requests.Load()
	testkit.Wait(t, "requests during the mismatch", func() bool { return requests.Load() > before+50 })
	copyFile(t, w.path("next.key"), w.path(homefile.TLSKey))
	testkit.Wait(t, "the new certificate", func() bool { return withNext.Load() > 20 })
}

func TestListenRefusesAnInvalidCertificate(t *testing.T) {
	w := newSecuredWorld(t, nil)
	newCertificate(t, w.path("other"), "127.0.0.1")
	for key, want := range map[string]string{"other.key": "does not match", "absent.key": "no such file", "": "set both"} {
		cfg := w.cfg
		cfg.Access.KeyFile, cfg.Logger = key, slog.New(slog.DiscardHandler)
		if _, err := Listen(cfg); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("with the key %q: %v, want %q", key, err, want)
		}
	}
}

func TestAllowedOrigins(t *testing.T) {
	const allowed = "https://app.example"
	w := newSecuredWorld(t, func(c *Config) { c.Access.Origins = []string{allowed} })
	const method = "/grapevine.v1.Node/GetStatus"
	for _, c := range []struct {
		route, token, origin string
		status               int
	}{
		{"OPTIONS " + method, "", allowed, 204},
		{"OPTIONS /v1/txs", "", allowed, 204},
		{getStatus, w.tokens["read"], allowed, 200},
		{getStatus, "", allowed, 401},
		{"OPTIONS " + method, "", "https://app.example.org", 403},
		{getStatus, w.tokens["read"], "http://app.example", 403},
		{getStatus, w.tokens["read"], "null", 403},
	} {
		res := w.open(c.route, c.token, "Origin", c.origin, "Sec-Fetch-Site", "cross-site", "Access-Control-Request-Method", "POST")
		res.Body.Close()
		wantOrigin := map[bool]string{true: allowed}[c.origin == allowed]
		if h := res.Header; res.StatusCode != c.status || h.Get("Access-Control-Allow-Origin") != wantOrigin || (h.Get("Access-Control-Allow-Credentials") != "") != (c.origin == allowed) {
			t.Errorf("%s from %s: %s, %v", c.route, c.origin, res.Status, h)
		}
	}
}
