// Package newhome creates the files of a new home, also in a directory that has some of them already.
//
// This package is for contributors.
package newhome

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"grapevine/block/sig"
	"grapevine/durable"
	"grapevine/genesis"
	"grapevine/internal/files/homefile"
	"grapevine/internal/home/identity"
	"grapevine/internal/home/outdir"
	"grapevine/internal/home/witness"
	"grapevine/internal/text/errkind"
	"grapevine/internal/text/suggest"
	"grapevine/ordering"
)

// Dir is a directory in which a home can be created.
type Dir struct {
	Path      string
	Exists    bool // the directory exists; it may have an identity, its witness and a config.toml, but no other files
	HasKey    bool
	HasConfig bool
	HasLock   bool // Create writes no lock
	IsNewKey  bool // the key for Create has just been generated, and gets a witness
	// AppGenesis is the content of the application's genesis, which Create writes unless it is nil.
	AppGenesis []byte
	config     string // path of the file to create, if config.toml is a link to a file that does not exist
}

// Inspect checks that a home can be created in a directory, and finds the files that the directory already has.
func Inspect(home string) (Dir, error) {
	p := Dir{Path: filepath.Clean(home)}
	entries, err := os.ReadDir(home)
	if errors.Is(err, fs.ErrNotExist) {
		if _, err := os.Lstat(home); err == nil {
			return p, errkind.Refusedf("home %s is a symbolic link to a directory that does not exist: create that directory, or name another home", home)
		}
		return p, checkNotPackaged(p.Path, ServiceHome, servicePackage)
	}
	if err != nil {
		return p, errkind.Refusedf("home %s: %w", home, err)
	}
	p.Exists = true
	other := ""
	for _, e := range entries {
		switch name := e.Name(); {
		case name == homefile.Key:
			p.HasKey = true
		case name == homefile.Config:
			if err := p.inspectConfig(); err != nil {
				return p, err
			}
		case name == homefile.Witness, name == homefile.Witness+durable.Unfinished, homefile.IsLitter(name):
		default:
			other = name
		}
	}
	switch {
	case other == "":
		return p, nil
	case p.HasKey:
		return p, errkind.Refusedf("home %s already belongs to a peer%s, and nothing was changed: start the peer with peer start --home %s, or name another directory", home, ownerText(p.Path), suggest.Quote(home))
	}
	return p, errkind.Refusedf("home %s has other files (%s, …): name a new directory", home, other)
}

// ownerText returns the ID of the peer that a home belongs to, in parentheses after a space. It returns "" if the key cannot be read.
func ownerText(home string) string {
	key, err := identity.Load(filepath.Join(home, homefile.Key))
	if err != nil {
		return ""
	}
	return fmt.Sprintf(" (%s)", genesis.PeerID(key.Public()))
}

// inspectConfig finds out whether config.toml exists. It may be a link to a file that does not exist yet: the Debian package keeps
// the settings in /etc.
func (p *Dir) inspectConfig() error {
	path := filepath.Join(p.Path, homefile.Config)
	if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
		p.HasConfig = err == nil
		return err
	}
	target, err := os.Readlink(path)
	if err != nil {
		return err
	}
	if !filepath.IsAbs(target) {
		target = filepath.Join(p.Path, target)
	}
	p.config = target
	return nil
}

// Create creates the home completely, or not at all. Config is the content of config.toml. If the directory exists, Create writes the files into it, since
// a mount point cannot be replaced. Otherwise it writes them into a temporary directory, and renames that.
func (p Dir) Create(key sig.Key, g *genesis.Genesis, config []byte) error {
	if p.Exists {
		return p.writeFiles(p.Path, key, g, config)
	}
	if err := durable.MkdirAll(filepath.Dir(p.Path), 0o755); err != nil {
		return fmt.Errorf("making home: %w", err)
	}
	tmp, err := os.MkdirTemp(filepath.Dir(p.Path), ".peer-init-*") // mode 0700
	if err != nil {
		return fmt.Errorf("making home: %w", err)
	}
	defer os.RemoveAll(tmp)
	if err := p.writeFiles(tmp, key, g, config); err != nil {
		return err
	}
	if err := durable.Rename(tmp, p.Path); err != nil {
		return fmt.Errorf("making home: %w", err)
	}
	return nil
}

