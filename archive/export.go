package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"grapevine/block"
	"grapevine/durable"
	"grapevine/internal/home/outdir"
	"grapevine/internal/text/errkind"
)

const (
	// maxFileBytes is the size at which an archive is complete. The last block may exceed it.
	maxFileBytes = 256 << 20
	// DefaultMaxBlocks is the default of ExportOptions.MaxBlocks.
	DefaultMaxBlocks = 10_000
)

// ExportOptions are the options of Export. The zero value is valid.
type ExportOptions struct {
	// MaxBlocks is the maximum number of blocks in a file. A file also ends at about 256 MiB.
	MaxBlocks int
	// Earlier also adds the blocks before the first archive in the directory, if the source has them.
	Earlier bool
	// Progress is called after each block.
	Progress func(done, total uint64)
}

// Exported is the result of Export.
type Exported struct {
	Files []File // all archives in the directory, in the order of their heights
	Added []File // those that Export has written, also if it has failed afterwards
}

// Export writes the blocks of a chain into a directory, which it creates if necessary. If the directory has archives, Export checks them as
// List does, and adds the blocks after them and between them. If it succeeds, the directory has a chain without a gap.
//
// Complete files never change, and an export that has failed or was killed continues with the next call. The error matches ErrRefused if
// the directory has another chain, lies in the home of a peer, or is being written by another export.
func Export(ctx context.Context, from Source, dir string, o ExportOptions) (Exported, error) {
	e := &exporter{from: from, dir: dir, options: o}
	var err error
	if e.network, e.first, e.last, err = from.Extent(ctx); err != nil {
		return Exported{}, err
	}
	if e.first > 1 {
		e.first++ // the block at the base is in the chain summary before the first one
	}
	if err := outdir.CheckOutsideHomes(dir); err != nil {
		return Exported{}, err
	}
	owner, _ := outdir.OwnerOf(dir) // a new directory belongs to this user
	if e.out, err = outdir.Open(dir, 0o755, owner, "export"); err != nil {
		return Exported{}, err
	}
	err = errors.Join(e.run(ctx), e.out.Close())
	return e.res, err
}

// exporter is the state of Export.
type exporter struct {
	from        Source
	network     block.ID
	first, last uint64 // heights of the blocks that can be exported
	dir         string
	out         *outdir.Dir
	options     ExportOptions
	done, total uint64 // numbers of blocks
	res         Exported
}

// span is a range of heights, both inclusive.
type span struct{ first, last uint64 }

func (e *exporter) run(ctx context.Context) (err error) {
	if err := e.removeUnfinished(); err != nil {
		return err
	}
	e.res.Files, err = List(ctx, e.dir)
	if errors.Is(err, ErrInvalid) {
		err = fmt.Errorf("%w: delete the file, and repeat the command to write its blocks again", err)
	}
	if err != nil {
		return err
	}
	if err := e.checkSameChain(ctx); err != nil {
		return err
	}
	missing := e.missing()
	for _, s := range missing {
		e.total += s.last + 1 - s.first
	}
	for _, s := range missing {
		for s.first <= s.last {
			f, err := e.writeFile(ctx, s)
			if err != nil {
				return err
			}
			e.res.Files, e.res.Added, s.first = append(e.res.Files, f), append(e.res.Added, f), f.Last+1
		}
	}
	sortFiles(e.res.Files)
	return e.checkConsecutive() // last, so that a gap does not also cost the new blocks
}

// removeUnfinished removes the temporary files of exports that were killed.
func (e *exporter) removeUnfinished() error {
	entries, err := os.ReadDir(e.dir)
	for _, entry := range entries {
		if name := entry.Name(); strings.HasPrefix(name, "blocks-") && strings.HasSuffix(name, suffix+durable.Unfinished) {
			err = errors.Join(err, os.Remove(filepath.Join(e.dir, name)))
		}
	}
	return err
}

