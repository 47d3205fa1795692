package api

import (
	"net/url"
	"strings"
)

// address is a parsed argument of Dial. Only user has the password, so that no error can contain it.
type address struct {
	url   string        // with a scheme, and without a final slash
	shown string        // as it was given, but for the password
	user  *url.Userinfo // nil: there are no credentials
}

func parseAddress(addr string) address {
	scheme, rest := "", addr
	if before, after, ok := strings.Cut(addr, "://"); ok {
		scheme, rest = before+"://", after
	}
	a := address{shown: addr}
	at := strings.LastIndex(rest, "@") // if the address is no valid URL, its password may have any characters
	if u, err := url.Parse("http://" + rest); err == nil {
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
	if scheme == "" {
		scheme = "http://"
	}
	a.url = strings.TrimSuffix(scheme+rest, "/")
	return a
}
