package ledger

import (
	"bytes"
	"errors"
	"log/slog"
	"testing"

	"grapevine/genesis"
)

// A block that does not follow the tip says nothing about the disk.
func TestRefusedBlockIsNoReadError(t *testing.T) {
	c := newChain(t, genesis.Limits{})
	var log bytes.Buffer
	l, err := Open(Config{Genesis: c.genesis, Logger: slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelError}))})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	c.append(l, c.next(1, 1))
	other, ahead := l.Tip(), l.Tip()
	other.ID[0]++
	ahead.Height++
	if err := l.Check(c.seal(other, c.txs(1, 1))); !errors.Is(err, ErrFork) {
		t.Errorf("a block with another parent: %v", err)
	}
	if err := l.Check(c.seal(ahead, c.txs(1, 1))); !errors.Is(err, ErrGap) {
		t.Errorf("a block after a gap: %v", err)
	}
	if log.Len() > 0 {
		t.Errorf("the ledger logs %s", &log)
	}
}
