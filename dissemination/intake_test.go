package dissemination

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/mempool"
)

// Each verdict belongs to the transaction with the same index, whichever of the others are refused.
func TestIntakeVerdicts(t *testing.T) {
	runHarness(t, func(d *harness) {
		unwanted := errors.New("unwanted")
		txs := d.txs(4)
		key := sig.NewKey([32]byte{2})
		in := &Intake{Ledger: d.ledger, Pool: d.pool, Driver: d.driver, Check: func(t *block.Tx) error {
			if t.ID() == txs[2].ID() {
				return unwanted
			}
			return nil
		}}
		all := []*block.Tx{
			key.SignTx(block.ID{9}, block.TxFields{Expiry: 5}), // of another network
			txs[0],
			key.SignTx(d.genesis.ID(), block.TxFields{Expiry: 1 << 40}), // its expiry is too far ahead
			txs[1], txs[2], txs[0],
		}
		want := []mempool.Status{mempool.Refused, mempool.Accepted, mempool.Refused, mempool.Accepted, mempool.Refused, mempool.Duplicate}
		verdicts, err := in.Submit(d.t.Context(), all)
		if err != nil {
			t.Fatal(err)
		}
		got := make([]mempool.Status, len(verdicts))
		for i, v := range verdicts {
			got[i] = v.Status
		}
		if !slices.Equal(got, want) || verdicts[4].Err != unwanted {
			t.Errorf("verdicts are %v, want %v, the fifth by Check", verdicts, want)
		}
		if err := verdicts[2].Err; !errors.Is(err, mempool.ErrEarly) || !strings.Contains(err.Error(), "expiry too far ahead") {
			t.Errorf("the reason for an expiry beyond max_lifetime is %q, want the temporary one that clients look for", err)
		}
		if v := in.Offer(time.Now(), txs[2:]); v[0].Err != unwanted || v[1].Status != mempool.Accepted {
			t.Errorf("verdicts on offered transactions: %v", v)
		}
		if n, _, _ := d.pool.Pending(); n != 3 {
			t.Errorf("%d transactions are in the pool, want 3", n)
		}
	})
}

// While the network is busy, transactions are refused, and do not enter the pool.
func TestIntakeRefusesWhenBusy(t *testing.T) {
	runHarness(t, func(d *harness) {
		in := &Intake{Ledger: d.ledger, Pool: d.pool, Driver: d.driver}
		// The second transaction is signed for another network, so that verifying its signature would fail.
		txs := append(d.txs(1), sig.NewKey([32]byte{2}).SignTx(block.ID{9}, block.TxFields{Expiry: 5, Payload: make([]byte, 60_000)}))
		for range 200 { // more than is admitted at once and within txpace.MaxAdmissionWait
			go d.driver.AwaitAdmission(d.t.Context(), sizeOf(txs))
		}
		d.settle()
		verdicts, err := in.Submit(d.t.Context(), txs)
		for i := range txs {
			if err != nil || verdicts[i].Status != mempool.Refused || !errors.Is(verdicts[i].Err, ErrBusy) {
				t.Errorf("verdicts %v, %v, want ErrBusy before signatures are verified", verdicts, err)
			}
		}
		if n, _, _ := d.pool.Pending(); n != 0 {
			t.Errorf("%d transactions are in the pool", n)
		}
	})
}

// A change of the rules does not wait behind clients. It takes no other transaction along, and needs the administrators' signatures.
func TestIntakeAcceptsAChangeWhenBusy(t *testing.T) {
	runHarness(t, func(d *harness) {
		in := &Intake{Ledger: d.ledger, Pool: d.pool, Driver: d.driver}
		for range 200 { // more than is admitted at once and within txpace.MaxAdmissionWait
			go d.driver.AwaitAdmission(d.t.Context(), 60_000)
		}
		d.settle()
		step := chain.Step{Action: chain.SetMaxBlockTxs, Value: 100}
		change, start := d.change(d.ledger.Tip(), step), time.Now()
		if verdicts, err := in.Submit(d.t.Context(), []*block.Tx{change}); err != nil || verdicts[0].Status != mempool.Accepted || time.Since(start) > 0 {
			t.Errorf("verdicts %v, %v after %v, want the change accepted at once", verdicts, err, time.Since(start))
		}
		// It is as large as the refused submissions. A small one would wait, and might be admitted when those before it give up.
		large := sig.NewKey([32]byte{2}).SignTx(d.genesis.ID(), block.TxFields{Expiry: 5, Payload: make([]byte, 60_000)})
		if verdicts, err := in.Submit(d.t.Context(), []*block.Tx{large, change}); err != nil || !errors.Is(verdicts[0].Err, ErrBusy) {
			t.Errorf("verdicts %v, %v, want ErrBusy for a transaction beside the change", verdicts, err)
		}
		unsigned := chain.SignedChange{Change: chain.Change{Steps: []chain.Step{step}}}
		if verdicts, err := in.Submit(d.t.Context(), []*block.Tx{unsigned.Tx(sig.NewKey([32]byte{2}), d.genesis.ID())}); err != nil || verdicts[0].Status != mempool.Refused {
			t.Errorf("verdicts %v, %v, want a change without signatures refused", verdicts, err)
		}
	})
}

// Transactions with a wrong signature do not use up the throttle.
func TestIntakeReleasesBytesOfInvalidTxs(t *testing.T) {
	runHarness(t, func(d *harness) {
		in := &Intake{Ledger: d.ledger, Pool: d.pool, Driver: d.driver}
		bad := sig.NewKey([32]byte{2}).SignTx(block.ID{9}, block.TxFields{Expiry: 5, Payload: make([]byte, 60_000)})
		for range 2000 { // several times what is admitted at once
			if verdicts, err := in.Submit(d.t.Context(), []*block.Tx{bad}); err != nil || errors.Is(verdicts[0].Err, ErrBusy) {
				t.Fatalf("verdicts %v, %v, want a wrong signature", verdicts, err)
			}
		}
		verdicts, err := in.Submit(d.t.Context(), d.txs(1))
		if err != nil || verdicts[0].Status != mempool.Accepted {
			t.Errorf("verdicts %v, %v, want it accepted", verdicts, err)
		}
	})
}

// A halted peer accepts no transactions, since no block will contain them.
func TestIntakeWhenHalted(t *testing.T) {
	runHarness(t, func(d *harness) {
		txs := d.txs(3)
		d.receive("a", announce(d.block(txs[:1])))
		d.receive("b", announce(d.block(txs[1:2])))
		if len(d.halted) != 1 {
			t.Fatal("two blocks at one height do not halt the peer")
		}
		in := &Intake{Ledger: d.ledger, Pool: d.pool, Driver: d.driver}
		verdicts, err := in.Submit(d.t.Context(), txs[2:])
		if err != nil || verdicts[0].Status != mempool.Refused || !strings.Contains(verdicts[0].Err.Error(), "halted at height 1") {
			t.Errorf("verdicts are %v, %v", verdicts, err)
		}
		if d.pool.Has(txs[2].ID()) {
			t.Error("the refused transaction is in the pool")
		}
	})
}
