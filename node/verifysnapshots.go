package node

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"grapevine/internal/app/snapshots"
	"grapevine/internal/files/homefile"
	"grapevine/ledger"
)

// addSnapshots appends a part for each snapshot of the application. Without a valid ledger it checks only their chunks.
func (v *Verified) addSnapshots(cfg Config, isLedgerValid bool) {
	const name = "snapshot"
	const remedy = "set it aside with peer reset snapshots/NAME"
	dir := filepath.Join(cfg.Dir, homefile.Snapshots)
	store, err := snapshots.Open(dir, nil)
	if err != nil {
		v.add(name, "", fmt.Errorf("%s: %s", err.Error(), remedy)) // not wrapped, since a missing file is damage here
	}

	var blocks ledger.Reader
	if isLedgerValid && len(store.All()) > 0 {
		blocks, err = ledger.OpenReader(ledger.Config{Dir: filepath.Join(cfg.Dir, ledgerDir), Genesis: cfg.Genesis, Start: cfg.initialState()})
		if err != nil {
			v.add(name, "", err)
			return
		}
		defer blocks.Close()
	}

	for _, s := range store.All() {
		missing, err := verifyChunks(s)
		standing := "not compared with the ledger"
		if err == nil && blocks != nil {
			standing, err = verifyStanding(s, blocks)
		}
		if missing > 0 {
			standing += fmt.Sprintf("; %d of its %d chunks are missing, as during a download", missing, len(s.Manifest.Chunks))
		}
		if err != nil {
			err = fmt.Errorf("the snapshot %d-%s in %s: %w: %s", s.Height(), s.Hash, dir, err, remedy)
		}
		v.add(name, fmt.Sprintf("of height %d, %s", s.Height(), standing), err)
	}
}

// verifyChunks checks the chunks that exist, and counts the others.
func verifyChunks(s *snapshots.Snapshot) (missing int, err error) {
	wrongSizes := s.Missing()
	var chunk []byte
	for i := range s.Manifest.Chunks {
		switch chunk, err = s.ReadChunk(i, chunk); {
		case errors.Is(err, fs.ErrNotExist):
			missing++
		case err != nil:
			return 0, err
		case slices.Contains(wrongSizes, i):
			return 0, fmt.Errorf("chunk %d is too long", i)
		}
	}
	return missing, nil
}

// verifyStanding checks a snapshot's certificate and block, and describes them. A snapshot of other blocks is no damage: a recovery
// or a reset of the ledger leaves it, and the node does not restore it.
func verifyStanding(s *snapshots.Snapshot, blocks ledger.Reader) (string, error) {
	state := blocks.State()
	switch at := s.Signed().At; {
	case at == 0:
		return "not certified", nil
	case s.Height() > state.Tip.Height || at > state.Tip.Height+1:
		return "unusable: it is ahead of the ledger", nil
	case !s.WasCertified(state):
		return "", errors.New("its signatures are no certificate of the orderers")
	case s.Height()+1 < blocks.Base():
		return "unusable: the ledger lacks the blocks that follow it", nil
	}

	id := state.Tip.ID
	if s.Height() < state.Tip.Height {
		next, err := blocks.Block(s.Height() + 1)
		if err != nil {
			return "", err
		}
		id = next.Parent
	}
	if id != s.Manifest.State.Block {
		return "unusable: it belongs to another branch of the chain", nil
	}
	return "certified", nil
}
