package mempool

import (
	"bytes"
	"errors"
	"log/slog"
	"strings"
	"testing"

	"grapevine/block"
	"grapevine/internal/machine/memory"
	"grapevine/internal/test/testkit"
)

const leastMemory = int64(memory.Least)

// fill submits payloads of a size from one sender until the pool refuses one. It returns how many were accepted, and the refusal.
func fill(p *Pool, from byte, payload int) (accepted int, err error) {
	for ; ; accepted++ {
		if v := testkit.Must(p.Submit(t0, []*block.Tx{newTx(from, uint64(accepted), 100, payload)}))[0]; v.Err != nil {
			return accepted, v.Err
		}
	}
}

func TestBudgetHoldsTheScaledDefaultsAndTheSettings(t *testing.T) {
	for _, c := range []struct {
		given        Config
		pool, sender memory.Pool
	}{
		{Config{}, memory.Pool{Txs: 100_000, Bytes: 256 << 20}, memory.Pool{Txs: 50_000, Bytes: 256 << 20}},
		{Config{MemoryLimit: 1 << 30}, memory.Pool{Txs: 100_000, Bytes: 256 << 20}, memory.Pool{Txs: 50_000, Bytes: 256 << 20}},
		{Config{MaxTxs: 1000, MaxBytes: 1 << 30}, memory.Pool{Txs: 1000, Bytes: 1 << 30}, memory.Pool{Txs: 1000, Bytes: 1 << 30}},
		{Config{MemoryLimit: 576 << 20}, memory.Pool{Txs: 50_000, Bytes: 128 << 20}, memory.Pool{Txs: 25_000, Bytes: 128 << 20}},
		{Config{MemoryLimit: 576 << 20, MaxBytes: 1 << 30}, memory.Pool{Txs: 50_000, Bytes: 1 << 30}, memory.Pool{Txs: 25_000, Bytes: 1 << 30}},
		{Config{MemoryLimit: 576 << 20, MaxTxs: 200_000}, memory.Pool{Txs: 200_000, Bytes: 128 << 20}, memory.Pool{Txs: 50_000, Bytes: 128 << 20}},
		{Config{MemoryLimit: 576 << 20, MaxPerSender: 50_000}, memory.Pool{Txs: 50_000, Bytes: 128 << 20}, memory.Pool{Txs: 50_000, Bytes: 128 << 20}},
	} {
		table := mustOpen(t, c.given).table
		if !table.holds(c.pool) || table.holds(c.pool.With(0)) {
			t.Errorf("%+v: a full pool does not have %+v", c.given, c.pool)
		}
		if !table.budget.holdsOfSender(c.sender) {
			t.Errorf("%+v: a sender cannot have %+v", c.given, c.sender)
		}
	}
}

func TestLargeSenderLeavesRoomInASmallPool(t *testing.T) {
	for _, c := range []struct{ payload, atLeast int }{{0, 20_000}, {2000, 8000}, {5000, 7000}, {60_000, 630}} {
		p := mustOpen(t, Config{MemoryLimit: leastMemory})

		accepted, err := fill(p, 'a', c.payload)
		if accepted < c.atLeast || !errors.Is(err, ErrSenderFull) || !strings.Contains(err.Error(), "memory is limited to 256 MiB") {
			t.Errorf("after %d payloads of %d bytes: %v", accepted, c.payload, err)
		}
		if accepted, err := fill(p, 'b', c.payload); accepted < c.atLeast/10 {
			t.Errorf("another sender, after %d payloads of %d bytes: %v", accepted, c.payload, err)
		}
	}
}

func TestLargeNumberOfSmallTransactionsFitsASmallPool(t *testing.T) {
	cfg := Config{MemoryLimit: leastMemory}
	p := mustOpen(t, cfg)
	var err error
	for from := byte('a'); !errors.Is(err, ErrFull); from++ {
		_, err = fill(p, from, 0)
	}

	if count, _, _ := p.Pending(); count < 50_000 || !cfg.memory().Holds(p.table.size()) || p.Room("neighbour") {
		t.Errorf("the pool is full with %d transactions, and has room: %v", count, p.Room("neighbour"))
	}
}

func TestSmallPayloadDoesNotOvertakeOneBeyondItsSendersShare(t *testing.T) {
	p := mustOpen(t, Config{MemoryLimit: leastMemory})
	verdicts := testkit.Must(p.Submit(t0, append(megabytes(39), newTx('a', 39, 100, 0))))
	for _, v := range verdicts[38:] {
		if !errors.Is(v.Err, ErrSenderFull) {
			t.Errorf("the verdict is %v", v)
		}
	}

	p.Committed(t0, 1, megabytes(1))
	mustSubmit(t, p, t0, megabytes(39)[38])
}

// A larger peer has acknowledged these transactions, so only the shares of the neighbours apply to them.
func TestLargeBacklogOfOneSenderEntersASmallPoolFromNeighbours(t *testing.T) {
	p := mustOpen(t, Config{MemoryLimit: leastMemory})
	txs := run('a', 45_000)
	for _, from := range []string{"first", "second"} {
		for _, tx := range txs {
			p.offer(t0, tx, Batch{From: from})
		}
	}

	if count, _, _ := p.Pending(); count < 30_000 || count == len(txs) {
		t.Errorf("the pool has %d of %d transactions", count, len(txs))
	}
	mustSubmit(t, p, t0, run('b', 5000)...)
}

func TestLargeJournalIsKeptInASmallPool(t *testing.T) {
	cfg := Config{Journal: t.TempDir()}
	txs := megabytes(52)
	mustSubmit(t, mustOpen(t, cfg), t0, txs...)

	cfg.MemoryLimit = leastMemory
	p := mustOpen(t, cfg)
	if len(p.Local()) != len(txs) {
		t.Errorf("%d of %d transactions are pending", len(p.Local()), len(txs))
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
	for _, maxBytes := range []int{0, 10 << 20} {
		p := mustOpen(t, Config{MemoryLimit: leastMemory, MaxBytes: maxBytes})
		fill(p, 'a', 1_000_000)
		_, err := fill(p, 'b', 1_000_000)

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
