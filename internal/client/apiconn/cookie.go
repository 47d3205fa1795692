package apiconn

import (
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"strings"

	"grapevine/internal/files/homefile"
	"grapevine/internal/text/textfile"
)

// CookieHeader has the escaped path of the node's cookie file, in an answer that the cookie would change. The file has two lines: the
// operator's token, and the address on which the API listens.
const CookieHeader = "Grapevine-Cookie-File"

// maxCookieBytes is more than the size of any cookie file.
const maxCookieBytes = 256

// cookie is the operator's token, with the address of the only server that may get it.
type cookie struct{ token, addr string }

// IsLocal reports whether both ends of a TCP connection are on this machine.
func IsLocal(conn net.Conn) bool {
	local, _ := conn.LocalAddr().(*net.TCPAddr)
	remote, _ := conn.RemoteAddr().(*net.TCPAddr)
	return local != nil && remote != nil && (remote.IP.IsLoopback() || remote.IP.Equal(local.IP))
}

// readCookie returns the cookie for the server at a local address, or nil. The server that has named the file is not trusted: it gets a
// token only if the file was written for its own address.
func readCookie(escapedPath, addr string) *cookie {
	path, err := url.PathUnescape(escapedPath)
	if err != nil || filepath.Base(path) != homefile.Cookie {
		return nil
	}
	if info, err := os.Lstat(path); err != nil || !info.Mode().IsRegular() || info.Size() > maxCookieBytes {
		return nil
	}
	content, err := os.ReadFile(path)
	token, rest, _ := strings.Cut(string(content), "\n")
	if err != nil || !listensOn(strings.TrimSuffix(rest, "\n"), addr) {
		return nil
	}
	return &cookie{token, addr}
}

// listensOn reports whether a listener gets the connections to a local address.
func listensOn(listener, addr string) bool {
	l, err := netip.ParseAddrPort(listener)
	a, addrErr := netip.ParseAddrPort(addr)
	if err != nil || addrErr != nil || l.Port() != a.Port() {
		return false
	}
	return l == a || l.Addr() == netip.IPv6Unspecified() || l.Addr() == netip.IPv4Unspecified() && a.Addr().Is4()
}

// AddressOf returns the address at which this machine reaches the API of a home's peer, as its cookie file states it. It
// returns "" if there is no such file. A killed peer leaves the file behind, so the caller must check who answers.
func AddressOf(home string) string {
	content, _ := textfile.Read(filepath.Join(home, homefile.Cookie), maxCookieBytes)
	_, line, _ := strings.Cut(string(content), "\n")
	listener, err := netip.ParseAddrPort(strings.TrimSpace(line))
	if err != nil {
		return ""
	}
	if listener.Addr().IsUnspecified() {
		return fmt.Sprintf("127.0.0.1:%d", listener.Port())
	}
	return listener.String()
}
