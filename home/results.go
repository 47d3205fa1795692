package home

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"grapevine/block"
	"grapevine/internal/app/results"
	"grapevine/internal/files/homefile"
	"grapevine/internal/home/outdir"
	"grapevine/internal/text/errkind"
)

// isResultsPart reports whether a backup has such a file of a home's results. The index files follow from the segments. Without
// the verdicts, a restored peer would serve wrong results, and refuse the replay that corrects them.
func isResultsPart(name string) bool {
	_, isSegment := results.SegmentHeight(name)
	return isSegment || slices.Contains(homefile.Verdicts, name)
}

// savedResults are the application's results in a backup. They lie beside home.tar, in which earlier releases would refuse them.
// The name of each file ends in its checksum, so that an update overwrites nothing that the last backup needs.
type savedResults struct {
	dir     string
	network block.ID
	sums    map[string]string // by the file's name in a home
}

func (t *homeTar) results(backup string) savedResults {
	return savedResults{filepath.Join(backup, homefile.Results), t.genesis.ID(), t.manifest.Results}
}

// names returns the names that the files have in a home. The segments come first, in ascending order.
func (s savedResults) names() []string { return slices.Sorted(maps.Keys(s.sums)) }

func (s savedResults) path(name string) string {
	return filepath.Join(s.dir, filepath.Base(name+"-"+s.sums[name]))
}

// splitSavedName is the inverse of path. It reports false for a file that no backup has completed.
func splitSavedName(file string) (name, sum string, isSaved bool) {
	name, sum, _ = strings.Cut(file, "-")
	return name, sum, isResultsPart(name) && len(sum) == 2*sha256.Size
}

// read returns a verified file, and its segment unless it is a verdict.
func (s savedResults) read(name string) ([]byte, *results.Segment, error) {
	path := s.path(name)
	content, err := os.ReadFile(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, nil, errkind.Invalidf("%s is missing from the backup", path)
	case err != nil:
		return nil, nil, err
	case checksum(content) != s.sums[name]:
		return nil, nil, errkind.Invalidf("%s is damaged, since it does not match its checksum", path)
	case slices.Contains(homefile.Verdicts, name):
		return content, nil, nil
	}

	first, isSegment := results.SegmentHeight(name)
	segment, err := results.ParseSegment(first, content, s.network)
	if !isSegment || err != nil {
		return nil, nil, errkind.Invalidf("%s has no results of this network in a format of this release", path)
	}
	return content, segment, nil
}

// each calls use with every verified file that a home gets.
func (s savedResults) each(ctx context.Context, use func(name string, content []byte) error) error {
	for _, name := range s.names() {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		content, segment, err := s.read(name)
		if errors.Is(err, ErrInvalid) {
			return fmt.Errorf("%w: put back a copy, or run peer backup again", err)
		}
		if err != nil {
			return err
		}

		if segment != nil {
			if err := use(segment.IndexFile()); err != nil {
				return err
			}
		}
		if err := use(name, content); err != nil {
			return err
		}
	}
	return nil
}

func (s savedResults) verify(ctx context.Context) error {
	return s.each(ctx, func(string, []byte) error { return nil })
}

func (s savedResults) restore(ctx context.Context, home string, out *outdir.Dir) error {
	return s.each(ctx, func(name string, content []byte) error {
		return writeResultsFile(out, filepath.Join(home, homefile.Results, name), content)
	})
}

func writeResultsFile(out *outdir.Dir, path string, content []byte) error {
	dir := filepath.Dir(path)
	if err := out.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	if err := out.Give(dir); err != nil { // it may have existed, as the root of a volume
		return err
	}
	return out.Write(path, 0o644, func(w io.Writer) error {
		_, err := w.Write(content)
		return err
	})
}

// resultsNames returns the names of all files in the results of a home or a backup.
func resultsNames(dir string) []string { return entryNames(filepath.Join(dir, homefile.Results)) }
