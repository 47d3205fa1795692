package main

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"grapevine/cmd/internal/cli"
	"grapevine/internal/api/access"
)

func tokenCommand() *cobra.Command {
	return cli.Group("token", "Create, list and revoke the tokens of a peer's API", "  peer token create --home alice --name billing --scope submit >billing.token",
		tokenCreateCommand(), tokenListCommand(), tokenRevokeCommand())
}

// tokenResult describes a token in the output of peer token.
type tokenResult struct {
	Name    string    `json:"name"`
	Scope   string    `json:"scope"`
	Created time.Time `json:"created"`
	Token   string    `json:"token,omitempty"` // only of peer token create
}

// accessSettings returns the access settings of a home, from config.toml and the environment.
func accessSettings(home string) (access.Settings, error) {
	if err := checkHome(home); err != nil {
		return access.Settings{}, err
	}
	if _, err := os.Stat(filepath.Join(home, keyFile)); err != nil {
		return access.Settings{}, fmt.Errorf("%s is not the home of a peer: %w", home, err)
	}
	s, path := defaultSettings(), filepath.Join(home, configFile)
	if _, err := os.Stat(path); os.IsNotExist(err) { // the home of an embedded node, or one that is not complete yet
		path = ""
	}
	if err := s.load(pflag.NewFlagSet("", pflag.ContinueOnError), path); err != nil {
		return access.Settings{}, err
	}
	return access.Settings(s.nodeConfig().APIAccess), nil
}

// tokenFileFlags adds --home and --file, and returns a function that returns the token file.
func tokenFileFlags(cmd *cobra.Command) func() (string, error) {
	var home, file string
	homeFlag(cmd, &home)
	cmd.Flags().Var(cli.Path(&file), "file", "token file, instead of that of a home: for peers that share it by the setting api_tokens")
	return func() (string, error) {
		if file != "" && cmd.Flags().Changed("home") {
			return "", cli.Usagef("--home and --file: name the token file in one way")
		}
		if cmd.Flags().Changed("file") {
			return file, refuseEmpty(cmd, "file")
		}
		s, err := accessSettings(home)
		return s.In(home).TokenFile, err
	}
}

func tokenCreateCommand() *cobra.Command {
	var name, scopeName string
	cmd := &cobra.Command{
		Use:   "create --home DIR --scope read|submit|operate [--name NAME]",
		Short: "Create a token, and print it once",
		Long: `Create a token, and print it. It cannot be shown again, since the peer stores only its hash.
A running peer accepts it at once. From the first token on, the peer refuses clients without
credentials, except for the scope that its setting api_anonymous gives them.

Each scope includes those before it:

  read     blocks, transactions, the peer's state and its metrics
  submit   transactions, and requests that administrators have signed
  operate  pruning, events in the peer's name, and profiles`,
		Example: `  peer token create --home alice --name billing --scope submit >billing.token
  peer token create --home alice --name prometheus --scope read -o json`,
		Args: cobra.NoArgs,
	}
	tokenFile, out := tokenFileFlags(cmd), cli.OutputFlag(cmd)
	cmd.Flags().Var(cli.Text(&scopeName, "read", "submit", "operate"), "scope", "what the token allows: read, submit or operate")
	cmd.Flags().Var(cli.Text(&name), "name", "name of the token in lists and in the peer's log; none: the scope and a number")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		scope, err := access.ParseScope(scopeName)
		if err != nil {
			return cli.Usagef("--scope is missing: want read, submit or operate")
		}
		path, err := tokenFile()
		if err != nil {
			return err
		}
		secret, t, err := access.CreateToken(path, name, scope)
		if err != nil {
			return err
		}
		fmt.Fprintf(cmd.ErrOrStderr(), "created the token %s with the scope %s in %s; it is not shown again\n", t.Name, t.Scope, path)
		return out.Print(cmd, tokenResult{t.Name, t.Scope.String(), t.Created, secret}, func(w io.Writer) { fmt.Fprintln(w, secret) })
	}
	return cmd
}

func tokenListCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "list --home DIR", Short: "List the names and scopes of a peer's tokens", Example: "  peer token list --home alice", Args: cobra.NoArgs}
	tokenFile, out := tokenFileFlags(cmd), cli.OutputFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		path, err := tokenFile()
		if err != nil {
			return err
		}
		tokens, err := access.ListTokens(path)
		if err != nil {
			return err
		}
		rows := []tokenResult{}
		for _, t := range tokens {
			rows = append(rows, tokenResult{Name: t.Name, Scope: t.Scope.String(), Created: t.Created})
		}
		return out.Print(cmd, map[string]any{"file": path, "tokens": rows}, func(w io.Writer) {
			fmt.Fprintln(w, "NAME\tSCOPE\tCREATED")
			for _, t := range rows {
				fmt.Fprintf(w, "%s\t%s\t%s\n", t.Name, t.Scope, t.Created.Format(time.RFC3339))
			}
		})
	}
	return cmd
}

func tokenRevokeCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "revoke NAME --home DIR",
		Short: "Revoke a token",
		Long: `Revoke the token with a name. A running peer refuses it at once, and ends its streams. The
API stays closed when the last token is revoked.`,
		Example: "  peer token revoke billing --home alice",
		Args:    cobra.ExactArgs(1),
	}
	tokenFile, out := tokenFileFlags(cmd), cli.OutputFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		path, err := tokenFile()
		if err != nil {
			return err
		}
		if err := access.RevokeToken(path, args[0]); err != nil {
			return err
		}
		return out.Print(cmd, map[string]string{"revoked": args[0]}, func(w io.Writer) { fmt.Fprintf(w, "revoked\t%s\n", args[0]) })
	}
	return cmd
}
