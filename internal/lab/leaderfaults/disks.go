package leaderfaults

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"grapevine/durable"
	"grapevine/testnet/local"
)

// The directories of a disk.
const (
	liveHome = "home"
	oldCopy  = "old"
	twinCopy = "twin"
)

// imageSize is the size of a disk's sparse image.
const imageSize = 8 << 30

// disk is a directory with an orderer's home and copies of it. If it may hang, it is an ext4 file system of its own on a loop device.
// The peer's home is a link to it. The peer's log stays outside, so that only the node's own writes hang.
type disk struct {
	peer    local.Peer
	dir     string
	mounted bool
}

func (d *disk) path(name string) string { return filepath.Join(d.dir, name) }
func (d *disk) image() string           { return d.dir + ".img" }

// create creates the disk, and moves the home there.
func (d *disk) create(mayHang bool) error {
	if err := os.Mkdir(d.dir, 0o700); err != nil {
		return err
	}
	if mayHang {
		if err := d.mount(); err != nil {
			return fmt.Errorf("a hung disk takes Linux, root and a free loop device: %w", err)
		}
	}
	if err := errors.Join(os.WriteFile(d.dir+".log", nil, 0o644), os.Symlink(d.dir+".log", d.peer.Log())); err != nil {
		return err
	}
	if err := command("mv", d.peer.Home, d.path(liveHome)); err != nil {
		return err
	}
	return os.Symlink(d.path(liveHome), d.peer.Home)
}

func (d *disk) mount() error {
	if err := errors.Join(os.WriteFile(d.image(), nil, 0o600), os.Truncate(d.image(), imageSize)); err != nil {
		return err
	}
	if err := command("mkfs.ext4", "-q", "-E", "assume_storage_prezeroed=1", d.image()); err != nil {
		return err
	}
	err := command("mount", "-o", "loop", d.image(), d.dir)
	d.mounted = err == nil
	return err
}

func (d *disk) close(keepImage bool) error {
	if !d.mounted {
		return nil
	}
	if err := command("umount", d.dir); err != nil || keepImage {
		return err
	}
	return os.Remove(d.image())
}

// whileFrozen lets all writes to the disk wait until do has returned.
func (d *disk) whileFrozen(do func() error) error {
	if !d.mounted { // fsfreeze would freeze the file system that has the directory
		return fmt.Errorf("%s is no file system of its own", d.dir)
	}
	if err := command("fsfreeze", "--freeze", d.dir); err != nil {
		return err
	}
	return errors.Join(do(), command("fsfreeze", "--unfreeze", d.dir))
}

// copyHome copies the home as an image of a machine would. The process must be paused.
func (d *disk) copyHome(name string) error {
	return command("cp", "-a", d.path(liveHome), d.path(name))
}

// swapHome exchanges the home and its old copy.
func (d *disk) swapHome() error {
	const between = "between"
	for _, move := range [][2]string{{liveHome, between}, {oldCopy, liveHome}, {between, oldCopy}} {
		if err := durable.Rename(d.path(move[0]), d.path(move[1])); err != nil {
			return err
		}
	}
	return nil
}

func command(name string, args ...string) error {
	if out, err := exec.Command(name, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s %s: %w: %s", name, strings.Join(args, " "), err, strings.TrimSpace(string(out)))
	}
	return nil
}
