package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"grapevine/block/sig"
	"grapevine/cmd/internal/cli"
	"grapevine/durable"
	"grapevine/genesis"
	"grapevine/ordering"
)

// The files of a home directory.
const (
	genesisFile = "genesis.json"
	keyFile     = "identity.key"
	configFile  = "config.toml"
	lockFile    = "orderer.lock"
	ledgerDir   = "ledger"

	journalDir     = "journal"
	journalSuffix  = ".journal"
	neighboursFile = "neighbours"
	evidenceFile   = "evidence"
)

// lostAndFound is a directory that a new file system has. It is ignored, so that an empty volume can become a home.
const lostAndFound = "lost+found"

// newHome is a directory in which a home can be created.
type newHome struct {
	path      string
	exists    bool // the directory exists; it may have an identity and a config.toml, but no other files
	hasKey    bool
	hasConfig bool
	hasLock   bool
	config    string // path of the file to create, if config.toml is a link to a file that does not exist
}

// inspectHome checks that a home can be created in a directory, and finds the files that the directory already has.
func inspectHome(home string) (newHome, error) {
	if err := checkHome(home); err != nil {
		return newHome{}, err
	}
	p := newHome{path: filepath.Clean(home)}
	entries, err := os.ReadDir(home)
	if errors.Is(err, fs.ErrNotExist) {
		if _, err := os.Lstat(home); err == nil {
			return p, cli.Refused(fmt.Errorf("home %s is a symbolic link to a directory that does not exist: create that directory, or name another home", home))
		}
		return p, checkNotPackaged(p.path, serviceHome, servicePackage)
	}
	if err != nil {
		return p, cli.Refused(fmt.Errorf("home %s: %w", home, err))
	}
	p.exists = true
	other := ""
	for _, e := range entries {
		switch name := e.Name(); {
		case name == keyFile:
			p.hasKey = true
		case name == configFile:
			if err := p.inspectConfig(); err != nil {
				return p, err
			}
		case name == lostAndFound:
		case strings.HasPrefix(name, ".."): // Kubernetes keeps the files of a mounted Secret in such directories
		default:
			other = name
		}
	}
	switch {
	case other == "":
		return p, nil
	case p.hasKey:
		return p, cli.Refused(fmt.Errorf("home %s already belongs to a peer%s, and nothing was changed: start the peer with peer start --home %s, or name another directory", home, ownerText(p.path), cli.ShellQuoted(home)))
	}
	return p, cli.Refused(fmt.Errorf("home %s has other files (%s, …): name a new directory", home, other))
}

// ownerText returns the ID of the peer that a home belongs to, in parentheses after a space. It returns "" if the key cannot be read.
func ownerText(home string) string {
	key, err := sig.LoadKey(filepath.Join(home, keyFile))
	if err != nil {
		return ""
	}
	return fmt.Sprintf(" (%s)", genesis.PeerID(key.Public()))
}

// inspectConfig finds out whether config.toml exists. It may be a link to a file that does not exist yet: the Debian package keeps
// the settings in /etc.
func (p *newHome) inspectConfig() error {
	path := filepath.Join(p.path, configFile)
	if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
		p.hasConfig = err == nil
		return err
	}
	target, err := os.Readlink(path)
	if err != nil {
		return err
	}
	if !filepath.IsAbs(target) {
		target = filepath.Join(p.path, target)
	}
	p.config = target
	return nil
}

// create creates the home completely, or not at all. If the directory exists, create writes the files into it, since
// a mount point cannot be replaced. Otherwise it writes them into a temporary directory, and renames that.
func (p newHome) create(key sig.Key, g *genesis.Genesis, given []setting) error {
	if p.exists {
		return p.writeFiles(p.path, key, g, given)
	}
	if err := durable.MkdirAll(filepath.Dir(p.path), 0o755); err != nil {
		return fmt.Errorf("making home: %w", err)
	}
	tmp, err := os.MkdirTemp(filepath.Dir(p.path), ".peer-init-*") // mode 0700
	if err != nil {
		return fmt.Errorf("making home: %w", err)
	}
	defer os.RemoveAll(tmp)
	if err := p.writeFiles(tmp, key, g, given); err != nil {
		return err
	}
	if err := durable.Rename(tmp, p.path); err != nil {
		return fmt.Errorf("making home: %w", err)
	}
	return nil
}

