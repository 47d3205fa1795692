package home

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"grapevine/archive"
	"grapevine/block"
	"grapevine/durable"
	"grapevine/genesis"
	"grapevine/internal/files/homefile"
	"grapevine/internal/home/identity"
	"grapevine/internal/home/outdir"
	"grapevine/internal/text/errkind"
	"grapevine/internal/text/textfile"
	"grapevine/node"
)

// BackupOptions are the options of Backup. The zero value is valid.
type BackupOptions struct {
	// Chain is the chain of the peer, if it runs in this process: see node.Node.Chain. Nil means the ledger in the home, or the API of
	// the peer if another process runs it.
	Chain archive.Source
	// AllowNoChain makes Backup succeed although the peer keeps too few blocks for its chain to be restored.
	AllowNoChain bool
	// AllowNoState makes Backup succeed although it cannot rebuild the application's state. AllowNoChain implies it.
	AllowNoState bool
	// Progress is called after each block that is written.
	Progress func(done, total uint64)
}

// Backup writes a peer into a directory: its key, genesis, settings, pending transactions, the orderer's lock, the chain, and the
// application's results and newest certified snapshot. Of the configuration it uses Key, Genesis, Dir, API and SnapshotInterval. The
// peer may be running, and its home may be read-only. If root calls Backup, the files belong to the owner of the home, provided that
// the home has the key.
//
// If the directory has a backup of the peer, Backup checks all its parts, writes missing ones again, and adds the new blocks. If it fails or
// is killed, the last backup remains valid. The error matches ErrRefused if the directory has the backup of another peer, lies in a home,
// or is being written by another backup. It matches ErrInvalid if a part is damaged.
//
// If the peer keeps too few blocks for its chain to be restored, or has lost its ledger or blocks that it has signed as the only orderer,
// Backup writes all that there is, so that later updates can complete the chain. Unless BackupOptions.AllowNoChain is set, it then returns
// an error that matches ErrRefused.
//
// A backup with neither a snapshot nor block 1 cannot rebuild an application's state. That is a warning. If the peer takes snapshots,
// it is also an error that matches ErrRefused: see BackupOptions.AllowNoState.
func Backup(ctx context.Context, peer node.Config, dir string, o BackupOptions) (Info, error) {
	if peer.Dir == "" || peer.Genesis == nil || peer.Key.IsZero() {
		return Info{}, errors.New("home: a backup needs Config.Dir, Config.Genesis and Config.Key")
	}
	self := genesis.PeerID(peer.Key.Public())
	owner, err := backupOwner(peer.Dir, self)
	if err != nil {
		return Info{}, err
	}
	if err := errors.Join(outdir.CheckOutsideHomes(dir), checkKey(peer.Dir, self), checkMounted(peer.Dir)); err != nil {
		return Info{}, err
	}
	if o.Chain == nil {
		var release func() error
		if o.Chain, release, err = openChain(ctx, peer); err != nil {
			return Info{}, err
		}
		defer release() // nothing was written
	}
	out, err := outdir.Open(dir, 0o700, owner, "backup")
	if err != nil {
		return Info{}, err
	}
	start := backup{peer: peer, self: self, dir: dir, out: out, options: o}
	b := start
	info, err := b.run(ctx)
	if err == nil && !b.addsEarlier() && info.First > 1 { // now that the archives are listed, earlier ones can be added
		warnings := b.warnings
		b, b.warnings = start, warnings
		info, err = b.run(ctx)
	}
	if err == nil {
		err = errors.Join(b.snapshotError(), b.resultsDamage)
	}
	if err == nil && b.noChain != "" && !o.AllowNoChain {
		remedy := "Raise the setting keep"
		if b.lostBlocks {
			remedy = "Put the ledger back, let the peer catch up"
		}
		err = errkind.Refusedf("%s. The key, settings and pending transactions are saved in %s. %s, or accept such a backup with --allow-no-chain", b.noChain, dir, remedy)
	}
	needsState := b.takesSnapshots() && !o.AllowNoState && !o.AllowNoChain
	if err == nil && b.noState != "" && needsState {
		err = errkind.Refusedf("%s. All else is saved in %s. If you save the state separately, accept such a backup with --allow-no-state", b.noState, dir)
	}
	return info, errors.Join(err, out.Close())
}

