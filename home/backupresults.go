package home

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"grapevine/durable"
	"grapevine/internal/app/results"
	"grapevine/internal/files/homefile"
	"grapevine/internal/home/outdir"
	"grapevine/internal/text/errkind"
	"grapevine/internal/text/textfile"
)

// resultsUpdate is one attempt to bring the results in a backup up to date.
type resultsUpdate struct {
	home       string
	out        *outdir.Dir
	last, next savedResults

	oldest   *results.Segment // of the home; nil: it has none
	damage   error            // why the home's results cannot be read
	warnings []string
}

// addResults saves the results up to the backup's height, and lists them in the manifest.
func (b *backup) addResults(ctx context.Context, m *manifest) error {
	var u *resultsUpdate
	for range maxAttempts { // a running peer may prune or replace the files, which can also look like damage
		u = &resultsUpdate{home: b.peer.Dir, out: b.out, last: b.lastResults, next: b.noResults()}
		if err := u.copyFromHome(ctx, m.Height); err != nil {
			return err
		}
		if u.damage == nil {
			break
		}
	}

	var err error
	switch {
	case errors.Is(u.damage, results.ErrChanged):
		return fmt.Errorf("%w: repeat the command", u.damage)
	case u.damage != nil:
		b.resultsDamage = errkind.Invalidf("%v. All else is saved in %s, with the results of its last update. "+
			"To keep those, restore that backup, or write later backups to a new directory", u.damage, b.dir)
		err = u.keepAll()
	case u.oldest == nil:
		err = u.keepAll()
	case u.hasBegunAnew():
		err = u.setLastAside(ctx)
	default:
		err = u.keepPruned(m.First)
	}

	m.Results = u.next.sums
	b.warnings = append(b.warnings, u.warnings...)
	return err
}

func (b *backup) noResults() savedResults {
	return savedResults{filepath.Join(b.dir, homefile.Results), b.peer.Genesis.ID(), map[string]string{}}
}

// findLastResults returns the results of the last backup. If home.tar is lost, or an earlier release has written it, the files' names
// replace its list, unless an interruption has left two versions of a file.
func (b *backup) findLastResults() savedResults {
	last := b.noResults()
	if b.last != nil && b.last.Results != nil {
		last.sums = b.last.Results
		return last
	}

	for _, file := range resultsNames(b.dir) {
		name, sum, isSaved := splitSavedName(file)
		if !isSaved {
			continue
		}
		if last.sums[name] != "" {
			return b.noResults()
		}
		last.sums[name] = sum
	}
	return last
}

// copyFromHome saves the verdicts, and the records up to a height. The verdicts come first, since a peer ends one only after it has
// replaced the wrong records.
func (u *resultsUpdate) copyFromHome(ctx context.Context, height uint64) error {
	for _, name := range homefile.Verdicts {
		if err := u.copyVerdict(name); err != nil {
			return err
		}
	}

	var saveErr error
	u.damage = results.ReadSegments(filepath.Join(u.home, homefile.Results), u.next.network, height, func(s *results.Segment) error {
		u.oldest = cmp.Or(u.oldest, s)
		saveErr = cmp.Or(u.save(s.File()), context.Cause(ctx))
		return saveErr
	})
	return saveErr
}

func (u *resultsUpdate) copyVerdict(name string) error {
	f, err := openPart(u.home, filepath.Join(homefile.Results, name))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer f.Close()

	content, err := textfile.ReadAll(f, textfile.MaxSmall)
	if err != nil {
		return fmt.Errorf("%s: %w", f.Name(), err)
	}
	return u.save(name, content)
}

// save adds a file to the backup. It writes nothing if that has an intact copy.
func (u *resultsUpdate) save(name string, content []byte) error {
	u.next.sums[name] = checksum(content)
	_, _, fault := u.next.read(name)
	if !errors.Is(fault, ErrInvalid) {
		return fault
	}

	if u.last.sums[name] == u.next.sums[name] {
		u.warnings = append(u.warnings, fault.Error()+": it is written again")
	}
	return writeResultsFile(u.out, u.next.path(name), content)
}

