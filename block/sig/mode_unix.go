//go:build unix

package sig

import (
	"errors"
	"io/fs"
	"syscall"
)

// withoutModes is the advice for a USB stick, on which chmod has no effect.
const withoutModes = "; mount a file system without modes, such as FAT, with umask=077"

// checkMode returns an error if the mode of a key file gives access to other users than the owner. If the owner is root, the
// file's group may have access, as with ssh and PostgreSQL. This is necessary for a Kubernetes Secret in a pod that does not
// run as root, and so cannot change the mode.
func checkMode(info fs.FileInfo) error {
	stat, ok := info.Sys().(*syscall.Stat_t)
	switch mode, ownedByRoot := info.Mode().Perm(), ok && stat.Uid == 0; {
	case mode&0o007 != 0 && ownedByRoot:
		return errors.New("everybody can read the secret: run chmod 600 on it, or give its volume defaultMode: 0400 if it is a Secret of Kubernetes" + withoutModes)
	case mode&0o007 != 0:
		return errors.New("everybody can read the secret: run chmod 600 on it" + withoutModes)
	case mode&0o070 != 0 && !ownedByRoot:
		return errors.New("its group can read the secret: run chmod 600 on it; if a pod's fsGroup sets the mode anew at each start, give the pod fsGroupChangePolicy: OnRootMismatch")
	}
	return nil
}
