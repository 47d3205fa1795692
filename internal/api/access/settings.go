package access

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"path/filepath"
	"strings"

	"grapevine/internal/files/homefile"
)

// Settings has the fields of api.Access, which documents them.
type Settings struct {
	CertFile, KeyFile string
	ClientCAFile      string
	ClientScopes      []string
	TokenFile         string
	Anonymous         string
	Origins           []string
}

// Any stands for every name in ClientScopes, and for every origin in Origins.
const Any = "*"

// Check returns an error if the settings are invalid. It reads no file.
func (s Settings) Check() error {
	switch {
	case (s.CertFile == "") != (s.KeyFile == ""):
		return errors.New("only one of api_tls_cert and api_tls_key is set: set both; peer cert create makes the files")
	case s.ClientCAFile != "" && s.CertFile == "":
		return errors.New("api_client_ca needs TLS: set api_tls_cert and api_tls_key")
	case (s.ClientCAFile == "") != (len(s.ClientScopes) == 0):
		return errors.New(`only one of api_client_ca and api_client_scopes is set: set both, with scopes such as "billing=submit" or "*=read"`)
	}
	_, err := s.anonymous()
	_, scopesErr := s.clientScopes()
	return cmp.Or(err, scopesErr, s.checkOrigins())
}

// anonymous returns the scope of anonymous clients of a node that authenticates.
func (s Settings) anonymous() (Scope, error) {
	if s.Anonymous == "" || s.Anonymous == None.String() {
		return None, nil
	}
	if scope, err := ParseScope(s.Anonymous); err == nil && scope < Operate {
		return scope, nil
	}
	return None, fmt.Errorf("api_anonymous %q: want none, read or submit", s.Anonymous)
}

// clientScopes returns the scopes of client certificates by their names: see nameOf.
func (s Settings) clientScopes() (map[string]Scope, error) {
	scopes := map[string]Scope{}
	for _, entry := range s.ClientScopes {
		at := strings.LastIndex(entry, "=")
		scope, err := ParseScope(entry[at+1:])
		if at < 1 || err != nil {
			return nil, fmt.Errorf("api_client_scopes: %q: want a certificate's common name, ISSUER/NAME or *, then =read, =submit or =operate", entry)
		}
		if _, ok := scopes[entry[:at]]; ok {
			return nil, fmt.Errorf("api_client_scopes has %q twice: keep one entry", entry[:at])
		}
		scopes[entry[:at]] = scope
	}
	return scopes, nil
}

func (s Settings) checkOrigins() error {
	for _, origin := range s.Origins {
		if origin == Any {
			if s.Anonymous == "" {
				return errors.New("api_origins has *, so that every web page has the scope of anonymous clients: choose that scope with api_anonymous")
			}
			continue
		}
		u, err := url.Parse(origin)
		if err != nil || u.Scheme == "" || u.Host == "" || strings.Contains(origin, Any) {
			return fmt.Errorf("api_origins: %q is no origin: want one such as https://app.example.com or http://localhost:3000", origin)
		}
		defaultPort := map[string]string{"http": ":80", "https": ":443"}[u.Scheme]
		if sent := u.Scheme + "://" + strings.TrimSuffix(u.Host, defaultPort); !strings.EqualFold(origin, sent) {
			return fmt.Errorf("api_origins: %q: write it as browsers send it: %s", origin, sent)
		}
	}
	return nil
}

// In returns the settings of a node with a directory: relative paths begin there, and so does the default token file.
func (s Settings) In(dir string) Settings {
	if dir == "" {
		return s
	}
	s.TokenFile = cmp.Or(s.TokenFile, homefile.Tokens)
	for _, path := range []*string{&s.CertFile, &s.KeyFile, &s.ClientCAFile, &s.TokenFile} {
		if *path != "" && !filepath.IsAbs(*path) {
			*path = filepath.Join(dir, *path)
		}
	}
	return s
}

// Secure reports whether the settings alone make a node authenticate its clients.
func (s Settings) Secure() bool {
	return s.TokenFile != "" || s.ClientCAFile != "" || s.Anonymous != ""
}
