package mempool

import (
	"bytes"
	"errors"
	"log/slog"
	"strings"
	"testing"

	"grapevine/block"
	"grapevine/internal/test/testkit"
)

func TestDefaultsFollowTheMemoryLimit(t *testing.T) {
	for _, c := range []struct {
		given      Config
		txs, bytes int
	}{
		{Config{}, DefaultMaxTxs, DefaultMaxBytes},
		{Config{MemoryLimit: 1 << 30}, DefaultMaxTxs, DefaultMaxBytes},
		{Config{MemoryLimit: 576 << 20}, DefaultMaxTxs / 2, DefaultMaxBytes / 2},
		{Config{MemoryLimit: 576 << 20, MaxBytes: 1 << 30}, DefaultMaxTxs / 2, 1 << 30},
	} {
		if got := c.given.withDefaults(); got.MaxTxs != c.txs || got.MaxBytes != c.bytes {
			t.Errorf("with a limit of %d, the pool holds %d transactions and %d bytes, want %d and %d",
				c.given.MemoryLimit, got.MaxTxs, got.MaxBytes, c.txs, c.bytes)
		}
	}
}

// megabytes returns transactions of 1 MB each.
func megabytes(count int) (txs []*block.Tx) {
	for i := range uint64(count) {
		txs = append(txs, newTx('a', i, 100, 1_000_000))
	}
	return txs
}

func TestRefusalNamesTheMemoryOnlyIfThatIsTheLimit(t *testing.T) {
	txs := megabytes(40)
	for _, maxBytes := range []int{0, 10 << 20} {
		p := mustOpen(t, Config{MemoryLimit: 256 << 20, MaxBytes: maxBytes})
		err := testkit.Must(p.Submit(t0, txs))[len(txs)-1].Err

		namesMemory := errors.Is(err, ErrBusy) && strings.Contains(err.Error(), "memory is limited to 256 MiB")
		if !errors.Is(err, ErrFull) || namesMemory != (maxBytes == 0) {
			t.Errorf("with MaxBytes %d, the refusal is %v", maxBytes, err)
		}
	}
}

func TestStartWarnsOfAJournalThatExceedsTheMemory(t *testing.T) {
	var log bytes.Buffer
	cfg := Config{Journal: t.TempDir(), Logger: slog.New(slog.NewTextHandler(&log, nil))}
	txs := megabytes(4)
	mustSubmit(t, mustOpen(t, cfg), t0, txs...)

	cfg.MemoryLimit = 130 << 20
	p := mustOpen(t, cfg)
	if n := strings.Count(log.String(), "may not fit into the memory limit"); n != 1 || len(p.Local()) != len(txs) {
		t.Errorf("%d warnings and %d transactions, want 1 and %d", n, len(p.Local()), len(txs))
	}
}
