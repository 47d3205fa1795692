// Package homefile declares the names of the files in a peer's home, and which of them a backup has.
//
// This package is for contributors.
package homefile

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// The entries of a home. Each has a row in Entries.
const (
	Genesis     = "genesis.json"
	AppGenesis  = "app-genesis.json"
	Key         = "identity.key"
	Config      = "config.toml"
	Owner       = "peer-id"
	Ledger      = "ledger"
	Journal     = "journal"
	Results     = "results"
	Snapshots   = "snapshots"
	Restoring   = "app-restoring"
	Lock        = "orderer.lock"
	LockUsed    = Lock + ".used"
	VoteLog     = "orderer.wal" // of one of several orderers, with BFT or Raft
	LogUsed     = VoteLog + ".used"
	Witness     = "never-voted"
	Evidence    = "evidence"
	Neighbours  = "neighbours"
	Incarnation = "incarnation"
	Alone       = "alone"
	Restored    = "restored"
	RestoredAt  = Restored + ".height"
	Founders    = "founders"
	Cookie      = "api.cookie"
	Tokens      = "api.tokens"
	Secured     = "api.secured"
	TLSCert     = "api.crt"
	TLSKey      = "api.key"
	ClientCA    = "api-clients.crt"
	ABCINotes   = "abci.notes"

	GatewayKey   = "gateway.key"
	GatewayIndex = "gateway-index"
)

// LedgerLock is the file in the directory Ledger that a process locks while it has the ledger open.
const LedgerLock = "process.lock"

// The files in the directory Results that record a verdict on the application.
const (
	Diverged     = "diverged"
	Contradicted = "contradicted"
	Refused      = "refused"
	Disputed     = "disputed"
)

// Verdicts lists those files.
var Verdicts = []string{Contradicted, Disputed, Diverged, Refused}

// Unreadable is the file in the directory Snapshots that records a failed restore.
const Unreadable = "unreadable"

// SegmentSuffix ends the names of the files in the directory Journal.
const SegmentSuffix = ".journal"

// Entry is a file or directory of a home.
type Entry struct {
	Name    string
	Omitted string // the reason why a backup does not have it; "": a backup has it
}

// Entries lists everything that peer init or a node writes into a home.
var Entries = []Entry{
	{Name: Genesis},
	{Name: AppGenesis},
	{Name: Key},
	{Name: Config},
	{Name: Ledger},
	{Name: Journal},
	{Name: Snapshots},
	{Name: Results},
	{Name: Lock},
	{Name: Evidence},
	{Name: Neighbours},
	{Name: Tokens},
	{Name: Secured},
	{Name: TLSCert},
	{Name: TLSKey},
	{Name: ClientCA},
	{Name: GatewayKey},
	{Owner, "a restore or the first start derives it from the key"},
	{VoteLog, "an orderer with an old copy would not know that it has forgotten what it signed since"},
	{LockUsed, "it matters only if the lock is lost, which the backup has"},
	{LogUsed, "a restored orderer does not count as new anyway"},
	{GatewayIndex, "the gateway builds it again from the blocks and their results"},
	{Witness, "the key may have voted since the backup"},
	{Incarnation, "the clock gives a higher one"},
	{Alone, "a restored orderer must wait for other peers, since its lock may be old"},
	{Restored, "a restore writes it"},
	{RestoredAt, "it belongs to an earlier restore"},
	{Founders, "the deployment writes it again"},
	{ABCINotes, "it describes the application, whose state is no part of a backup"},
	{Restoring, "it describes the application's own files, which are no part of a backup"},
	{Cookie, "each start writes a new one"},
}

// IsLitter reports whether an operating system, and not a person or a peer, has put an entry of this name into a directory.
func IsLitter(name string) bool {
	switch name {
	case "lost+found", ".DS_Store", ".Spotlight-V100", ".Trashes", ".fseventsd", ".TemporaryItems":
		return true
	}
	// macOS keeps the attributes of a file in ._NAME, and Kubernetes the files of a mounted Secret in ..data.
	return strings.HasPrefix(name, "._") || strings.HasPrefix(name, "..")
}

// The files of a backup, besides its archives.
const (
	// BackupTar has all entries of the home but the ledger, the snapshots and the results.
	BackupTar = "home.tar"
	// BackupMarkPrefix, followed by a peer ID, names an empty file. It identifies the backup also if BackupTar is lost or damaged.
	BackupMarkPrefix = "backup-of-"
)

// IsBackup reports whether a path is a directory into which a backup was written.
func IsBackup(path string) bool {
	entries, _ := os.ReadDir(path) // whoever reads the path next reports the error
	return slices.ContainsFunc(entries, func(e fs.DirEntry) bool {
		return e.Name() == BackupTar || strings.HasPrefix(e.Name(), BackupMarkPrefix)
	})
}

// Exists reports whether a file or directory exists in a peer's home directory.
func Exists(home, name string) bool {
	_, err := os.Stat(filepath.Join(home, name))
	return err == nil
}

// OldInfix and a number follow the name of a file that was set aside.
const OldInfix = ".old-"

// AsidePath returns the path in a directory under which an entry can be set aside.
func AsidePath(dir, name string) string {
	for number := 1; ; number++ {
		path := filepath.Join(dir, fmt.Sprint(name, OldInfix, number))
		if _, err := os.Lstat(path); err != nil {
			return path
		}
	}
}

// DataIn returns the entries of the directory Ledger, Results or Snapshots that a reset sets aside. It omits what belongs to a volume,
// what is set aside already, and the file Unreadable.
func DataIn(dir string) ([]fs.DirEntry, error) {
	entries, err := os.ReadDir(dir)
	return slices.DeleteFunc(entries, func(e fs.DirEntry) bool {
		name := e.Name()
		isForeign := IsLitter(name) || strings.HasPrefix(name, ".")
		return isForeign || strings.Contains(name, OldInfix) || name == Unreadable
	}), err
}
