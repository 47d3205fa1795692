package main

import (
	"grapevine/internal/homefile"
	"grapevine/internal/newhome"
)

// Short names for the files of a home that commands name.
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
