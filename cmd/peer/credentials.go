package main

import (
	"cmp"
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"grapevine/api"
	"grapevine/cmd/internal/cli"
	"grapevine/internal/api/access"
	"grapevine/internal/client/apiconn"
	"grapevine/internal/text/pemfile"
)

// tokenVariable has the token itself. No flag has it, since arguments appear in the list of processes.
const tokenVariable = "GRAPEVINE_TOKEN"

// credentials has the flags with which a command authenticates, and verifies a node.
type credentials struct {
	cmd       *cobra.Command
	tokenFile string
	given     api.Credentials
	several   bool     // the command asks nodes that may have different operators
	listed    []string // all addresses of a command that takes several
}

func credentialFlags(cmd *cobra.Command) *credentials {
	c := &credentials{cmd: cmd}
	flags := cmd.Flags()
	flags.Var(cli.Path(&c.tokenFile), "token-file", "file with the peer's token, or with lines ADDRESS TOKEN [FINGERPRINT] (GRAPEVINE_TOKEN_FILE; "+tokenVariable+" has the token itself)")
	flags.Var(cli.Path(&c.given.CAFile), "tls-ca", "PEM file with the peer's certificate or its issuer, instead of the system's CAs (GRAPEVINE_TLS_CA)")
	flags.Var(cli.Text(&c.given.Fingerprint), "tls-fingerprint", "SHA-256 of the peer's certificate, or several with commas (GRAPEVINE_TLS_FINGERPRINT)")
	flags.Var(cli.Path(&c.given.CertFile), "tls-cert", "PEM file with a client certificate (GRAPEVINE_TLS_CERT)")
	flags.Var(cli.Path(&c.given.KeyFile), "tls-key", "PEM file with its key (GRAPEVINE_TLS_KEY)")
	flags.BoolVar(&c.given.AllowCleartext, "allow-cleartext", false, "send the token without TLS to another machine, as in a VPN")
	return c
}

// dial returns a client of the node at an address. Variables apply to flags that are not given, but not to a testnet's peer or that
// of --home: they are meant for another node.
func (c *credentials) dial(addr string) (client *api.Client, err error) {
	if count := len(splitAddrs(addr)); count > 1 && strings.Count(addr, "@") > 1 { // the last host would get the passwords of all
		return nil, cli.Usagef("a list of %d addresses with credentials: want one address here", count)
	}
	if err := apiconn.CheckNotList(addr); err != nil {
		return nil, cli.Usage(err)
	}
	env := os.Getenv
	if given := c.cmd.Flags().Changed; given("dir") || given("peer") || given("home") {
		env = func(string) string { return "" }
	}
	creds, tokenFile := c.given, c.tokenFile
	for flag, value := range map[string]*string{
		"token-file": &tokenFile, "tls-ca": &creds.CAFile, "tls-fingerprint": &creds.Fingerprint, "tls-cert": &creds.CertFile, "tls-key": &creds.KeyFile,
	} {
		variable := setting{key: strings.ReplaceAll(flag, "-", "_")}.env()
		if !c.cmd.Flags().Changed(flag) {
			if err := cli.Path(value).Set(env(variable)); err != nil {
				return nil, cli.Usagef("environment variable %s: %w", variable, err)
			}
		}
		if access.IsToken(*value) {
			return nil, cli.Usagef("--%s or %s has a token: give it in a file with --token-file, or in the variable %s", flag, variable, tokenVariable)
		}
	}
	if !c.cmd.Flags().Changed("token-file") {
		creds.Token = strings.TrimSpace(env(tokenVariable))
	}
	if creds.Token != "" && tokenFile != "" {
		return nil, cli.Usagef("%s and %[1]s_FILE are both set: unset one", tokenVariable)
	}
	entry := access.ClientToken{Token: creds.Token, ForAny: creds.Token != ""}
	if tokenFile != "" {
		if entry, err = access.ReadClientToken(tokenFile, addr); err != nil {
			return nil, err
		}
	}
	if entry.ForAny && c.several {
		return nil, cli.Usagef("there is one token for several nodes, whose operators would all get it: give --token-file a file with a line ADDRESS TOKEN for each node")
	}
	listed := c.listed
	if listed == nil && !c.cmd.Flags().Changed("api") {
		listed = defaultAddrs()
	}
	isOwn := !entry.ForAny && entry.Token != "" || apiconn.HasOwnPassword(addr, listed)
	if isOwn && entry.Fingerprint == "" && (apiconn.Config{CAFile: creds.CAFile, Fingerprint: creds.Fingerprint}).TrustsSeveral() {
		return nil, cli.Usagef("--tls-fingerprint or --tls-ca has several certificates, so that one node could pose as another and get its token or password: " +
			"give --token-file a file with lines ADDRESS TOKEN FINGERPRINT, or --tls-ca only the nodes' common issuer")
	}
	creds.Token, creds.Fingerprint = entry.Token, cmp.Or(entry.Fingerprint, creds.Fingerprint)
	if client, err = api.DialWith(addr, creds); err != nil && cli.ExitCode(err) != cli.ExitNotFound {
		err = cli.Usage(err)
	}
	if err == nil {
		c.warnOfFiles(client.Addr(), tokenFile, creds)
	}
	return client, err
}

// warnOfFiles reports what a client lacks although its files were meant to have it. The node may not require it.
func (c *credentials) warnOfFiles(addr, tokenFile string, creds api.Credentials) {
	if tokenFile != "" && creds.Token == "" {
		fmt.Fprintf(c.cmd.ErrOrStderr(), "token file %s has no line that begins with %s, so this node gets no token\n", tokenFile, addr)
	}
	for _, path := range []string{creds.CAFile, creds.CertFile} {
		if certs, err := pemfile.ReadCertificates(path); len(certs) > 0 && err != nil {
			fmt.Fprintf(c.cmd.ErrOrStderr(), "only a part of a file is used: %v\n", err)
		}
	}
}
