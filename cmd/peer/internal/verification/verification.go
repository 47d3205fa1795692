// Package verification checks a home, a backup or archives, and reports the result for each part.
//
// This package is for contributors.
package verification

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"grapevine/archive"
	"grapevine/block"
	"grapevine/genesis"
	"grapevine/home"
	"grapevine/internal/files/homefile"
	"grapevine/internal/text/errkind"
	"grapevine/ledger"
	"grapevine/node"
)

// Result is the result of a verification. Its JSON is the output of peer ledger verify.
type Result struct {
	OK       bool   `json:"ok"`
	Height   uint64 `json:"height"` // all blocks up to this height are valid
	TipID    string `json:"tip_id"`
	Blocks   uint64 `json:"blocks"`
	Txs      uint64 `json:"txs"`
	Bytes    uint64 `json:"bytes"`
	Recovery string `json:"recovery"` // description of what the next start will recover; empty: nothing
	Checked  []Part `json:"checked"`  // the parts of a home, with the result of each
	Fault    string `json:"fault"`    // description of the damage; empty: none
}

// Part is a part of a home, with the result of its check.
type Part struct {
	What  string `json:"what"`  // name of the part
	Found string `json:"found"` // description of its content; empty if it is damaged
	Fault string `json:"fault"` // description of the damage; empty: none
}

// Home verifies the files of a home, whose node does not run.
func Home(cfg node.Config, progress func(height, tip uint64)) (Result, error) {
	v, err := node.Verify(cfg, progress)
	r := v.Ledger
	res := Result{
		OK: err == nil, Height: r.Tip.Height, TipID: r.Tip.ID.String(),
		Blocks: r.Blocks, Txs: r.Txs, Bytes: r.Bytes, Recovery: r.Recovery.String(),
	}
	for _, p := range v.Parts {
		c := Part{What: p.Name, Found: p.Found}
		if p.Err != nil {
			c.Fault = p.Err.Error()
		}
		res.Checked = append(res.Checked, c)
	}
	switch {
	case errors.Is(err, ledger.ErrHeld):
		return res, errkind.Refusedf("%w; to verify the ledger of a running node, use --api", err)
	case errors.Is(err, fs.ErrNotExist) && onlyMissing(v.Parts):
		return res, errkind.NotFoundf("%w", err)
	case len(v.Parts) == 0:
		return res, err
	case err != nil:
		res.Fault = err.Error()
		err = errkind.Invalidf("%w", err)
	}
	return res, err
}

// onlyMissing reports whether all faults of a home are missing parts, such as a ledger, which the next start creates.
// A ledger that lacks one of its files is damaged, not missing.
func onlyMissing(parts []node.Part) bool {
	for _, p := range parts {
		missing := errors.Is(p.Err, fs.ErrNotExist) && !errors.Is(p.Err, ledger.ErrCorrupt)
		if p.Err != nil && !missing {
			return false
		}
	}
	return true
}

// Paths verifies archives and backups. If g is nil, the only path is a backup, which has its genesis.
func Paths(ctx context.Context, g *genesis.Genesis, paths []string, progress func(height, tip uint64)) (Result, error) {
	var parts []Part
	for _, dir := range slices.DeleteFunc(slices.Clone(paths), func(path string) bool { return !homefile.IsBackup(path) }) {
		info, v, err := home.VerifyBackup(ctx, dir, g, progress)
		if err != nil {
			return OfChain(v, err), err
		}
		for _, text := range info.Warnings {
			parts = append(parts, Part{What: "warning", Found: text})
		}
		parts = append(parts, Part{What: filepath.Join(dir, homefile.BackupTar), Found: fmt.Sprintf("peer %s, at %s", info.PeerID, info.Time)})
		if info.Snapshot != "" {
			parts = append(parts, Part{What: "snapshot", Found: fmt.Sprintf("of height %d, certified", info.SnapshotHeight)})
		}
		if len(paths) == 1 {
			return OfChain(v, nil, parts...), nil
		}
	}
	v, err := archive.Verify(ctx, g, paths, progress)
	return OfChain(v, err, parts...), err
}

// OfChain returns the result for verified blocks, after other parts.
func OfChain(v archive.Verified, err error, parts ...Part) Result {
	res := Result{OK: err == nil, Height: v.Tip.Height, Blocks: v.Blocks, Txs: v.Txs, Bytes: v.Bytes, Checked: parts}
	if v.Tip.ID != (block.ID{}) {
		res.TipID = v.Tip.ID.String()
	}
	for i, f := range v.Files {
		if i > 0 && f.First > v.Files[i-1].Last+1 {
			res.Checked = append(res.Checked, Part{What: "in no file", Found: fmt.Sprintf("blocks %d to %d", v.Files[i-1].Last+1, f.First-1)})
		}
		res.Checked = append(res.Checked, Part{What: f.Path, Found: fmt.Sprintf("blocks %d to %d", f.First, f.Last)})
	}
	if errors.Is(err, archive.ErrInvalid) {
		res.Fault = err.Error()
	}
	if v.Invalid != "" {
		res.Checked = append(res.Checked, Part{What: v.Invalid, Fault: strings.TrimPrefix(res.Fault, v.Invalid+": ")})
	}
	return res
}
