package api

import (
	"crypto/rand"
	"crypto/subtle"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"path/filepath"

	"grapevine/api/apipb/apipbconnect"
	"grapevine/durable"
	"grapevine/internal/access"
	"grapevine/internal/apiconn"
	"grapevine/internal/homefile"
)

// A loopback address proves nothing, since proxies and all local users connect from there. The operator proves access to the node's
// directory, with the token in a file that the server writes at each start. The file has two lines: the token, and the API's address.

const cookieFile = homefile.Cookie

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
	isPrune := pattern == apipbconnect.NodePruneLedgerProcedure
	var what, remedy string
	switch {
	case s.cfg.Public: // it refuses all of these, even with the token
		return nil
	case isPrune && !s.cfg.OpenPrune:
		what, remedy = "delete blocks", "set api_open_prune"
	case s.cfg.Restricted && !isPrune && scopeOf(pattern) == access.Operate:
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
	w.Header().Set(apiconn.CookieHeader, url.PathEscape(s.cookie.path))
	return fmt.Errorf("only the operator may %s: run the command on the node's machine, as its user or as root, with --api %s; other programs send the first line of %s in the node's home as a bearer token; to allow it to every client, %s",
		what, s.Addr(), cookieFile, remedy)
}
