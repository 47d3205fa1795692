package access

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"crypto/subtle"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"sync"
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
	selfSigned map[string]bool  // the common names of the self-signed certificates in cas
	scopes     map[string]Scope // of client certificates
	verified   *sync.Map        // until when a certificate is known to be valid, by its bytes; only the CAs can add entries
}

// Client is an authenticated or anonymous client.
type Client struct {
	Name  string // such as "token billing"; "": anonymous
	Scope Scope
}

// ErrUnavailable means that the credentials may be valid, but the node cannot tell.
var ErrUnavailable = errors.New("the node cannot read its token file or its client CA file, and refuses all credentials of that kind: its log has the cause")

// Err returns why credentials that may be valid are refused, or nil.
func (p *Policy) Err() error { return cmp.Or(p.tokensErr, p.casErr) }

// Identify returns the client that has sent a token or a chain of certificates, both of which may be empty. A token takes precedence.
// Invalid credentials are an error even if anonymous clients have a scope, so that their owner notices.
func (p *Policy) Identify(now time.Time, token string, chain []*x509.Certificate) (c Client, err error) {
	switch {
	case token != "":
		c, err = p.byToken(token)
	case len(chain) > 0 && p.cas != nil:
		c, err = p.byCertificate(now, chain)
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

func (p *Policy) byCertificate(now time.Time, chain []*x509.Certificate) (Client, error) {
	if p.casErr != nil {
		return Client{}, ErrUnavailable
	}
	if err := p.verify(now, chain); err != nil {
		return Client{}, fmt.Errorf("the client certificate is not valid here (%w): ask the node's operator to add it or its issuer to api_client_ca", err)
	}
	name := chain[0].Subject.CommonName
	scope, ok := p.scopes[name]
	if !ok {
		scope = p.scopes[Any]
	}
	return Client{"certificate " + name, scope}, nil
}

// verify checks a client's chain. The handshake has checked only that the client has the key, since a connection outlives changes of the CAs.
func (p *Policy) verify(now time.Time, chain []*x509.Certificate) error {
	if until, ok := p.verified.Load(string(chain[0].Raw)); ok && now.Before(until.(time.Time)) {
		return nil
	}
	intermediates := x509.NewCertPool()
	for _, c := range chain[1:] {
		intermediates.AddCert(c)
	}
	paths, err := chain[0].Verify(x509.VerifyOptions{Roots: p.cas, Intermediates: intermediates, CurrentTime: now, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}})
	if err != nil {
		return err
	}
	if paths = slices.DeleteFunc(paths, p.takesAnotherName); len(paths) == 0 {
		return errors.New("its issuer is another client, or a self-signed certificate has its name")
	}
	until := chain[0].NotAfter
	for _, c := range paths[0] {
		if c.NotAfter.Before(until) {
			until = c.NotAfter
		}
	}
	p.verified.Store(string(chain[0].Raw), until)
	return nil
}

// takesAnotherName reports whether the root of a verified path may not issue the name of its leaf. OpenSSL makes every self-signed
// certificate a CA's by default, so a client could otherwise issue itself the name of one with a higher scope.
func (p *Policy) takesAnotherName(path []*x509.Certificate) bool {
	name, root := path[0].Subject.CommonName, path[len(path)-1].Subject.CommonName
	_, rootIsClient := p.scopes[root]
	return name != root && (rootIsClient || p.selfSigned[name])
}

// selfSignedNames returns the common names of the self-signed certificates in a PEM file.
func selfSignedNames(content []byte) map[string]bool {
	names := map[string]bool{}
	for b, rest := pem.Decode(content); b != nil; b, rest = pem.Decode(rest) {
		if c, err := x509.ParseCertificate(b.Bytes); err == nil && bytes.Equal(c.RawIssuer, c.RawSubject) {
			names[c.Subject.CommonName] = true
		}
	}
	return names
}