// backupOwner returns the user to whom root gives a backup: the owner of the home, unless that user would gain the key by it.
func backupOwner(home, self string) (outdir.Owner, error) {
	var root outdir.Owner
	owner, err := outdir.OwnerOf(home)
	if err != nil || !owner.IsServedByRoot() {
		return owner, err
	}
	f, err := openPart(home, homefile.Key)
	if errors.Is(err, fs.ErrNotExist) {
		return root, nil
	}
	if err != nil {
		return root, err
	}
	defer f.Close()
	raw, err := textfile.ReadAll(f, textfile.MaxSmall)
	if err != nil || peerIDOfKey(raw) != self {
		return root, err
	}
	return owner, nil
}

// checkKey returns an error if a home has run with another key, as it has if its key file is damaged.
func checkKey(home, self string) error {
	path := filepath.Join(home, homefile.Owner)
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if owner := strings.TrimSpace(string(text)); err == nil && owner != self {
		err = errkind.Invalidf("%s names peer %s, but the key is that of peer %s: put back a good copy of %s", path, owner, self, homefile.Key)
	}
	return err
}

// backup is the state of Backup. Its order ensures that the parts fit together, though the peer continues meanwhile:
//
//  1. The journal. Each transaction that was acknowledged before is in it, or in a block that the ledger has already.
//  2. The orderer's lock, which names the last signed block.
//  3. The chain. The backup ends with the block in the lock: otherwise the restored orderer would take its lock for an old copy. If the
//     ledger does not have this block yet, the orderer proposes it again.
//  4. The application's snapshot, which is checked against these blocks.
//  5. The application's results, up to the last block. They come after the snapshot, so that they reach its height.
//
// Home.tar replaces the last one after the blocks have been written and verified. It lists the archives that belong to the backup.
type backup struct {
	peer    node.Config
	self    string // peer ID
	dir     string
	out     *outdir.Dir
	options BackupOptions

	last      *manifest // of the last backup; nil: there is none
	lastLock  lockInfo  // of the last backup
	lastParts []string  // names of the parts of the last backup
	lock      lockInfo  // in copyDir
	missing   []string  // paths of the last backup's parts that did not exist
	height    uint64    // of the peer's chain before the lock was copied
	base      uint64    // of that chain
	copied    []string  // names of the parts in copyDir
	added     []archive.File
	warnings  []string
	search    snapshotSearch

	lastResults   savedResults
	resultsDamage error // in the home

	noChain    string // why the chain cannot be restored; empty: it can
	noState    string // why the blocks cannot rebuild the application's state; empty: they can
	lostBlocks bool   // the cause is a loss, and not the setting keep
}

// copyDir is the temporary directory in which the parts are checked.
func (b *backup) copyDir() string { return filepath.Join(b.dir, "home.parts"+durable.Unfinished) }

// addsEarlier reports whether blocks may be added before the first archive. An interruption may then leave a gap, which is harmless only
// if the last backup lists its archives.
func (b *backup) addsEarlier() bool { return b.last == nil || b.last.listsParts() }

func (b *backup) run(ctx context.Context) (Info, error) {
	tarPath := filepath.Join(b.dir, homefile.BackupTar)
	if err := errors.Join(os.RemoveAll(b.copyDir()), os.RemoveAll(tarPath+durable.Unfinished), b.readLast()); err != nil {
		return Info{}, err
	}
	b.lastResults = b.findLastResults()
	m, err := b.collectSteadily(ctx)
	if err == nil {
		err = b.out.Write(tarPath, 0o600, func(w io.Writer) error { return b.writeTar(w, m) })
	}
	if errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) { // the peer may need the space
		err = errors.Join(err, b.removeAdded())
	}
	if err = errors.Join(err, os.RemoveAll(b.copyDir()), b.removeUnlistedSnapshots(), b.removeUnlistedResults(err != nil)); err != nil {
		return Info{}, err
	}
	return m.Info, b.mark()
}

// mark creates the file that names the peer of the backup.
func (b *backup) mark() error {
	path := filepath.Join(b.dir, homefile.BackupMarkPrefix+b.self)
	if _, err := os.Lstat(path); err == nil {
		return nil
	}
	return b.out.Write(path, 0o644, func(io.Writer) error { return nil })
}

