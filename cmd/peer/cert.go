package main

import (
	"cmp"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"grapevine/cmd/internal/cli"
	"grapevine/internal/api/access"
	"grapevine/internal/client/apiconn"
	"grapevine/internal/files/homefile"
	"grapevine/internal/text/keytext"
	"grapevine/internal/text/pemfile"
	"grapevine/internal/text/textfile"
)

func certCommand() *cobra.Command {
	return cli.Group("cert", "Create and show TLS certificates for a peer's API", "  peer cert create --home alice --host alice.example.com", certCreateCommand(), certShowCommand())
}

// certResult is the output of peer cert.
type certResult struct {
	File        string    `json:"file"`
	KeyFile     string    `json:"key_file,omitempty"`
	Name        string    `json:"name"`
	Hosts       []string  `json:"hosts"`
	Expires     time.Time `json:"expires"`
	Fingerprint string    `json:"fingerprint"`
	next        string    // what the operator does next
}

func newCertResult(file string, c *x509.Certificate) certResult {
	res := certResult{File: file, Name: c.Subject.CommonName, Hosts: append([]string{}, c.DNSNames...), Expires: c.NotAfter, Fingerprint: apiconn.Fingerprint(c.Raw)}
	for _, ip := range c.IPAddresses {
		res.Hosts = append(res.Hosts, ip.String())
	}
	return res
}

func (c certResult) table(w io.Writer) {
	for _, row := range [][2]string{
		{"certificate", c.File}, {"key", c.KeyFile}, {"name", c.Name}, {"hosts", strings.Join(c.Hosts, ", ")},
		{"expires", c.Expires.Format(time.RFC3339)}, {"fingerprint", c.Fingerprint}, {"next", c.next},
	} {
		if row[1] != "" {
			fmt.Fprintf(w, "%s\t%s\n", row[0], row[1])
		}
	}
}

// certCreation has the flags of peer cert create.
type certCreation struct {
	home, client, prefix string
	subject              access.Subject
	replace              bool
}

func certCreateCommand() *cobra.Command {
	c := &certCreation{subject: access.Subject{Days: access.DefaultDays}}
	cmd := &cobra.Command{
		Use:   "create --home DIR --host NAME… | --client NAME",
		Short: "Create a self-signed certificate, and print its fingerprint",
		Long: `Create a key and a self-signed certificate for a peer's API, as DIR/api.key and DIR/api.crt.
It is valid for the names and addresses of --host, and for loopback. Clients pin its fingerprint,
or trust the file api.crt as their CA. With --replace a running peer serves the new certificate
within a second, and its clients need the new fingerprint or file.

With --client the command creates a client's certificate, as NAME.key and NAME.crt. The peer's
operator appends NAME.crt to the file of api_client_ca, and adds NAME to api_client_scopes.`,
		Example: `  peer cert create --home alice --host alice.example.com --host 192.0.2.7
  peer cert create --out secrets/api --host '*.grapevine.svc'
  peer cert create --client billing`,
		Args: cobra.NoArgs,
	}
	homeFlag(cmd, &c.home)
	cmd.Flags().Var(cli.List(&c.subject.Hosts), "host", "names and addresses by which clients reach the peer")
	cmd.Flags().Var(cli.Text(&c.client), "client", "create the certificate of a client with this name")
	cmd.Flags().Var(cli.Path(&c.prefix), "out", "write PATH.crt and PATH.key, instead of the files in a home")
	cmd.Flags().Var(cli.Count(&c.subject.Days, 1, 36500), "days", "days for which the certificate is valid")
	cmd.Flags().BoolVar(&c.replace, "replace", false, "replace existing files; without --host, keep the certificate's hosts")
	out := cli.OutputFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if err := refuseEmpty(cmd, "client", "out"); err != nil {
			return err
		}
		if cmd.Flags().Changed("home") && (c.client != "" || c.prefix != "") {
			return cli.Usagef("--home with --client or --out: choose the place of the files in one way")
		}
		res, err := c.create()
		if err != nil {
			return err
		}
		return out.Print(cmd, res, res.table)
	}
	return cmd
}

