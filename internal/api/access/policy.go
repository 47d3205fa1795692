package access

import (
	"cmp"
	"crypto/sha256"
	"crypto/subtle"
	"crypto/x509"
	"errors"
	"time"
)

// Policy says which credentials have which scope. It does not change: an Authority replaces it.
type Policy struct {
	// Secured is false for a node that does not authenticate. Identify is not for such a node.
	Secured bool
	// Anonymous is the scope that every client has.
	Anonymous Scope

	tokens     []Token
	tokensErr  error            // why there are no tokens
	cas        *x509.CertPool   // nil: client certificates do not count
	casErr     error            // why there are no CAs
	casPartErr error            // why some are missing
	selfSigned map[string]bool  // the common names of the self-signed certificates in cas
	scopes     map[string]Scope // of client certificates
	verified   *verifiedCache

	tokensChanging, casChanging bool // the file may be incomplete: see RewriteTime
}

// Client is an authenticated or anonymous client.
type Client struct {
	Name  string // such as "token billing"; "": anonymous
	Scope Scope
}

// ErrUnavailable means that the credentials may be valid, but the node cannot tell.
var ErrUnavailable = errors.New("the node cannot read its token file or its client CA file, and refuses all credentials of that kind: its log has the cause")

// ErrChanging is like ErrUnavailable, but ends within RewriteTime. It is no reason to end a running request.
var ErrChanging = errors.New("the node's token file or client CA file has just changed, and may be incomplete: try again in a second")

// Err returns why credentials that may be valid are refused, or nil.
func (p *Policy) Err() error { return cmp.Or(p.tokensErr, p.casErr) }

// Identify returns the client that has sent a token or a chain of certificates, both of which may be empty. A token takes precedence.
// Invalid credentials are an error even if anonymous clients have a scope, so that their owner notices.
func (p *Policy) Identify(now time.Time, token string, chain []*x509.Certificate) (c Client, err error) {
	switch {
	case token != "":
		if c, err = p.byToken(token); err != nil && p.tokensChanging {
			err = ErrChanging
		}
	case len(chain) > 0 && p.cas != nil:
		if c, err = p.byCertificate(now, chain); err != nil && p.casChanging {
			err = ErrChanging
		}
	}
	if err != nil {
		return Client{}, err
	}
	c.Scope = max(c.Scope, p.Anonymous)
	return c, nil
}

func (p *Policy) byToken(token string) (Client, error) {
	if p.tokensErr != nil {
		return Client{}, ErrUnavailable
	}
	hash, found := sha256.Sum256([]byte(token)), -1
	for i := range p.tokens {
		found = subtle.ConstantTimeSelect(subtle.ConstantTimeCompare(hash[:], p.tokens[i].hash[:]), i, found)
	}
	if found < 0 {
		return Client{}, errors.New("the token is wrong, revoked, or for another node: ask the node's operator for a new one (peer token create)")
	}
	return Client{"token " + p.tokens[found].Name, p.tokens[found].Scope}, nil
}