// readLast reads the backup that the directory has. It returns an error if it is damaged, or another peer's.
func (b *backup) readLast() error {
	const otherPeer = "%s has the backup of peer %s, and this is peer %s: nothing was changed; name another directory"
	entries, err := os.ReadDir(b.dir)
	if err != nil {
		return err
	}
	for _, e := range entries {
		if id, isMark := strings.CutPrefix(strings.TrimSuffix(e.Name(), durable.Unfinished), homefile.BackupMarkPrefix); isMark && id != b.self {
			return errkind.Refusedf(otherPeer, b.dir, id, b.self)
		}
	}
	t, err := openTar(b.dir)
	if errors.Is(err, fs.ErrNotExist) {
		if errors.Is(err, ErrInvalid) {
			b.missing = []string{filepath.Join(b.dir, homefile.BackupTar)}
		}
		return nil
	}
	if err == nil {
		defer t.close()
		err = t.checkUnlisted()
	}
	if err == nil {
		b.lastLock, err = t.readLock(b.copyDir())
	}
	switch {
	case errors.Is(err, errkind.ErrNewer):
		return fmt.Errorf("%w. If no later release was in use, delete the file, and repeat the command", err)
	case errors.Is(err, ErrInvalid):
		return fmt.Errorf("%w: if this is the backup of peer %s, delete the file, and repeat the command to write it again", err, b.self)
	case err != nil:
		return err
	case t.manifest.PeerID != b.self:
		return errkind.Refusedf(otherPeer, b.dir, t.manifest.PeerID, b.self)
	case t.genesis.ID() != b.peer.Genesis.ID():
		return errkind.Refusedf("%s belongs to the network with genesis %s, and this home to %s: name another directory", t.file.Name(), t.genesis.ID(), b.peer.Genesis.ID())
	}
	b.lastParts = slices.Collect(maps.Keys(t.sums))
	b.last, b.missing = &t.manifest, missingFiles(t.manifest.archivePaths(b.dir))
	return nil
}

// collect copies the parts, writes the archives, and returns the manifest without the checksums.
func (b *backup) collect(ctx context.Context) (m manifest, err error) {
	limit, err := b.copyParts(ctx)
	if err != nil {
		return m, err
	}
	files, err := b.export(ctx, limit)
	if err != nil {
		return m, err
	}
	m.Info = Info{Version: formatVersion, PeerID: b.self, ChainID: b.peer.Genesis.ChainID, Time: time.Now().UTC().Format(time.RFC3339)}
	m.Archives = map[string]string{}
	for _, f := range files {
		m.First, m.Height = files[0].First, max(m.Height, min(f.Last, limit))
		m.Archives[filepath.Base(f.Path)] = f.LastID.String()
	}
	if err := b.checkNothingLost(m); err != nil {
		return m, err
	}
	if err := errors.Join(b.checkLockKept(ctx), b.checkJournalKept()); err != nil {
		return m, errors.Join(err, b.removeAdded())
	}
	if len(b.missing) > 0 {
		b.warnings = append(b.warnings, enumerate(b.missing)+" written again: the backup was incomplete")
	}
	b.warnOfDropped()
	if err := b.addSnapshot(ctx, &m, archivedChain{b.peer.Genesis, files, m.Height}); err != nil {
		return m, err
	}
	if err := b.addResults(ctx, &m); err != nil {
		return m, err
	}

	short, err := chainWarnings(b.peer.Genesis, files, m.Height)
	if len(files) == 0 && b.height > 0 {
		short = []string{fmt.Sprintf("the backup has no blocks, since the peer has deleted all below height %d: a restored peer will fetch the chain from other peers", b.height)}
	}
	lost, lostErr := b.lostLedgerWarnings(ctx, max(m.Height, b.height))
	short, b.lostBlocks = append(short, lost...), len(lost) > 0
	m.Warnings, b.noChain = slices.Concat(b.warnings, short), strings.Join(short, "; ")

	m.Application = b.hasApplication()
	b.noState = strings.Join(m.stateWarnings(), "; ")
	m.Warnings = append(m.Warnings, m.stateWarnings()...)
	return m, errors.Join(err, lostErr)
}

