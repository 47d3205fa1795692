package main

import (
	"crypto/ed25519"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"
	"golang.org/x/crypto/ssh"

	"grapevine/block/sig"
	"grapevine/cmd/internal/cli"
	"grapevine/genesis"
	"grapevine/internal/home/identity"
	"grapevine/internal/machine/sshagent"
)

func keyExportCommand() *cobra.Command {
	var home string
	format := "public"
	cmd := &cobra.Command{
		Use:   "export --home DIR",
		Short: "Print a peer's key in the form that ssh-agent or an HSM takes",
		Long: `Print a peer's key, to move it into ssh-agent or into an HSM. The format public is OpenSSH's
public key, which then replaces identity.key. The formats openssh, for ssh-add, and pkcs8, for
the tools of HSMs, have the secret. They are not printed to a terminal.`,
		Example: `  peer key export --home bob --format openssh | ssh-add -
  peer key export --home bob >identity.pub`,
		Args: cobra.NoArgs,
	}
	homeFlag(cmd, &home)
	cmd.Flags().Var(cli.Text(&format, "public", "openssh", "pkcs8"), "format", "public, openssh or pkcs8")

	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if err := checkHome(home); err != nil {
			return err
		}
		path := filepath.Join(home, keyFile)
		key, err := identity.Load(path)
		if err != nil {
			return notFoundIfMissing(err)
		}

		text := sshagent.PublicLine(key.Public())
		switch {
		case format == "public":
		case identity.IsExternal(key):
			return cli.Refused(fmt.Errorf("%s is a public key, so it has no secret to export", path))
		case cli.Terminal(os.Stdout):
			return cli.Usagef("--format %s has the secret: send the output to a pipe or a file", format)
		default:
			if text, err = encodeSecret(key, format); err != nil {
				return err
			}
		}
		_, err = cmd.OutOrStdout().Write(text)
		return err
	}
	return cmd
}

// encodeSecret returns a private key in PEM, in the format openssh or pkcs8.
func encodeSecret(key sig.Key, format string) ([]byte, error) {
	seed := key.Seed()
	private := ed25519.NewKeyFromSeed(seed[:])
	if format == "pkcs8" {
		der, err := x509.MarshalPKCS8PrivateKey(private)
		return pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), err
	}

	block, err := ssh.MarshalPrivateKey(private, genesis.PeerID(key.Public()))
	if err != nil {
		return nil, err
	}
	return pem.EncodeToMemory(block), nil
}
