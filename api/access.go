package api

import "grapevine/internal/api/access"

// Access configures TLS, and who may use the API. docs/access.md explains it with the settings of peer start. Relative paths begin in the
// node's directory, and the files are read again when they change.
//
// A node authenticates its clients if TokenFile, ClientCAFile or Anonymous is set, or if its directory has ever had the file api.tokens.
// A client has one of the scopes "read", "submit" and "operate", each of which includes those before it.
type Access struct {
	// CertFile and KeyFile are PEM files with the server's certificate chain and its key. Empty means no TLS.
	CertFile, KeyFile string
	// ClientCAFile is a PEM file with the certificates of clients, or of their issuers. ClientScopes gives these clients their scopes by
	// their common names, such as "billing=submit" or "*=read". A certificate that is not in the file itself is named with its issuer's
	// common name, as in "Example CA/billing=submit".
	ClientCAFile string
	ClientScopes []string
	// TokenFile is the file of CreateToken and of peer token. Empty means api.tokens.
	TokenFile string
	// Anonymous is the scope of clients without credentials: "none", "read" or "submit". Empty means "none" if the node authenticates.
	Anonymous string
	// Origins are those of other web pages that may use the API, such as "https://app.example.com". "*" allows all, and requires Anonymous.
	Origins []string
}

// CreateToken adds a token with a name and a scope to a token file, which it creates if necessary. It returns the token, of which the
// file has only a hash. A running node accepts it at once.
func CreateToken(file, name, scope string) (string, error) {
	s, err := access.ParseScope(scope)
	if err != nil {
		return "", err
	}
	token, _, err := access.CreateToken(file, name, s)
	return token, err
}

// RevokeToken removes the token with a name from a token file. A running node refuses it at once, and ends its streams.
func RevokeToken(file, name string) error { return access.RevokeToken(file, name) }