// writeFiles writes the missing files into dir. If one of them fails, it removes the others again. It writes the
// genesis last, so that no peer can start with an incomplete home.
func (p newHome) writeFiles(dir string, key sig.Key, g *genesis.Genesis, given []setting) (err error) {
	files := []struct {
		name  string
		write func(path string) error
	}{
		{keyFile, func(path string) error { return sig.CreateKey(path, key) }},
		{lockFile, func(path string) error { return ordering.CreateLock(path, g.ID()) }},
		{configFile, func(path string) error {
			return durable.Create(path, writeConfig(defaultSettings().table(), given), 0o644)
		}},
		{genesisFile, func(path string) error { return durable.Create(path, g.Bytes(), 0o644) }},
	}
	skip := map[string]bool{
		keyFile:    p.hasKey,
		configFile: p.hasConfig,
		lockFile:   p.hasLock || !g.Produces(key.Public()), // only the orderer has a lock
	}
	var written []string
	defer func() {
		if err == nil {
			return
		}
		for _, path := range written {
			err = errors.Join(err, os.Remove(path))
		}
	}()
	for _, f := range files {
		if skip[f.name] {
			continue
		}
		path := filepath.Join(dir, f.name)
		if f.name == configFile && p.config != "" {
			path = p.config
		}
		if err := f.write(path); err != nil {
			return fmt.Errorf("making home: %w", err)
		}
		written = append(written, path)
		if err := chownToParent(path); err != nil {
			return fmt.Errorf("making home: %w", err)
		}
	}
	return nil
}

// chownToParent makes the owner of a file's directory the owner of the file. It does so only for root, who may create files in the
// home of a service that runs as another user.
func chownToParent(path string) error {
	if os.Geteuid() != 0 {
		return nil
	}
	dir, err := os.Stat(filepath.Dir(path))
	if err != nil {
		return err
	}
	if owner, ok := dir.Sys().(*syscall.Stat_t); ok {
		return os.Lchown(path, int(owner.Uid), int(owner.Gid))
	}
	return nil
}

// checkNotPackaged returns an error if home is the home of the service, and the service's package is installed. The package must
// create this directory: it sets the owner, and adds a link to the settings in /etc, which would otherwise have no effect.
func checkNotPackaged(home, serviceHome, packageScript string) error {
	if _, err := os.Stat(packageScript); err != nil || home != serviceHome {
		return nil
	}
	return cli.Refused(fmt.Errorf("the service's home %s has been deleted: create it again with sudo dpkg-reconfigure grapevine, and then repeat this command", home))
}

// checkNotServiceHome returns an error if root starts a peer in the home of the service, since the service's user could not write
// the files that root creates there.
func checkNotServiceHome(home, serviceHome, serviceUser string) error {
	if !isRootInServiceHome(home, serviceHome, serviceUser) {
		return nil
	}
	return cli.Refused(fmt.Errorf("%s is the home of the service: start the service with systemctl start grapevine, or the peer with sudo -u %s peer start --home %[1]s", home, serviceUser))
}

// isRootInServiceHome reports whether root uses the home of the service. A directory with the same path and another owner, as in a
// container, is not this home.
func isRootInServiceHome(home, serviceHome, serviceUser string) bool {
	dir, err := os.Stat(home)
	if err != nil || os.Geteuid() != 0 || filepath.Clean(home) != serviceHome {
		return false // if the home does not exist, loadHome returns the error
	}
	account, err := user.Lookup(serviceUser)
	if err != nil {
		return false // the service is not installed
	}
	stat, ok := dir.Sys().(*syscall.Stat_t)
	return ok && strconv.Itoa(int(stat.Uid)) == account.Uid
}