func (c *certCreation) create() (certResult, error) {
	prefix, next := cmp.Or(c.prefix, c.client), "set api_tls_cert and api_tls_key to these files"
	certPath, keyPath := prefix+".crt", prefix+".key"
	if c.client != "" {
		if len(c.subject.Hosts) > 0 {
			return certResult{}, cli.Usagef("--client and --host: a certificate is for a client or for a node")
		}
		if err := access.CheckName(c.client); err != nil {
			return certResult{}, err
		}
		c.subject.Name, next = c.client, fmt.Sprintf("append the certificate to the node's api_client_ca, and add %s=SCOPE to its api_client_scopes", c.client)
	}
	if prefix == "" {
		s, err := accessSettings(c.home)
		if err != nil {
			return certResult{}, err
		}
		certPath, keyPath = filepath.Join(c.home, homefile.TLSCert), filepath.Join(c.home, homefile.TLSKey)
		next = fmt.Sprintf("set api_tls_cert = %q and api_tls_key = %q in %s, and restart the node", homefile.TLSCert, homefile.TLSKey, filepath.Join(c.home, configFile))
		if s = s.In(c.home); s.CertFile == certPath && s.KeyFile == keyPath {
			next = "give clients the fingerprint, or the certificate"
		}
	}
	if isSigningKey(certPath, keyPath) {
		return certResult{}, cli.Refused(fmt.Errorf("%s may be the key of a peer, a writer or an administrator, which cannot be created again, and was not changed: choose another name with --out, or move the file away", keyPath))
	}
	for _, path := range []string{certPath, keyPath} {
		if _, err := os.Lstat(path); err == nil && !c.replace {
			return certResult{}, cli.Refused(fmt.Errorf("%s exists already, and was not changed: use --replace to replace it", path))
		}
	}
	if c.client == "" {
		c.subject.Hosts = nodeHosts(c.subject.Hosts, certPath)
		c.subject.Name = fmt.Sprintf("%.64s", c.subject.Hosts[0])
	}
	cert, err := access.CreateCertificate(certPath, keyPath, c.subject)
	if err != nil {
		return certResult{}, err
	}
	res := newCertResult(certPath, cert)
	res.KeyFile, res.next = keyPath, next
	return res, nil
}

// nodeHosts returns the hosts of a node's certificate: loopback, and the given ones or else those of the certificate that it replaces, since
// the node refuses requests for other names.
func nodeHosts(hosts []string, certPath string) []string {
	if old, err := access.ReadCertificate(certPath); err == nil && len(hosts) == 0 {
		hosts = newCertResult(certPath, old).Hosts
	}
	for _, host := range []string{"localhost", "127.0.0.1", "::1"} {
		if !slices.Contains(hosts, host) {
			hosts = append(hosts, host)
		}
	}
	return hosts
}

// isSigningKey reports whether a file has a key that other commands accept, and that is not the certificate's. Both kinds are named *.key.
func isSigningKey(certPath, keyPath string) bool {
	file, _ := textfile.Read(keyPath, textfile.MaxSmall) // a missing file has no key
	_, err := keytext.Seed(file)
	_, hasPublic := errors.AsType[*keytext.NoSecret](err)
	pair, _ := pemfile.ReadKeyPair(certPath, keyPath)
	return (err == nil || hasPublic) && pair == nil
}

func certShowCommand() *cobra.Command {
	var home, file string
	cmd := &cobra.Command{
		Use:     "show --home DIR | --file FILE",
		Short:   "Print the names, the expiry and the fingerprint of a certificate",
		Example: "  peer cert show --home alice\n  peer cert show --file billing.crt -o json | jq -r .fingerprint",
		Args:    cobra.NoArgs,
	}
	homeFlag(cmd, &home)
	cmd.Flags().Var(cli.Path(&file), "file", "PEM file with a certificate")
	out := cli.OutputFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if file != "" && cmd.Flags().Changed("home") {
			return cli.Usagef("--home and --file: name the certificate in one way")
		}
		if file == "" {
			s, err := accessSettings(home)
			if err != nil {
				return err
			}
			file = cmp.Or(s.In(home).CertFile, filepath.Join(home, homefile.TLSCert))
		}
		cert, err := access.ReadCertificate(file)
		if err != nil {
			return err
		}
		res := newCertResult(file, cert)
		return out.Print(cmd, res, res.table)
	}
	return cmd
}
