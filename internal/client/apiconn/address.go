package apiconn

import (
	"errors"
	"net"
	"net/url"
	"regexp"
	"slices"
	"strings"
)

// address is a parsed argument of New. Only user has the password, so that no error can contain it.
type address struct {
	url   string        // with a scheme, and without a final slash
	shown string        // as it was given, but for the password
	user  *url.Userinfo // nil: there are no credentials

	hasScheme bool // the scheme was given
}

func parseAddress(addr string) address {
	scheme, rest := "", addr
	if before, after, ok := strings.Cut(addr, "://"); ok && (isHTTP(before) || !strings.Contains(after, "@")) { // else a password may begin with //
		scheme, rest = before+"://", after
	}
	a := address{shown: addr, hasScheme: scheme != ""}
	at := strings.LastIndex(rest, "@") // if the address is no valid URL, its password may have any characters
	if u, err := url.Parse("http://" + rest); err == nil && !hasSlashInPassword(rest) {
		authority, _, _ := strings.Cut(rest, "/")
		at, a.user = strings.LastIndex(authority, "@"), u.User
	}
	if at >= 0 {
		name, password, hasPassword := strings.Cut(rest[:at], ":")
		if a.user == nil {
			a.user = url.UserPassword(name, password)
		}
		if rest = rest[at+1:]; hasPassword {
			a.shown = scheme + name + ":xxxxx@" + rest
		}
	}
	if host, _, err := net.SplitHostPort(rest); err == nil && host == "" { // as in the setting api; a node refuses requests without a host
		rest = "127.0.0.1" + rest
	}
	if scheme == "" {
		scheme = "http://"
	}
	a.url = strings.TrimSuffix(scheme+rest, "/")
	return a
}

// mayBeList matches a comma or a space before the credentials of an address, and after other credentials or a host.
var mayBeList = regexp.MustCompile(`@.*[, ].*@|^(\w+://)?[^:]*(:\d+)?[, ].*:.*@`)

// CheckNotList returns an error if an address with credentials may also be a list of addresses. New would send all that precedes
// the last @ to the last host. The error does not quote the address, since it is not known which parts are passwords.
func CheckNotList(addr string) error {
	if mayBeList.MatchString(addr) {
		return errors.New("an address with credentials may also be a list of addresses: in a list, begin each address with http:// or https://; " +
			"in a password, write a comma as %2C and a space as %20")
	}
	return nil
}

// HasOwnPassword reports whether an address has credentials that some address of a list does not share.
func HasOwnPassword(addr string, list []string) bool {
	user := parseAddress(addr).user
	return user != nil && slices.ContainsFunc(list, func(other string) bool { return parseAddress(other).user.String() != user.String() })
}

func isHTTP(scheme string) bool {
	return strings.EqualFold(scheme, "http") || strings.EqualFold(scheme, "https")
}

// hasSlashInPassword reports whether the last @ of an address without its scheme ends a password, although it follows a slash. Since
// "a:1/b@c" may also be a host, a port and a path, it decides by which of a and c looks like a host.
func hasSlashInPassword(rest string) bool {
	authority, path, _ := strings.Cut(rest, "/")
	at := strings.LastIndex(path, "@")
	name, _, hasColon := strings.Cut(authority, ":")
	if at < 0 || !hasColon || strings.HasPrefix(name, "[") || net.ParseIP(name) != nil {
		return false
	}
	isHost := func(s string) bool { return strings.ContainsAny(s, ".:") || s == "localhost" }
	after, _, _ := strings.Cut(path[at+1:], "/")
	return isHost(after) || after != "" && !isHost(name) && !strings.Contains(authority, "@")
}
