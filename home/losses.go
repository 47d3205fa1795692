package home

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"

	"grapevine/internal/files/homefile"
	"grapevine/internal/text/errkind"
)

// These checks keep a home that has lost data from replacing a backup that still has it.

// lostLedgerWarnings returns a warning if the home has lost its ledger, or the blocks after a height. The ledger may lack the last signed
// block, but not its parent, unless a recovery has replaced the orderer and left its blocks out.
func (b *backup) lostLedgerWarnings(ctx context.Context, height uint64) ([]string, error) {
	path := filepath.Join(b.peer.Dir, homefile.Ledger)
	switch {
	case height == 0 && isMissing(path) && (hasRun(b.peer.Dir) || b.lock.height > 0):
		return []string{"the backup has no blocks, since " + path + " is missing although the peer has run"}, nil
	case b.lock.height <= height+1:
		return nil, nil
	case height == 0:
		return []string{fmt.Sprintf("the backup has no blocks, since %s has none although the orderer has signed block %d", path, b.lock.height)}, nil
	}
	state, err := stateAt(ctx, b.options.Chain, b.peer.Genesis, b.height)
	if err != nil || state.SoloSince(b.peer.Key.Public()) == 0 {
		return nil, err
	}
	return []string{fmt.Sprintf("the backup lacks blocks, since %s ends at height %d although the orderer has signed block %d", path, height, b.lock.height)}, nil
}

// checkLockKept returns an error if the only orderer has lost the lock that the last backup has, or has an older one. One of several
// orderers needs no lock, nor does one that has signed nothing since a change has made it the only one.
func (b *backup) checkLockKept(ctx context.Context) error {
	if !b.lastLock.exists || b.lock.exists && b.lock.height >= b.lastLock.height {
		return nil
	}
	state, err := stateAt(ctx, b.options.Chain, b.peer.Genesis, b.height)
	if err != nil {
		return err
	}
	if since := state.SoloSince(b.peer.Key.Public()); since == 0 || since > max(b.height, b.lastLock.height, 1) {
		return nil
	}
	path, tarPath := filepath.Join(b.peer.Dir, homefile.Lock), filepath.Join(b.dir, homefile.BackupTar)
	if b.lock.exists {
		return errkind.Invalidf("%s is at height %d, and older than the lock at height %d in %s, which was not replaced: stop the orderer, and put that lock back; if you have reset the lock on purpose, repeat the command when the chain has reached height %[3]d", path, b.lock.height, b.lastLock.height, tarPath)
	}
	return errkind.Invalidf("%s is missing, and the last backup has it, so %s was not replaced: put the lock back or start the orderer once with --reset-lock; if this peer is no orderer any more, delete %[2]s", path, tarPath)
}

// checkJournalKept returns an error if the home has lost the journal that the last backup has. A peer never deletes its last segment.
func (b *backup) checkJournalKept() error {
	if !slices.ContainsFunc(b.lastParts, isSegment) || slices.ContainsFunc(b.copied, isSegment) {
		return nil
	}
	return errkind.Invalidf("the journal %s is missing, and the last backup has it, so %s was not replaced: stop the peer, and put the journal back from that file; a start without it gives up the pending transactions",
		filepath.Join(b.peer.Dir, homefile.Journal), filepath.Join(b.dir, homefile.BackupTar))
}

// warnOfDropped adds a warning for each optional part that the last backup has, and the home does not. The operator may have deleted it on
// purpose, so that a restore must not bring it back. It also warns of a lost journal that no backup has.
func (b *backup) warnOfDropped() {
	if path := filepath.Join(b.peer.Dir, homefile.Journal); isMissing(path) && hasRun(b.peer.Dir) {
		b.warnings = append(b.warnings, path+" is missing although the peer has run, so the backup has no pending transactions")
	}
	for _, name := range []string{homefile.Config, homefile.Evidence, homefile.Neighbours, homefile.Tokens, homefile.TLSCert, homefile.TLSKey, homefile.ClientCA} {
		if slices.Contains(b.lastParts, name) && !slices.Contains(b.copied, name) {
			b.warnings = append(b.warnings, filepath.Join(b.peer.Dir, name)+" is missing, so the backup no longer has it")
		}
	}
}

// checkNothingLost returns an error if a backup would have fewer blocks than the last one, or the journal of a peer that is behind it.
func (b *backup) checkNothingLost(m manifest) error {
	height := min(m.Height, b.height)
	switch last := b.last; {
	case last == nil || height >= last.Height && (last.First == 0 || m.First <= last.First):
		return nil
	case len(b.missing) > 0:
		return errkind.Invalidf("%s missing from the backup, and this peer does not have all these blocks: put back a copy, or delete %s to continue without them", enumerate(b.missing), homefile.BackupTar)
	default:
		return errkind.Refusedf("the backup in %s reaches height %d, and this peer only height %d: wait until it has caught up, or name another directory", b.dir, last.Height, height)
	}
}
