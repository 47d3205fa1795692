package outdir

import (
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"grapevine/internal/files/diskwatch"
	"grapevine/internal/files/homefile"
)

// Owner is the user and group of a file. The zero value is root.
type Owner struct{ uid, gid int }

// OwnerOf returns the owner of a file or directory.
func OwnerOf(path string) (Owner, error) {
	info, err := os.Stat(path)
	if err != nil {
		return Owner{}, err
	}
	return ownerIn(info), nil
}

func ownerIn(info fs.FileInfo) Owner {
	stat, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return Owner{}
	}
	return Owner{int(stat.Uid), int(stat.Gid)}
}

// IsServedByRoot reports whether this process is root's, and o is another user, who must not gain root's access to other files by it.
func (o Owner) IsServedByRoot() bool { return os.Geteuid() == 0 && o.uid != 0 }

// MayRead reports whether the mode of a file lets o read it.
func (o Owner) MayRead(info fs.FileInfo) bool { return o.may(info, 0o4) }

// may reports whether the mode of a file gives o a permission, which is one of the three bits for others.
func (o Owner) may(info fs.FileInfo, permission fs.FileMode) bool {
	file := ownerIn(info)
	return file.uid == o.uid || file.gid == o.gid && info.Mode()&(permission<<3) != 0 || info.Mode()&permission != 0
}

// MayReach reports whether the modes of the directories above a file let o search them. It follows links, and assumes that o may search
// the directory home and those above it.
func (o Owner) MayReach(path, home string) bool {
	path, err := resolve(path)
	if err != nil {
		return false
	}
	if home, err = resolve(home); err != nil {
		return false
	}
	for dir := filepath.Dir(path); ; dir = filepath.Dir(dir) {
		if below, err := filepath.Rel(dir, home); err == nil && filepath.IsLocal(below) { // at the latest for the root directory
			return true
		}
		if info, err := os.Stat(dir); err != nil || !o.may(info, 0o1) {
			return false
		}
	}
}

// resolve returns an absolute path without links.
func resolve(path string) (string, error) {
	path, err := diskwatch.Abs(path)
	if err != nil {
		return "", err
	}
	return filepath.EvalSymlinks(path)
}

// BelongsToRoot reports whether root is the owner of a file.
func BelongsToRoot(info fs.FileInfo) bool { return ownerIn(info).uid == 0 }

// Give makes o the owner of a file. It does so only for root, who may create files for a service that runs as another user.
func (o Owner) Give(path string) error {
	if os.Geteuid() != 0 {
		return nil
	}
	return os.Lchown(path, o.uid, o.gid)
}

// ChownToParent gives a file, or a directory with all that it contains, to the owner of its parent directory: see Owner.Give.
func ChownToParent(path string) error {
	if os.Geteuid() != 0 {
		return nil
	}
	owner, err := OwnerOf(filepath.Dir(path))
	if err != nil {
		return err
	}
	return walk(path, owner.Give)
}

// walk calls use for a path, and for all that it contains. It follows no symbolic link, and skips the directories of the operating system.
func walk(root string, use func(path string) error) error {
	return filepath.WalkDir(root, func(path string, e fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if path != root && e.IsDir() && homefile.IsLitter(e.Name()) {
			return fs.SkipDir
		}
		return use(path)
	})
}

// KeepOwner returns a function that gives all that a directory contains by then to its present owner, or if it does not exist yet, to the
// owner of its parent: see Owner.Give.
func KeepOwner(dir string) func() error {
	owner, err := OwnerOf(dir)
	return func() error {
		if err != nil {
			return ChownToParent(dir)
		}
		return walk(dir+string(filepath.Separator), owner.Give) // dir itself may be a link
	}
}
