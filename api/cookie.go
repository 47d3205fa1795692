package api

import (
	"crypto/rand"
	"crypto/subtle"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"net/url"
	"path/filepath"
	"strings"

	"connectrpc.com/connect"

	"grapevine/api/apipb/apipbconnect"
	"grapevine/durable"
	"grapevine/internal/client/apiconn"
	"grapevine/internal/files/diskwatch"
	"grapevine/internal/files/homefile"
)

// A loopback address proves nothing, since proxies and all local users connect from there. The operator proves access to the node's
// directory, with the token in a file that the server writes at each start. The file has two lines: the token, and the API's address.

const cookieFile = homefile.Cookie

// cookie is the server's token for the operator. The zero value means that there is none.
type cookie struct{ token, path string }

// writeCookie writes a new cookie file into a directory, for an API at an address.
func writeCookie(dir, addr string) (cookie, error) {
	path, err := diskwatch.Abs(filepath.Join(dir, cookieFile))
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
	if err := diskwatch.Remove(c.path); c.path != "" && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// matches reports whether a bearer token is the cookie.
func (c cookie) matches(token string) bool {
	return c.token != "" && subtle.ConstantTimeCompare([]byte(token), []byte(c.token)) == 1
}

// offerCookie names the cookie file to a client on this machine, which repeats its request if it can read the file.
func (s *Server) offerCookie(w http.ResponseWriter, r *http.Request) {
	if s.cookie.token != "" && isLocal(r.Context()) {
		w.Header().Set(apiconn.CookieHeader, url.PathEscape(s.cookie.path))
	}
}

// checkOperator returns an error if a node that does not authenticate refuses a request with the scope operate.
func (s *Server) checkOperator(c caller, pattern string) error {
	isPrune := pattern == apipbconnect.NodePruneLedgerProcedure
	denied := func(format string, args ...any) error {
		return connect.NewError(connect.CodePermissionDenied, fmt.Errorf(format, args...))
	}
	what, remedy := "read profiles, send events, set tags and make the leader step down", "unset api_restricted"
	switch {
	case s.cfg.Public && isPrune:
		return denied("this API is public, so it deletes no blocks: change the setting keep, and reload the settings with SIGHUP")
	case s.cfg.Public && strings.HasPrefix(pattern, "GET /debug/pprof/"): // profiles need CPU time, and reveal internals of the process
		return connect.NewError(connect.CodeNotFound, errors.New("a public API without authentication has no profiles: run peer token create"))
	case s.cfg.Public && pattern == apipbconnect.NodeSetTagsProcedure:
		return denied("this API is public, so it changes no tags: change the setting tags, and reload the settings with SIGHUP")
	case s.cfg.Public && pattern == apipbconnect.NodeStepDownProcedure:
		return denied("a public API without authentication changes no leader: run peer token create")
	case s.cfg.Public:
		return denied("events are signed by this node, so its public API does not send any")
	case c.operator, isPrune && s.cfg.OpenPrune, !isPrune && !s.cfg.Restricted:
		return nil
	case isPrune:
		what, remedy = "delete blocks", "set api_open_prune"
	}
	if s.cookie.token == "" {
		return denied("only the operator may %s, and this node has no file %s by which to recognize the operator: to allow it to every client, %s", what, cookieFile, remedy)
	}
	return denied("only the operator may %s: run the command on the node's machine, as its user or as root, with --api %s; other programs send the first line of %s in the node's home as a bearer token; to allow it to every client, %s",
		what, s.Addr(), cookieFile, remedy)
}
