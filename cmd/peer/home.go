package main

import (
	"os/exec"
	"path/filepath"

	"grapevine/cmd/internal/cli"
	"grapevine/internal/admin/newhome"
	"grapevine/internal/files/homefile"
)

// Aliases for the names of the home's files that the commands use.
const (
	genesisFile = homefile.Genesis
	keyFile     = homefile.Key
	configFile  = homefile.Config
	lockFile    = homefile.Lock
	ledgerDir   = homefile.Ledger

	serviceHome = newhome.ServiceHome
)

// inspectHome is newhome.Inspect for the value of --home.
func inspectHome(home string) (newhome.Dir, error) {
	if err := checkHome(home); err != nil {
		return newhome.Dir{}, err
	}
	return newhome.Inspect(home)
}

// startCommandText returns the command that starts the peer of a home. The container image has the path of the service's home too,
// but no systemd.
func startCommandText(home string) string {
	if filepath.Clean(home) == serviceHome && hasSystemctl() {
		return "sudo systemctl start grapevine"
	}
	return "peer start --home " + cli.ShellQuoted(home)
}

func hasSystemctl() bool {
	_, err := exec.LookPath("systemctl")
	return err == nil
}
