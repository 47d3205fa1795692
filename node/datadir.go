package node

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"grapevine/durable"
	"grapevine/genesis"
	"grapevine/internal/files/diskwatch"
	"grapevine/internal/files/homefile"
	"grapevine/internal/files/homelock"
	"grapevine/ledger"
	"grapevine/p2p"
)

// Files in the data directory. Declare a new one in package homefile, which says whether backups have it.
const (
	ledgerDir  = homefile.Ledger
	journalDir = homefile.Journal
	resultsDir = homefile.Results
	lockFile   = homefile.Lock
)

// path returns the path of a file in the data directory, or "" if the node has no data directory.
func (n *Node) path(name string) string {
	if n.cfg.Dir == "" {
		return ""
	}
	return filepath.Join(n.cfg.Dir, name)
}

// openDir creates the data directory. If the directory exists, openDir checks that it belongs to this node's key: with
// another key the node would work, but it would be another peer of the network.
func (n *Node) openDir() error {
	if n.cfg.Dir == "" {
		return nil
	}
	if err := durable.MkdirAll(n.cfg.Dir, 0o755); err != nil {
		return fmt.Errorf("creating the data directory: %w", err)
	}
	if !homelock.IsHeld(n.cfg.Dir) {
		removeFailedCopies(n.cfg.Dir)
	}
	if err := n.holdHome(); err != nil {
		return fmt.Errorf("opening the data directory: %w", err)
	}
	for _, name := range []string{ledgerDir, journalDir, resultsDir, p2p.IncarnationFile} {
		if _, err := os.Lstat(n.path(name)); errors.Is(err, fs.ErrNotExist) {
			n.missingAtStart = append(n.missingAtStart, name)
		}
	}
	if _, err := n.cfg.checkOwner(); err != nil {
		return err
	}
	for _, name := range n.missingAtStart {
		if err := diskwatch.RemoveAll(n.path(name) + removedSuffix); err != nil {
			return fmt.Errorf("removing files of an earlier failed start: %w", err)
		}
	}
	return nil
}

// removedSuffix is appended to the names of files before removeCreated removes them.
const removedSuffix = ".refused"

// writeOwner records the peer ID of this node as the owner of the data directory. It is called after all parts have
// been opened.
func (n *Node) writeOwner() error {
	if n.cfg.Dir == "" {
		return nil
	}
	recorded, err := n.cfg.checkOwner()
	if recorded || err != nil {
		return err
	}
	if err := durable.Create(n.path(homefile.Owner), []byte(genesis.PeerID(n.cfg.Key.Public())+"\n"), 0o644); err != nil {
		return fmt.Errorf("recording the owner of the data directory: %w", err)
	}
	return nil
}

// removeCreated removes the files that a failed first start has created. This is necessary because the ledger and the
// journal belong to one network, and the start may have failed because the wrong network was configured. removeCreated
// keeps files that existed before the start. If another process has opened the ledger meanwhile, it keeps all files.
func (n *Node) removeCreated() error {
	if n.ledger == nil || !slices.Contains(n.missingAtStart, ledgerDir) {
		return nil
	}
	if n.disk.Check() != nil { // the files at these paths are no longer this node's
		return nil
	}
	release, err := ledger.Hold(n.path(ledgerDir))
	if err != nil {
		return nil // another process has opened the ledger
	}
	for _, name := range n.missingAtStart {
		// Rename the directory before removing it. The rename is atomic, so that after a crash no incomplete
		// directory has the original name.
		path := n.path(name)
		if _, statErr := os.Lstat(path); errors.Is(statErr, fs.ErrNotExist) {
			continue
		}
		err = errors.Join(err, durable.Rename(path, path+removedSuffix), diskwatch.RemoveAll(path+removedSuffix))
	}
	if err = errors.Join(err, release()); err != nil {
		return fmt.Errorf("removing the files of the failed start: %w", err)
	}
	return nil
}

// checkOwner returns an error if the data directory belongs to another key. The result recorded is true if the owner is
// recorded in the directory.
func (c Config) checkOwner() (recorded bool, err error) {
	self, path := genesis.PeerID(c.Key.Public()), filepath.Join(c.Dir, homefile.Owner)
	text, err := os.ReadFile(path)
	switch owner := strings.TrimSpace(string(text)); {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		return false, fmt.Errorf("reading the owner of the data directory: %w", err)
	case owner != self:
		return true, fmt.Errorf("%s is the directory of peer %s according to the file %s, but the key is that of peer %s: put back the key of %s; to start with this key, use another directory; if the key is correct and the file is wrong, remove the file",
			c.Dir, owner, path, self, owner)
	default:
		return true, nil
	}
	_, err = os.Stat(filepath.Join(c.Dir, lockFile))
	hasLock := err == nil
	if rules := c.initialState().Rules(); hasLock && !rules.Amendable() && !rules.IsOrderer(c.Key.Public()) {
		return false, fmt.Errorf("%s has an orderer's lock, but the key is that of peer %s, which is not the orderer: put back the orderer's key, or move the lock away", c.Dir, self)
	}
	return false, nil
}