// checkSameChain returns an error unless the source has the chain of the archives, and can continue it.
func (e *exporter) checkSameChain(ctx context.Context) error {
	var common File // the file with the last block that the source has too
	end := uint64(0)
	for _, f := range e.res.Files {
		if f.Network != e.network {
			return errkind.Refusedf("%s: it has blocks of the network with genesis %s, and this chain belongs to %s: name another directory", f.Path, f.Network, e.network)
		}
		if f.First <= e.last && f.Last > common.Last {
			common = f
		}
		end = max(end, f.Last)
	}
	if end > 0 && end+1 < e.first {
		return errkind.Refusedf("%s ends at height %d, and this node no longer has all blocks up to %d: ask a node that has them, or name another directory", e.dir, end, e.first)
	}
	height := min(common.Last, e.last)
	if height == 0 || height+1 < e.first {
		return nil
	}
	id, err := common.idAt(height)
	if err != nil {
		return err
	}
	for b, err := range e.from.Blocks(ctx, height) {
		if err == nil && b.ID() != id {
			err = errkind.Refusedf("%s has block %s at height %d, and this chain has %s: name another directory", common.Path, id, height, b.ID())
		}
		return err
	}
	return endedError(height)
}

func endedError(height uint64) error {
	return fmt.Errorf("the stream of blocks has ended before height %d", height)
}

// missing returns the blocks to write.
func (e *exporter) missing() (spans []span) {
	next := e.first
	for i, f := range e.res.Files {
		if i == 0 && !e.options.Earlier {
			next = f.First
		}
		if next < f.First && next >= e.first && f.First-1 <= e.last {
			spans = append(spans, span{next, f.First - 1})
		}
		if i == 0 || f.Last >= next {
			next = f.Last + 1
		}
	}
	if next <= e.last {
		spans = append(spans, span{next, e.last})
	}
	return spans
}

// checkConsecutive returns an error if blocks are missing between the archives, or if two of them belong to different branches.
func (e *exporter) checkConsecutive() error {
	var before File
	for i, f := range e.res.Files {
		switch {
		case i > 0 && f.First > before.Last+1:
			return errkind.Invalidf("%s is missing, with the blocks from %d to %d, and this node does not have all of them: put the file back, ask a node that has them, or move the earlier files away",
				filepath.Join(e.dir, fileName(before.Last+1)), before.Last+1, f.First-1)
		case i > 0 && f.First == before.Last+1 && f.parent != before.LastID:
			return errkind.Invalidf("%s and %s have different branches of the chain: name another directory", before.Path, f.Path)
		case f.Last > before.Last:
			before = f
		}
	}
	return nil
}

// writeFile writes an archive with the first blocks of a span.
func (e *exporter) writeFile(ctx context.Context, s span) (File, error) {
	path := filepath.Join(e.dir, fileName(s.first))
	if i := slices.IndexFunc(e.res.Files, func(f File) bool { return filepath.Base(f.Path) == fileName(s.first) }); i >= 0 {
		first := e.res.Files[i].First
		return File{}, errkind.Invalidf("%s begins at height %d: rename it to %s", path, first, fileName(first))
	}
	if err := e.out.Write(path, 0o644, func(w io.Writer) error { return e.write(ctx, w, s) }); err != nil {
		os.Remove(path) // it exists if only the sync of the directory has failed, and then it is not durable
		return File{}, err
	}
	return inspect(path)
}

func (e *exporter) write(ctx context.Context, w io.Writer, s span) (err error) {
	header := Header{Network: e.network, First: s.first}
	if s.first > 1 {
		if header.Before, err = e.from.Snapshot(ctx, s.first-1); err != nil {
			return err
		}
	}
	sized := &countingWriter{to: w}
	a, err := NewWriter(sized, header)
	if err != nil {
		return err
	}
	last := min(s.last, s.first-1+uint64(cmp.Or(max(e.options.MaxBlocks, 0), DefaultMaxBlocks)))
	for b, err := range e.from.Blocks(ctx, s.first) {
		if err != nil {
			return err
		}
		if block.TxRoot(b.TxIDs()) != b.TxRoot {
			return errkind.Invalidf("the transactions of block %d are not those of its header: verify the ledger with peer ledger verify", b.Height)
		}
		if err := a.Add(b); err != nil {
			return err
		}
		if e.done++; e.options.Progress != nil {
			e.options.Progress(e.done, e.total)
		}
		if b.Height == last || sized.written >= maxFileBytes {
			return a.Close()
		}
	}
	return endedError(a.height)
}

// countingWriter counts the bytes that it writes.
type countingWriter struct {
	to      io.Writer
	written int64
}

func (w *countingWriter) Write(b []byte) (int, error) {
	n, err := w.to.Write(b)
	w.written += int64(n)
	return n, err
}