// writeFiles writes the missing files into dir. If one of them fails, it removes the others again. It writes the
// genesis last, so that no peer can start with an incomplete home.
func (p Dir) writeFiles(dir string, key sig.Key, g *genesis.Genesis, config []byte) (err error) {
	files := []struct {
		name  string
		write func(path string) error
	}{
		{homefile.Key, func(path string) error { return identity.Create(path, key) }},
		{homefile.Witness, func(string) error { return witness.Write(dir, key.Public()) }},
		{homefile.Lock, func(path string) error { return ordering.CreateLock(path, g.ID()) }},
		{homefile.Config, func(path string) error {
			return durable.Create(path, config, 0o644)
		}},
		{homefile.AppGenesis, func(path string) error { return durable.Create(path, p.AppGenesis, 0o644) }},
		{homefile.Genesis, func(path string) error { return durable.Create(path, g.Bytes(), 0o644) }},
	}
	skip := map[string]bool{
		homefile.Key:        p.HasKey,
		homefile.Witness:    !p.IsNewKey,
		homefile.Config:     p.HasConfig,
		homefile.AppGenesis: p.AppGenesis == nil,
		homefile.Lock:       p.HasLock || !g.Produces(key.Public()), // only the orderer has a lock
	}
	if !p.HasKey { // a key that has left this directory may have voted elsewhere
		if err := witness.Drop(dir); err != nil {
			return fmt.Errorf("making home: %w", err)
		}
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
		if f.name == homefile.Config && p.config != "" {
			path = p.config
		}
		if err := f.write(path); err != nil {
			return fmt.Errorf("making home: %w", err)
		}
		written = append(written, path)
		if err := outdir.ChownToParent(path); err != nil {
			return fmt.Errorf("making home: %w", err)
		}
	}
	return nil
}

// MayHaveVoted reports whether a home lacks the witness that its key has never voted.
func (p Dir) MayHaveVoted(key sig.Key) bool {
	exists, err := witness.Exists(p.Path, key.Public())
	return err != nil || !exists
}

// CreateIdentity creates a key, and writes it and its witness into a home directory without a key.
func CreateIdentity(home string) (sig.Key, error) {
	p, err := Inspect(home)
	if err != nil {
		return sig.Key{}, err
	}
	path := filepath.Join(p.Path, homefile.Key)
	if p.HasKey {
		key, err := identity.Load(path)
		if err != nil {
			return sig.Key{}, err
		}
		return sig.Key{}, errkind.Refusedf("home %s has an identity already, that of peer %s: name another directory, or continue with peer init --home %s", home, genesis.PeerID(key.Public()), suggest.Quote(home))
	}
	key := sig.Generate()
	if !p.Exists {
		if err := durable.MkdirAll(filepath.Dir(p.Path), 0o755); err != nil {
			return sig.Key{}, fmt.Errorf("making home: %w", err)
		}
		if err := durable.MkdirAll(p.Path, 0o700); err != nil {
			return sig.Key{}, fmt.Errorf("making home: %w", err)
		}
	}
	if err := sig.CreateKey(path, key); err != nil {
		return sig.Key{}, err
	}
	if err := outdir.ChownToParent(path); err != nil {
		return sig.Key{}, err
	}
	return key, witness.Write(p.Path, key.Public())
}

// ConfigPath returns the path at which config.toml has to be created in a directory, or "" if the file exists.
func ConfigPath(home string) (string, error) {
	p, path := Dir{Path: home}, filepath.Join(home, homefile.Config)
	if _, err := os.Lstat(path); errors.Is(err, fs.ErrNotExist) {
		return path, nil
	} else if err != nil {
		return "", err
	}
	err := p.inspectConfig()
	return p.config, err
}
