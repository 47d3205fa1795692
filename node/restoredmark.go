package node

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"

	"grapevine/durable"
	"grapevine/internal/files/homefile"
	"grapevine/internal/home/witness"
)

// newKeyMark is the content of the mark of a home whose operator has declared that its key has signed nothing.
const newKeyMark = "new"

// openMark reads or writes the file which shows that the home may lack blocks that its key has signed. Every home has that mark from its first
// start on, unless the key was generated for it. The mark lists the peers that the home knew then, since the stored neighbours change.
func (n *Node) openMark() (lines []string, isMarked bool, err error) {
	path, tip := n.path(homefile.Restored), n.ledger.Tip()
	if path == "" {
		return nil, false, nil
	}
	text, err := os.ReadFile(path)
	if isMarked = err == nil; !isMarked && !errors.Is(err, fs.ErrNotExist) {
		return nil, false, fmt.Errorf("reading the mark of a restored home: %w", err)
	}
	isGenerated, err := witness.Exists(n.cfg.Dir, n.key)
	isFirstStart := slices.Contains(n.missingAtStart, homefile.Incarnation)
	if err != nil || !isMarked && !n.cfg.ResetLock && (isGenerated || !isFirstStart) {
		return nil, false, err
	}
	if !isMarked {
		n.missingAtStart = append(n.missingAtStart, homefile.Restored)
	}
	_, noNeighbours := os.Stat(n.path(homefile.Neighbours))
	switch lines = strings.Fields(string(text)); {
	case tip.Height == 0 && (n.cfg.NewChain || !isMarked && !n.cfg.ResetLock && noNeighbours != nil && n.isDeclaredNew(tip)):
		lines = []string{newKeyMark}
	case len(lines) == 0 || n.cfg.ResetLock:
		lines = slices.DeleteFunc(lines, func(line string) bool { return line == newKeyMark })
		for _, p := range n.host.Expected() {
			lines = append(lines, string(p))
		}
		slices.Sort(lines)
		lines = slices.Compact(lines)
	default:
		return lines, true, nil
	}
	return lines, true, durable.Replace(path, []byte(strings.Join(lines, "\n")+"\n"), 0o644)
}
