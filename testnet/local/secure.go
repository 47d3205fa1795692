package local

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"grapevine/internal/api/access"
	"grapevine/internal/files/homefile"
)

// CertPath returns the path of the certificate that all peers of a secure testnet have.
func (n *Network) CertPath() string { return filepath.Join(n.dir, homefile.TLSCert) }

// TokenPath returns the path of the file with a secure testnet's token for a scope. Every peer accepts the token.
func (n *Network) TokenPath(scope string) string { return filepath.Join(n.dir, scope+".token") }

// secureFiles returns the names of the files that secure writes into the testnet's directory.
func (n *Network) secureFiles() []string {
	if !n.Secure {
		return nil
	}
	return []string{homefile.TLSCert, "read.token", "submit.token", "operate.token"}
}

// secure gives all homes the same certificate and tokens, if the testnet is secure.
func (n *Network) secure() error {
	if !n.Secure {
		return nil
	}
	first := func(name string) string { return filepath.Join(n.Peers[0].Home, name) }
	subject := access.Subject{Name: n.ChainID, Hosts: []string{"localhost", "127.0.0.1"}, Days: access.DefaultDays}
	_, err := access.CreateCertificate(first(homefile.TLSCert), first(homefile.TLSKey), subject)
	err = errors.Join(err, copySecret(first(homefile.TLSCert), n.CertPath()))
	for scope := access.Read; scope <= access.Operate; scope++ {
		token, _, tokenErr := access.CreateToken(first(homefile.Tokens), scope.String(), scope)
		err = errors.Join(err, tokenErr, os.WriteFile(n.TokenPath(scope.String()), []byte(token+"\n"), 0o600))
	}
	for _, p := range n.Peers[1:] {
		for _, name := range []string{homefile.TLSCert, homefile.TLSKey, homefile.Tokens} {
			err = errors.Join(err, copySecret(first(name), filepath.Join(p.Home, name)))
		}
	}
	if err != nil {
		return fmt.Errorf("making the testnet's certificate and tokens: %w", err)
	}
	return nil
}

func copySecret(from, to string) error {
	content, err := os.ReadFile(from)
	if err != nil {
		return err
	}
	return os.WriteFile(to, content, 0o600)
}
