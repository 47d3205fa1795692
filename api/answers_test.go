package api

import (
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"path"
	"regexp"
	"runtime/pprof"
	"runtime/trace"
	"slices"
	"strings"
	"testing"

	"connectrpc.com/connect"

	"grapevine/internal/api/access"
	"grapevine/internal/files/homefile"
)

// garbage encodes every request as bytes that are no message. So a call that reaches its method ends at once, with InvalidArgument.
type garbage struct{}

func (garbage) Name() string                { return "proto" }
func (garbage) Marshal(any) ([]byte, error) { return []byte{0xff}, nil }
func (garbage) Unmarshal([]byte, any) error { return nil }

// asker sends a request with a token, and returns the cell of the table: "yes", "401" or "403".
type asker func(token string) string

func (w *securedWorld) pageAsker(client *http.Client, pattern string) asker {
	route := strings.NewReplacer("{$}", "", webFiles, webFiles+"main.js").Replace(pattern)
	if route = regexp.MustCompile(`\{\w+\}`).ReplaceAllString(route, "1"); pattern == notFoundPattern {
		route = "GET /nothing"
	}
	return func(token string) string {
		w.client = client
		res := w.open(route, token)
		defer res.Body.Close()
		switch res.StatusCode {
		case http.StatusUnauthorized, http.StatusForbidden, http.StatusTooManyRequests, http.StatusServiceUnavailable:
			body, _ := io.ReadAll(res.Body)
			if hasChallenge := res.Header.Get("WWW-Authenticate") != ""; !strings.Contains(string(body), "peer token create") || hasChallenge != (res.StatusCode == 401) {
				w.t.Errorf("%s: the refusal lacks the remedy or its challenge: %s %v", route, body, res.Header)
			}
			return fmt.Sprint(res.StatusCode)
		}
		return "yes"
	}
}

func (w *securedWorld) methodAsker(client *http.Client, pattern string, protocol connect.ClientOption) asker {
	procedure := pattern
	if isBidi(pattern) {
		procedure += "ServerReflectionInfo"
	}
	c := connect.NewClient[struct{}, struct{}](client, w.url(procedure), protocol, connect.WithCodec(garbage{}))
	return func(token string) string {
		req := connect.NewRequest(&struct{}{})
		if token != "" {
			req.Header().Set("Authorization", "Bearer "+token)
		}
		var err error
		if isBidi(pattern) || strings.Contains(pattern, "/Watch") || strings.Contains(pattern, "/Follow") {
			var stream *connect.ServerStreamForClient[struct{}]
			if stream, err = c.CallServerStream(w.t.Context(), req); err == nil {
				defer stream.Close()
				stream.Receive()
				err = stream.Err()
			}
		} else {
			_, err = c.CallUnary(w.t.Context(), req)
		}
		cell, ok := map[connect.Code]string{connect.CodeInvalidArgument: "yes", connect.CodeUnauthenticated: "401", connect.CodePermissionDenied: "403"}[connect.CodeOf(err)]
		if !ok || !connect.IsWireError(err) || cell != "yes" && !strings.Contains(err.Error(), "peer token create") {
			return fmt.Sprint(err)
		}
		return cell
	}
}

// askers returns an asker for each protocol that a pattern has.
func (w *securedWorld) askers(h1, h2 *http.Client, pattern string) map[string]asker {
	if pattern == notFoundPattern || strings.Contains(pattern, " ") {
		return map[string]asker{"HTTP/1.1": w.pageAsker(h1, pattern), "HTTP/2": w.pageAsker(h2, pattern)}
	}
	connectProtocol := connect.WithClientOptions()
	all := map[string]asker{
		"Connect": w.methodAsker(h2, pattern, connectProtocol), "gRPC": w.methodAsker(h2, pattern, connect.WithGRPC()), "gRPC-Web": w.methodAsker(h2, pattern, connect.WithGRPCWeb()),
	}
	if !isBidi(pattern) { // which needs HTTP/2
		all["Connect over HTTP/1.1"], all["gRPC-Web over HTTP/1.1"] = w.methodAsker(h1, pattern, connectProtocol), w.methodAsker(h1, pattern, connect.WithGRPCWeb())
	}
	return all
}

// TestAnswersAreAsDocumented asks every route and method, by every protocol and with every kind of token, and compares the answers with the
// table in docs/access.md. With -v it prints all of them.
func TestAnswersAreAsDocumented(t *testing.T) {
	if pprof.StartCPUProfile(io.Discard) == nil { // so that requests for another profile and trace end at once
		defer pprof.StopCPUProfile()
	}
	if trace.Start(io.Discard) == nil {
		defer trace.Stop()
	}
	w := newSecuredWorld(t, nil)
	revoked, err := CreateToken(w.path(homefile.Tokens), "revoked", "operate")
	check(t, err)
	w.expect("GET /v1/status", revoked, http.StatusOK)
	check(t, RevokeToken(w.path(homefile.Tokens), "revoked"))
	tokens := []string{"", "gvt_" + strings.Repeat("A", 26), revoked, w.tokens["read"], w.tokens["submit"], w.tokens["operate"]}

	h1, h2 := w.tlsClient(false), w.tlsClient(true)
	answers, names := map[access.Scope]string{}, map[access.Scope][]string{}
	for _, pattern := range slices.Sorted(maps.Keys(scopes)) {
		scope := scopes[pattern]
		for protocol, ask := range w.askers(h1, h2, pattern) {
			w.server.guesses = access.Guesses{}
			row := ""
			for _, token := range tokens {
				row += " " + ask(token) + " |"
			}
			t.Logf("| %s | %s |%s", pattern, protocol, row)
			if other, ok := answers[scope]; ok && other != row {
				t.Errorf("%s by %s answers |%s, and others of the scope %s |%s", pattern, protocol, row, scope, other)
				continue
			}
			answers[scope] = row
		}
		if !strings.Contains(pattern, " ") {
			pattern = path.Base(pattern)
		}
		names[scope] = append(names[scope], "`"+strings.TrimSuffix(pattern, "{$}")+"`")
	}
	names[access.Read] = []string{"all others, including `/metrics` and reflection"}
	want := "| scope | endpoints and methods | no token | wrong | revoked | read | submit | operate |\n" + strings.Repeat("| --- ", 8) + "|\n"
	for scope := access.None; scope <= access.Operate; scope++ {
		want += fmt.Sprintf("| %s | %s |%s\n", scope, strings.Join(names[scope], ", "), answers[scope])
	}
	page, err := os.ReadFile("../docs/access.md")
	if check(t, err); !strings.Contains(string(page), want+"\n") {
		t.Errorf("docs/access.md, Scopes: the table should be\n%s", want)
	}
}