// keep carries a file of the last backup over, if it is intact. It returns the segment that it has kept, or nil.
func (u *resultsUpdate) keep(name string) (*results.Segment, error) {
	_, segment, err := u.last.read(name)
	if errors.Is(err, ErrInvalid) {
		u.warnings = append(u.warnings, err.Error()+", and the peer no longer has these results")
		return nil, nil
	}
	if err == nil {
		u.next.sums[name] = u.last.sums[name]
	}
	return segment, err
}

// keepAll keeps the last backup's results in place of the home's, since they may be the only copy. The home's verdicts stay.
func (u *resultsUpdate) keepAll() error {
	for _, name := range u.next.names() {
		if !slices.Contains(homefile.Verdicts, name) {
			delete(u.next.sums, name)
		}
	}
	if len(u.last.sums) == 0 {
		return nil
	}

	u.warnings = append(u.warnings, filepath.Join(u.home, homefile.Results)+" is missing or unusable, so the backup keeps its last results")
	for _, name := range u.last.names() {
		if _, err := u.keep(name); err != nil {
			return err
		}
	}
	return nil
}

// setLastAside copies the last backup's results to a directory of their own, in the form that a home has. The peer has discarded or
// lost them. So they may be wrong, and a restore must not bring them back, but they may also be the only copy.
func (u *resultsUpdate) setLastAside(ctx context.Context) error {
	aside := homefile.AsidePath(filepath.Split(u.last.dir))
	for name, sum := range u.last.sums {
		one := savedResults{u.last.dir, u.last.network, map[string]string{name: sum}}
		err := one.each(ctx, func(name string, content []byte) error {
			return writeResultsFile(u.out, filepath.Join(aside, name), content)
		})
		if err != nil && !errors.Is(err, ErrInvalid) { // a damaged file is no reason to lose the others
			return err
		}
	}

	u.warnings = append(u.warnings, filepath.Join(u.home, homefile.Results)+" has begun anew, so the earlier results are set aside in "+aside)
	return nil
}

// keepPruned keeps the segments that the peer has pruned, from the backup's first block on.
func (u *resultsUpdate) keepPruned(firstBlock uint64) error {
	for _, name := range u.last.names() {
		first, isSegment := results.SegmentHeight(name)
		if !isSegment || first >= u.oldest.First {
			break
		}
		kept, err := u.keep(name)
		if err != nil {
			return err
		}
		if kept != nil && kept.Next() < firstBlock {
			delete(u.next.sums, name)
		}
	}
	return nil
}

// hasBegunAnew reports whether the home's results do not continue those of the last backup.
func (u *resultsUpdate) hasBegunAnew() bool {
	for _, name := range slices.Backward(u.last.names()) {
		first, isSegment := results.SegmentHeight(name)
		if !isSegment || first > u.oldest.First {
			continue
		}

		_, saved, err := u.last.read(name)
		if err != nil { // damage is no reason to drop the other segments
			return false
		}
		follows := saved.Next() <= u.oldest.First && !u.oldest.BeginsAdopted
		return !follows && !saved.IsSameFile(u.oldest)
	}
	return len(u.last.sums) > 0
}

// removeUnlistedResults deletes the results that home.tar does not name. After a failure, those of the last backup stay in any case.
func (b *backup) removeUnlistedResults(hasFailed bool) error {
	files := resultsNames(b.dir)
	if len(files) == 0 {
		return nil
	}
	var listed map[string]string
	if t, err := openTar(b.dir); err == nil {
		listed = t.manifest.Results
		t.close()
	} else if !errors.Is(err, fs.ErrNotExist) {
		return err
	}

	var err error
	for _, file := range files {
		finished, isUnfinished := strings.CutSuffix(file, durable.Unfinished)
		name, sum, isSaved := splitSavedName(finished)
		isNeeded := listed[name] == sum || hasFailed && b.lastResults.sums[name] == sum
		if isSaved && (isUnfinished || !isNeeded) {
			err = errors.Join(err, os.Remove(filepath.Join(b.dir, homefile.Results, file)))
		}
	}
	return err
}
