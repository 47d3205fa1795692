package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"runtime"
	"slices"
	"sync"

	"grapevine/archive"
	"grapevine/block"
	"grapevine/chain"
	"grapevine/cmd/internal/cli"
	"grapevine/genesis"
	"grapevine/internal/dirglob"
)

// archiveFile is a file that peer ledger export has written.
type archiveFile struct {
	path        string
	first, last uint64 // heights
}

// archiveSuffix ends the names of archives. The name of the first one of a chain is blocks-000000000001.gva.
const archiveSuffix = ".gva"

func archiveName(first uint64) string { return fmt.Sprintf("blocks-%012d%s", first, archiveSuffix) }

// findArchives returns the archives with these paths, in the order of their heights. The path of a directory stands for all archives
// in it.
func findArchives(paths []string) ([]archiveFile, error) {
	var found []archiveFile
	for _, path := range paths {
		names := []string{path}
		info, err := os.Stat(path)
		if errors.Is(err, fs.ErrNotExist) {
			return nil, cli.NotFound(err)
		}
		if err != nil {
			return nil, err
		}
		if info.IsDir() {
			if names, err = dirglob.Match(path, "*"+archiveSuffix); err != nil {
				return nil, err
			}
			if len(names) == 0 {
				return nil, cli.NotFound(fmt.Errorf("there are no archives of blocks (*%s) in %s", archiveSuffix, path))
			}
		}
		for _, name := range names {
			a, err := inspectArchive(name)
			if err != nil {
				return nil, cli.CheckFailed(fmt.Errorf("%s: %w", name, err))
			}
			found = append(found, a)
		}
	}
	slices.SortFunc(found, func(a, b archiveFile) int { return cmp.Compare(a.first, b.first) })
	return found, nil
}

// inspectArchive reads the beginning and the end of an archive.
func inspectArchive(path string) (a archiveFile, err error) {
	err = readArchive(path, func(f *os.File, r *archive.Reader) error {
		info, err := f.Stat()
		if err != nil {
			return err
		}
		end, err := archive.ReadEnd(f, info.Size())
		a = archiveFile{path, r.First, end.Height}
		return err
	})
	return a, err
}

// readArchive opens an archive while read uses it.
func readArchive(path string, read func(*os.File, *archive.Reader) error) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	r, err := archive.NewReader(f)
	if err != nil {
		return err
	}
	return read(f, r)
}

// blockCount returns the number of blocks in archives.
func blockCount(files []archiveFile) (n int) {
	for _, f := range files {
		n += int(f.last - f.first + 1)
	}
	return n
}

// The limits of the blocks that checkBlocks reads before it uses the first of them.
const (
	maxAheadBlocks = 256
	maxAheadBytes  = 16 << 20
)

// checkBlocks checks the blocks of an archive between two heights, both inclusive, by themselves, on all processors. It calls take for
// each, in order. Rules returns the rules for the next block that take gets.
func checkBlocks(r *archive.Reader, heights [2]uint64, rules func() *chain.Rules, take func(*chain.Checked) error) error {
	for {
		ahead, end := readAhead(r, heights)
		now := rules()
		checked := make([]*chain.Checked, len(ahead)) // nil: invalid by the rules of now, which one of these blocks may change
		var running sync.WaitGroup
		processors := runtime.GOMAXPROCS(0)
		for worker := range processors {
			running.Go(func() {
				for i := worker; i < len(ahead); i += processors {
					checked[i], _ = now.CheckSealed(ahead[i].Block, ahead[i].Seal, chain.Verified{}) // on an error the block is checked again
				}
			})
		}
		running.Wait()
		for i, b := range ahead {
			c := checked[i]
			if c == nil {
				var err error
				if c, err = rules().CheckSealed(b.Block, b.Seal, chain.Verified{}); err != nil {
					return fmt.Errorf("height %d: %w", b.Height, err)
				}
			}
			if err := take(c); err != nil {
				return fmt.Errorf("height %d: %w", b.Height, err)
			}
		}
		if errors.Is(end, io.EOF) {
			return nil
		}
		if end != nil {
			return end
		}
	}
}

// readAhead reads the next blocks between two heights, both inclusive. If the error is not nil, there are no more blocks after them.
func readAhead(r *archive.Reader, heights [2]uint64) (blocks []chain.Sealed, err error) {
	for size := 0; len(blocks) < maxAheadBlocks && size < maxAheadBytes; {
		b, err := r.Next()
		if err != nil {
			return blocks, err
		}
		if b.Height >= heights[0] && b.Height <= heights[1] {
			blocks, size = append(blocks, b), size+int(b.BodySize)
		}
	}
	return blocks, nil
}

// archiveVerifier verifies archives with the genesis alone.
type archiveVerifier struct {
	genesis  *chain.State
	state    *chain.State // after the last verified block
	progress func(height, tip uint64)
	res      verifyResult
}

// verifyArchives verifies the archives with these paths.
func verifyArchives(g *genesis.Genesis, paths []string, progress func(height, tip uint64)) (verifyResult, error) {
	files, err := findArchives(paths)
	if err != nil {
		return verifyResult{}, err
	}
	v := &archiveVerifier{genesis: chain.AtGenesis(g), progress: progress}
	v.state = v.genesis
	total := uint64(blockCount(files))
	for i, f := range files {
		if i > 0 && f.first > files[i-1].last+1 {
			v.res.Checked = append(v.res.Checked, checkedPart{What: "in no file", Found: fmt.Sprintf("blocks %d to %d", files[i-1].last+1, f.first-1)})
		}
		err := readArchive(f.path, func(_ *os.File, r *archive.Reader) error { return v.run(r, total) })
		part := checkedPart{What: f.path, Found: fmt.Sprintf("blocks %d to %d", f.first, f.last)}
		if err != nil {
			part.Found, part.Fault = "", err.Error()
			v.res.Fault = fmt.Sprintf("%s: %v", f.path, err)
		}
		v.res.Checked = append(v.res.Checked, part)
		if err != nil {
			return v.res, cli.CheckFailed(fmt.Errorf("%s: %w", f.path, err))
		}
	}
	v.res.OK = true
	return v.res, nil
}

// run verifies an archive. If it continues the last one, its blocks must follow the blocks of that.
func (v *archiveVerifier) run(r *archive.Reader, total uint64) error {
	before, err := r.Begin(v.genesis)
	if err != nil {
		return err
	}
	if before.Tip.Height != v.state.Tip.Height {
		v.state = before
	}
	return checkBlocks(r, [2]uint64{r.First, block.MaxHeight}, func() *chain.Rules { return v.state.Rules() }, func(c *chain.Checked) error {
		if err := v.state.CheckFinal(c); err != nil {
			return err
		}
		findNone := func(block.ID) (uint64, error) { return 0, nil } // there is no index of transactions, so duplicates are not detected
		next, err := v.state.Apply(c, findNone)
		if err != nil {
			return err
		}
		v.state = next
		v.res.Height, v.res.TipID = next.Tip.Height, next.Tip.ID.String()
		v.res.Blocks++
		v.res.Txs += uint64(len(c.Block.Txs))
		v.res.Bytes += uint64(c.Block.SignedHeader.Size()) + uint64(c.Block.BodySize)
		v.progress(v.res.Blocks, total)
		return nil
	})
}
