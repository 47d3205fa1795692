package api

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"

	"connectrpc.com/connect"

	"grapevine/api/apipb/apipbconnect"
	"grapevine/durable"
	"grapevine/internal/homefile"
)

// A loopback address proves nothing, since proxies and all local users connect from there. The operator proves access to the node's
// directory, with the token in a file that the server writes at each start. The file has two lines: the token, and the API's address.

const (
	cookieFile = homefile.Cookie
	// cookieHeader has the path of the cookie file, in an answer that refuses a request without the token.
	cookieHeader = "Grapevine-Cookie-File"
	// maxCookieBytes is more than the size of any cookie file.
	maxCookieBytes = 256
)

// cookie is the server's token for the operator. The zero value means that there is none.
type cookie struct{ token, path string }

// writeCookie writes a new cookie file into a directory, for an API at an address.
func writeCookie(dir, addr string) (cookie, error) {
	path, err := filepath.Abs(filepath.Join(dir, cookieFile))
	if err != nil {
		return cookie{}, err
	}
	c := cookie{rand.Text(), path}
	if err := durable.Replace(path, []byte(c.token+"\n"+addr+"\n"), 0o600); err != nil {
		return cookie{}, err
	}
	return c, nil
}

// remove deletes the cookie file.
func (c cookie) remove() error {
	if err := os.Remove(c.path); c.path != "" && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// checkOperator returns an error if a request to a pattern of the mux needs the operator's token, and does not have it.
func (s *Server) checkOperator(w http.ResponseWriter, r *http.Request, pattern string) error {
	isProfile, isEvent := strings.HasPrefix(pattern, "GET /debug/pprof/"), pattern == "POST /v1/events" || pattern == apipbconnect.NodeSendEventProcedure
	var what, remedy string
	switch {
	case s.cfg.Public: // it refuses all of these, even with the token
		return nil
	case pattern == apipbconnect.NodePruneLedgerProcedure && !s.cfg.OpenPrune:
		what, remedy = "delete blocks", "set api_open_prune"
	case s.cfg.Restricted && (isProfile || isEvent):
		what, remedy = "read profiles and send events", "unset api_restricted"
	default:
		return nil
	}
	if s.cookie.token == "" {
		return fmt.Errorf("only the operator may %s, and this node has no file %s by which to recognize the operator: to allow it to every client, %s", what, cookieFile, remedy)
	}
	if subtle.ConstantTimeCompare([]byte(r.Header.Get("Authorization")), []byte("Bearer "+s.cookie.token)) == 1 {
		return nil
	}
	w.Header().Set(cookieHeader, url.PathEscape(s.cookie.path))
	return fmt.Errorf("only the operator may %s: run the command on the node's machine, as its user or as root, with --api %s; other programs send the first line of %s in the node's home as a bearer token; to allow it to every client, %s",
		what, s.Addr(), cookieFile, remedy)
}

// withCookie repeats a call that the node has refused for lack of the operator's token, if this process can read the cookie file.
func withCookie(next connect.UnaryFunc) connect.UnaryFunc {
	return func(ctx context.Context, req connect.AnyRequest) (connect.AnyResponse, error) {
		var addr atomic.Value
		trace := &httptrace.ClientTrace{GotConn: func(c httptrace.GotConnInfo) { addr.Store(c.Conn.RemoteAddr().String()) }}
		res, err := next(httptrace.WithClientTrace(ctx, trace), req)
		refusal, ok := errors.AsType[*connect.Error](err)
		if !ok || refusal.Code() != connect.CodePermissionDenied {
			return res, err
		}
		connected, _ := addr.Load().(string)
		token := readCookie(refusal.Meta().Get(cookieHeader), connected)
		if token == "" {
			return res, err
		}
		req.Header().Set("Authorization", "Bearer "+token)
		return next(ctx, req)
	}
}

// readCookie returns the token in a cookie file, or "". The server that has named the file is not trusted: it gets a token only if the
// file was written for its own address.
func readCookie(escapedPath, addr string) string {
	path, err := url.PathUnescape(escapedPath)
	if err != nil || filepath.Base(path) != cookieFile {
		return ""
	}
	if info, err := os.Lstat(path); err != nil || !info.Mode().IsRegular() || info.Size() > maxCookieBytes {
		return ""
	}
	content, err := os.ReadFile(path)
	token, rest, _ := strings.Cut(string(content), "\n")
	if err != nil || rest != addr+"\n" {
		return ""
	}
	return token
}
