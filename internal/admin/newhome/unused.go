package newhome

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/durable"
	"grapevine/genesis"
	"grapevine/internal/files/homefile"
	"grapevine/internal/home/identity"
	"grapevine/internal/home/outdir"
	"grapevine/ordering"
)

// Unused is a complete home whose key was made for it, and whose peer has never started. Its network can still be
// replaced, since the key has signed nothing.
type Unused struct {
	Path    string
	Key     sig.Key
	Genesis *genesis.Genesis
}

// setupFiles are the files that commands write before the first start.
var setupFiles = []string{
	homefile.Key, homefile.Witness, homefile.Config, homefile.Genesis, homefile.AppGenesis, homefile.Lock,
	homefile.Tokens, homefile.Secured, homefile.TLSCert, homefile.TLSKey, homefile.ClientCA,
}

// FindUnused returns the unused home in a directory. In any doubt it returns nil.
func FindUnused(home string) *Unused {
	isOther := func(e fs.DirEntry) bool {
		return !slices.Contains(setupFiles, e.Name()) && !homefile.IsLitter(e.Name())
	}
	entries, err := os.ReadDir(home)
	if err != nil || slices.ContainsFunc(entries, isOther) {
		return nil
	}

	key, err := identity.Load(filepath.Join(home, homefile.Key))
	if err != nil || (Dir{Path: home}).MayHaveVoted(key) {
		return nil
	}
	g, err := genesis.Load(filepath.Join(home, homefile.Genesis))
	if err != nil {
		return nil
	}

	if homefile.Exists(home, homefile.Lock) {
		signed, err := ordering.VerifyLock(filepath.Join(home, homefile.Lock), g.ID(), chain.AtGenesis(g).Tip)
		if err != nil || signed > 0 {
			return nil
		}
	}
	return &Unused{Path: filepath.Clean(home), Key: key, Genesis: g}
}

// ReplaceNetwork replaces the genesis, and the files that depend on it. AppGenesis is nil if the network has none.
func (u *Unused) ReplaceNetwork(g *genesis.Genesis, appGenesis []byte) error {
	// The old lock goes first and the new one comes last, so that no crash leaves a lock of another network.
	for _, name := range []string{homefile.Lock, homefile.AppGenesis} {
		if err := os.RemoveAll(filepath.Join(u.Path, name)); err != nil {
			return err
		}
	}
	if appGenesis != nil {
		if err := replace(filepath.Join(u.Path, homefile.AppGenesis), appGenesis); err != nil {
			return err
		}
	}
	if err := replace(filepath.Join(u.Path, homefile.Genesis), g.Bytes()); err != nil {
		return err
	}
	if !g.Produces(u.Key.Public()) {
		return nil
	}

	lock := filepath.Join(u.Path, homefile.Lock)
	if err := ordering.CreateLock(lock, g.ID()); err != nil {
		return err
	}
	return outdir.ChownToParent(lock)
}

// ReplaceConfig replaces config.toml, or the file to which it links.
func (u *Unused) ReplaceConfig(config []byte) error {
	path, err := filepath.EvalSymlinks(filepath.Join(u.Path, homefile.Config))
	if err != nil {
		return err
	}
	return replace(path, config)
}

func replace(path string, content []byte) error {
	if err := durable.Replace(path, content, 0o644); err != nil {
		return err
	}
	return outdir.ChownToParent(path)
}