// copyParts copies the parts into copyDir, and checks them. It returns the height up to which the chain belongs to the backup. There is no
// limit if the peer is not the only orderer, or signs nothing since its ledger is ahead of its lock.
func (b *backup) copyParts(ctx context.Context) (limit uint64, err error) {
	if err := b.out.MkdirAll(filepath.Join(b.copyDir(), homefile.Journal), 0o700); err != nil {
		return 0, err
	}
	if err := b.copyJournal(); err != nil {
		return 0, err
	}
	if _, b.base, b.height, err = b.options.Chain.Extent(ctx); err != nil {
		return 0, err
	}
	for _, name := range singleParts() {
		if name == homefile.Key || name == homefile.Genesis { // the directory of an embedded node may lack these
			continue
		}
		f, err := openPart(b.peer.Dir, name)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err == nil {
			err = errors.Join(b.copyPart(name, f), f.Close())
		}
		if err != nil {
			return 0, err
		}
	}
	b.lock, err = checkParts(b.copyDir(), b.peer.Genesis)
	if isSystemFailure(err) {
		return 0, fmt.Errorf("checking the copy of the home: %w", err)
	}
	if err != nil {
		return 0, errkind.Invalidf("the home is damaged, and the backup was not changed: %s", strings.ReplaceAll(err.Error(), b.copyDir(), b.peer.Dir))
	}
	if !b.lock.exists || b.lock.height < b.height {
		return block.MaxHeight, nil
	}
	return b.lock.height, nil
}

// copyJournal copies the journal of pending transactions. The peer may append to it, and replace files by new ones. A copy without the last
// writes is like a journal after a crash.
func (b *backup) copyJournal() error {
	files, err := openSegments(b.peer.Dir)
	defer closeAll(files)
	if err != nil {
		return err
	}
	sizes, err := sizesOf(files)
	if err != nil {
		return err
	}

	for _, f := range files {
		if err := b.copyPart(path.Join(homefile.Journal, filepath.Base(f.Name())), f); err != nil {
			return err
		}
	}
	return checkNotTruncated(files, sizes)
}

func (b *backup) copyPart(name string, f *os.File) error {
	info, err := f.Stat()
	if err != nil {
		return err
	}
	b.copied = append(b.copied, name)
	return createCopy(b.copyDir(), name, io.LimitReader(f, info.Size()))
}

// export writes the blocks up to a height, and returns the backup's archives. It verifies those that earlier runs have not verified.
func (b *backup) export(ctx context.Context, limit uint64) ([]archive.File, error) {
	from := limitedChain{b.options.Chain, limit}
	if limit == block.MaxHeight { // the peer may have become the only orderer, and signed blocks, after its lock was copied
		from.limit = b.height
	}
	exported, err := archive.Export(ctx, from, b.dir, archive.ExportOptions{Earlier: b.addsEarlier(), Progress: b.options.Progress})
	b.added = append(b.added, exported.Added...)
	if errors.Is(err, ErrRefused) && len(b.missing) > 0 {
		err = fmt.Errorf("%s missing from the backup: %w", enumerate(b.missing), err)
	}
	if err != nil {
		return nil, err
	}
	files := upTo(exported.Files, limit)
	var unverified []string
	for _, f := range files {
		isNew := slices.Contains(b.added, f)
		if isNew && !b.addsEarlier() && f.First <= b.last.Height {
			b.missing = append(b.missing, f.Path)
		}
		if isNew || b.last == nil || b.last.Archives[filepath.Base(f.Path)] != f.LastID.String() {
			unverified, err = append(unverified, f.Path), errors.Join(err, b.out.Give(f.Path))
		}
	}
	if err != nil {
		return nil, err
	}
	_, err = archive.Verify(ctx, b.peer.Genesis, unverified, nil)
	if errors.Is(err, ErrInvalid) {
		err = errors.Join(fmt.Errorf("%w: verify the peer's ledger with peer ledger verify, and delete the file if it still exists", err), b.removeAdded())
	}
	return files, err
}

// removeAdded removes the archives that this run has written, unless home.tar lists them already.
func (b *backup) removeAdded() (err error) {
	var listed map[string]string
	if t, err := openTar(b.dir); err == nil {
		listed = t.manifest.Archives
		t.close()
	}
	for _, f := range slices.Backward(b.added) {
		if listed[filepath.Base(f.Path)] != f.LastID.String() {
			err = errors.Join(err, os.Remove(f.Path))
		}
	}
	b.added = nil
	return err
}

func (b *backup) writeTar(to io.Writer, m manifest) error {
	w := tarWriter{tar.NewWriter(to), map[string]string{}}
	for _, name := range b.copied {
		if err := w.addPart(b.copyDir(), name); err != nil {
			return err
		}
	}
	if err := errors.Join(w.addBytes(homefile.Genesis, b.peer.Genesis.Bytes()), w.addBytes(homefile.Key, identity.Encode(b.peer.Key))); err != nil {
		return err
	}
	m.Files = w.sums
	raw, err := m.encode()
	if err != nil {
		return err
	}
	if err := w.addBytes(manifestName, raw); err != nil {
		return err
	}
	return w.tar.Close()
}
