package access

import (
	"bytes"
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"
)

func (p *Policy) byCertificate(now time.Time, chain []*x509.Certificate) (Client, error) {
	if p.casErr != nil {
		return Client{}, ErrUnavailable
	}
	hash := sha256.Sum256(chain[0].Raw)
	if known := p.verified.get(hash); now.Before(known.until) {
		return known.Client, nil
	}
	if err := checkDates(chain[0], now); err != nil {
		return Client{}, fmt.Errorf("the client certificate is not valid here, since %w", err)
	}
	path, err := p.verify(now, chain)
	if err != nil {
		return Client{}, fmt.Errorf("the client certificate is not valid here (%w): ask the node's operator to add it or its issuer to api_client_ca", err)
	}
	client, err := p.clientOf(path)
	if err != nil {
		return Client{}, fmt.Errorf("the client certificate is not valid here: %w", err)
	}
	first := slices.MinFunc(path, func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) })
	p.verified.put(hash, verifiedClient{client, first.NotAfter})
	return client, nil
}

// maxIntermediates is how many certificates after a client's own count. Real chains have one or two.
const maxIntermediates = 4

// verify returns the shortest path from a client's certificate to one in the CA file. The handshake has checked only that the client has
// the key, since a connection outlives changes of the CAs.
//
// An intermediate counts only once it is verified itself. x509 begins at the other end, and would check up to 100 signatures with keys that
// a stranger has chosen.
func (p *Policy) verify(now time.Time, chain []*x509.Certificate) ([]*x509.Certificate, error) {
	options := x509.VerifyOptions{Roots: p.cas, Intermediates: x509.NewCertPool(), CurrentTime: now, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}}
	isValid := func(c *x509.Certificate) bool {
		_, err := c.Verify(options)
		return err == nil
	}
	pending := slices.Clone(chain[1:min(len(chain), 1+maxIntermediates)])
	for i := slices.IndexFunc(pending, isValid); i >= 0; i = slices.IndexFunc(pending, isValid) {
		options.Intermediates.AddCert(pending[i])
		pending = slices.Delete(pending, i, i+1)
	}
	paths, err := chain[0].Verify(options)
	if err != nil {
		return nil, err
	}
	return slices.MinFunc(paths, func(a, b []*x509.Certificate) int { return len(a) - len(b) }), nil
}

// nameOf returns the name of a path's first certificate in the scopes: NAME if its last one has that name too, and otherwise ISSUER/NAME.
//
// OpenSSL makes every certificate a CA's by default, so a certificate does not show whether the operator trusts its owner to issue others.
// Only an entry in the scopes does.
func nameOf(path []*x509.Certificate) string {
	name, root := path[0].Subject.CommonName, path[len(path)-1].Subject.CommonName
	if name == root {
		return name
	}
	return root + "/" + name
}

// clientOf returns the client with a verified path. It refuses a certificate that has a name from the scopes without the right to it,
// since the scope of Any may be higher than the one that the operator has meant.
func (p *Policy) clientOf(path []*x509.Certificate) (Client, error) {
	name, commonName := nameOf(path), path[0].Subject.CommonName
	for i := 1; i < len(path); i++ {
		if issuer := nameOf(path[i:]); issuer != name && p.scopes[issuer] != None {
			return Client{}, errors.New("its issuer is another client: ask the node's operator to add the certificate itself to api_client_ca")
		}
		// Otherwise the removal of an intermediate from the file would give its clients the scope of Any.
		if listed := path[i].Subject.CommonName + "/" + commonName; listed != name && p.scopes[listed] != None {
			return Client{}, fmt.Errorf("api_client_scopes has %q, and api_client_ca lacks that issuer: ask the node's operator to add it", listed)
		}
	}
	scope, isNamed := p.scopes[name]
	switch {
	case isNamed && len(path) > 2: // a client of the CA may have issued it
		return Client{}, errors.New("its name counts only from a direct issuer: ask the node's operator to add that to api_client_ca, and to name it in api_client_scopes")
	case name != commonName && p.selfSigned[commonName]:
		return Client{}, errors.New("a self-signed certificate in api_client_ca has its name: use another name")
	case !isNamed && p.scopes[commonName] != None:
		return Client{}, fmt.Errorf("api_client_scopes has its name without its issuer: ask the node's operator to write %q there, if that issuer may give out the name", name)
	case !isNamed:
		scope = p.scopes[Any]
	}
	return Client{"certificate " + name, scope}, nil
}

// selfSignedNames returns the common names of the self-signed certificates.
func selfSignedNames(certs []*x509.Certificate) map[string]bool {
	names := map[string]bool{}
	for _, c := range certs {
		if bytes.Equal(c.RawIssuer, c.RawSubject) {
			names[c.Subject.CommonName] = true
		}
	}
	return names
}

// maxVerified is several times the number of the API's connections, each of which has one certificate.
const maxVerified = 1024

// verifiedCache remembers valid certificates by their hashes. The zero value is ready, and safe for concurrent use.
type verifiedCache struct {
	mu      sync.Mutex
	clients map[[sha256.Size]byte]verifiedClient
}

type verifiedClient struct {
	Client
	until time.Time
}

func (c *verifiedCache) get(hash [sha256.Size]byte) verifiedClient {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.clients[hash]
}

func (c *verifiedCache) put(hash [sha256.Size]byte, client verifiedClient) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.clients == nil || len(c.clients) >= maxVerified {
		c.clients = map[[sha256.Size]byte]verifiedClient{}
	}
	c.clients[hash] = client
}
