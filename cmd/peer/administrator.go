package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"syscall"

	"grapevine/block/sig"
	"grapevine/cmd/internal/cli"
	"grapevine/durable"
	"grapevine/genesis"
	"grapevine/internal/admin/change"
	"grapevine/internal/home/outdir"
)

// administratorKey is the key that peer init uses for the administrator of a new network, if --administrator names none.
type administratorKey struct {
	path    string
	key     sig.Key
	existed bool // the file exists already; otherwise create writes it
}

// checkAdministrators returns an error for contradictory flags.
func (d *networkDefinition) checkAdministrators() error {
	switch {
	case d.fixedRules && len(d.administrators) > 0:
		return cli.Usagef("--administrator with --fixed-rules: administrators change the rules, so use only one of them")
	case d.fixedRules && d.threshold > 0:
		return cli.Usagef("--administrator-threshold with --fixed-rules: the network has no administrators, so use only one of them")
	}
	return nil
}

// administration returns the administrators of a new network, as its genesis has them.
func (d *networkDefinition) administration() genesis.Administrators {
	ids := d.administratorIDs
	if len(ids) == 0 {
		return genesis.Administrators{}
	}
	return genesis.Administrators{Keys: ids, Threshold: cmp.Or(d.threshold, change.Majority(len(ids)))}
}

// findAdministrators finds the IDs of the new network's administrators. If --administrator names none, there is one, whose key is
// returned. The caller must create it before the home.
func (d *networkDefinition) findAdministrators(warnings io.Writer, home string) (*administratorKey, error) {
	if d.path != "" || d.fixedRules {
		return nil, nil
	}
	var err error
	d.administratorIDs, d.administratorKeys, err = readAdministrators("administrator", d.administrators, warnings)
	if err != nil || len(d.administratorIDs) > 0 {
		return nil, err
	}
	a, err := newAdministratorKey(home)
	if err != nil {
		return nil, err
	}
	d.administratorIDs, d.administratorKeys = []string{genesis.PeerID(a.key.Public())}, []change.Key{{Key: a.key, Path: a.path}}
	return a, nil
}

// findAdministratorsOrNone is like findAdministrators. If no key can be kept beside the home, it writes a warning, and the network
// has no administrators at first, as in earlier releases.
func (d *networkDefinition) findAdministratorsOrNone(w io.Writer, home string) (*administratorKey, error) {
	key, err := d.findAdministrators(w, home)
	if errors.As(err, new(noKeyPlace)) && d.threshold == 0 {
		fmt.Fprintf(w, "the network has no administrators, and its rules cannot change before peer chain upgrade: %v\n", err)
		return nil, nil
	}
	return key, err
}

// readAdministrators is change.ReadAdministrators for values whose paths may begin with ~.
func readAdministrators(flag string, values []string, warnings io.Writer) (ids []string, keys []change.Key, err error) {
	var names []string
	for _, value := range values {
		if err := cli.Paths(&names).Set(value); err != nil {
			return nil, nil, cli.Usagef("--%s %s: %w", flag, value, err)
		}
	}
	return change.ReadAdministrators(flag, names, warnings)
}

// warnUnproven warns if the administrators of a new network could not change its rules with the keys that the command has seen.
func (d *networkDefinition) warnUnproven(w io.Writer) {
	if len(d.administratorKeys) < d.administration().Threshold {
		fmt.Fprintln(w, "an administrator's ID does not prove that its key exists, and if IDs are mistyped the rules can never change: before the network is used, let each administrator compare the ID in genesis.json with what peer key show --file prints")
	}
}

// newAdministratorKey returns the key for the administrator of a network whose first peer has a home. The file is beside the home:
// whoever gets the home, or a copy of it, must not get the key. If the file exists, its key is used, since an earlier run may have
// been interrupted.
func newAdministratorKey(home string) (*administratorKey, error) {
	if base := filepath.Base(home); base == "." || base == ".." {
		absolute, err := filepath.Abs(home)
		if err != nil {
			return nil, err
		}
		home = absolute
	}
	dir := filepath.Dir(home)
	a := &administratorKey{path: filepath.Join(dir, filepath.Base(home)+"-administrator.key")}
	if dir == home {
		return nil, noKeyPlace{a.path, "there is no directory beside the home"}
	}
	key, err := sig.LoadKey(a.path)
	switch {
	case err == nil:
		a.key, a.existed = key, true
		return a, nil
	case !errors.Is(err, fs.ErrNotExist):
		return nil, cli.Refused(fmt.Errorf("the key of the network's administrator would be in %s, and this file has no key: move it away, or name another administrator with --administrator: %w", a.path, err))
	case isTemporaryBeside(home, dir):
		return nil, noKeyPlace{a.path, dir + " is on another file system than the home, and is deleted with the container or at a restart"}
	case !mayCreateFiles(dir):
		return nil, noKeyPlace{a.path, "the user may not create files in " + dir}
	}
	a.key = sig.Generate()
	return a, nil
}

// noKeyPlace is the error if the key of an administrator cannot be kept beside the home.
type noKeyPlace struct{ path, reason string }

func (e noKeyPlace) Error() string {
	return fmt.Sprintf("the key of an administrator cannot be in %s: %s. Create a key elsewhere with peer key new --file FILE, and name its ID with --administrator", e.path, e.reason)
}

// mayCreateFiles reports whether the user may create files in a directory. If the directory does not exist, it is created with the
// home.
func mayCreateFiles(dir string) bool {
	const writable = 2 // W_OK of access(2)
	err := syscall.Access(dir, writable)
	return err == nil || errors.Is(err, fs.ErrNotExist)
}

// create writes the key, unless the file exists.
func (a *administratorKey) create() error {
	if a.existed {
		return nil
	}
	if err := durable.MkdirAll(filepath.Dir(a.path), 0o755); err != nil {
		return fmt.Errorf("making home: %w", err)
	}
	if err := sig.CreateKey(a.path, a.key); err != nil {
		return err
	}
	return outdir.ChownToParent(a.path)
}

// The file systems whose files are deleted with a container, or at a restart of the machine, by their numbers on Linux.
const (
	overlayFS = 0x794c7630
	tmpFS     = 0x01021994
)

// isTemporaryBeside reports whether a file in dir is deleted earlier than the home, as in a container whose home is a volume.
func isTemporaryBeside(home, dir string) bool {
	var atHome, atDir syscall.Stat_t
	var fs syscall.Statfs_t
	if syscall.Stat(home, &atHome) != nil || syscall.Stat(dir, &atDir) != nil || syscall.Statfs(dir, &fs) != nil {
		return false // the home does not exist yet, and will be in dir
	}
	kind := uint32(fs.Type)
	return atHome.Dev != atDir.Dev && (kind == overlayFS || kind == tmpFS)
}
