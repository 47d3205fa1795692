package dissemination

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/internal/api/cause"
	"grapevine/internal/text/refusal"
	"grapevine/ledger"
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
			go d.driver.admission.await(d.t.Context(), sizeOf(txs))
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
			go d.driver.admission.await(d.t.Context(), 60_000)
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

// wantVerdict submits a transaction, and checks the verdict's status, or the code if it is refused.
func wantVerdict(t *testing.T, what string, in *Intake, tx *block.Tx, want string) mempool.Verdict {
	t.Helper()
	verdicts, err := in.Submit(t.Context(), []*block.Tx{tx})
	if err != nil {
		t.Fatal(err)
	}
	v := verdicts[0]
	got := v.Status.String()
	if v.Status == mempool.Refused {
		got = string(cause.Code(tx.Kind, v.Err))
	}
	if got != want {
		t.Errorf("%s is %s (%v), want %s", what, got, v.Err, want)
	}
	return v
}

// A transaction in the chain is called committed, whatever would speak against a new one: a client that believed a refusal would sign
// its payload again.
func TestCommittedComesBeforeEveryRefusal(t *testing.T) {
	runHarnessWith(t, harnessConfig{seed: 1, maxLifetime: 100}, func(d *harness) {
		t := d.t
		in := &Intake{Ledger: d.ledger, Pool: d.pool, Driver: d.driver}
		sign := func(nonce, expiry uint64, size int) *block.Tx {
			return sig.NewKey([32]byte{2}).SignTx(d.genesis.ID(), block.TxFields{Nonce: nonce, Expiry: expiry, Payload: make([]byte, size)})
		}
		commit := func(txs ...*block.Tx) {
			if err := d.driver.Propose(t.Context(), d.block(txs)); err != nil {
				t.Fatal(err)
			}
		}
		txs := func(nonce uint64) map[string]*block.Tx {
			return map[string]*block.Tx{
				"expired": sign(nonce, 1, 0), "too_large": sign(nonce, 9, 2000), "expiry_too_far": sign(nonce, 90, 0),
				"rejected": sign(nonce, 8, 0), "busy": sign(nonce, 9, 800),
			}
		}
		old, fresh := txs(1), txs(2)
		commit(old["expired"], old["too_large"], old["expiry_too_far"], old["rejected"], old["busy"])
		tip := d.ledger.Tip()
		old["outdated_change"] = d.change(tip, chain.Step{Action: chain.SetMaxTxBytes, Value: 1024}, chain.Step{Action: chain.SetMaxLifetime, Value: 10})
		fresh["outdated_change"] = d.change(tip, chain.Step{Action: chain.SetMaxBlockTxs, Value: 100})
		commit(old["outdated_change"])
		wantVerdict(t, "a transaction of another network", in, sig.NewKey([32]byte{2}).SignTx(block.ID{9}, block.TxFields{Expiry: 5}), "bad_signature")
		wantVerdict(t, "one that would be expired here", in, sig.NewKey([32]byte{2}).SignTx(block.ID{9}, block.TxFields{Expiry: 1}), "bad_signature")
		together, err := in.Submit(d.t.Context(), []*block.Tx{old["expired"], old["outdated_change"], old["outdated_change"]})
		if err != nil || together[1].Status != mempool.Committed || cause.Code(block.KindConfig, together[2].Err) != refusal.Undetermined {
			t.Errorf("the verdicts on committed changes in one request are %v, %v: want the first one committed, and the next undetermined", together, err)
		}
		in.Check = func(*block.Tx) error { return fmt.Errorf("the offer has %w", block.ErrExpired) }
		for _, code := range []string{"expired", "too_large", "expiry_too_far", "outdated_change", "rejected", "busy"} {
			if code == "busy" {
				d.driver.admission.release(-(64 << 20)) // far more than the window
			}
			wantVerdict(t, "a new transaction", in, fresh[code], code)
			wantVerdict(t, "a committed transaction that would be "+code, in, old[code], "committed")
		}
	})
}

// A peer without the old blocks does not call a transaction expired that one of them may have.
func TestExpiredOnlyIfNoBlockHasIt(t *testing.T) {
	runRecentSnapshot(t, func(d *harness, source *ledger.Ledger) {
		t := d.t
		in := &Intake{Ledger: d.ledger, Pool: d.pool, Driver: d.driver}
		at := func(height uint64) *block.Tx {
			b, _ := source.Block(height)
			return b.Txs[0]
		}
		wantVerdict(t, "an unexpired transaction below the snapshot", in, at(37), "catching_up")
		wantVerdict(t, "an expired transaction below the snapshot", in, at(33), "undetermined")
		d.serve(d.meetPruned("a", source), source)
		wantVerdict(t, "an expired transaction whose ID was fetched", in, at(33), "committed")
		v := wantVerdict(t, "a transaction below all IDs", in, at(20), "undetermined")
		if errors.Is(v.Err, block.ErrExpired) || !strings.Contains(v.Err.Error(), "not known below height 29") {
			t.Errorf("the reason is %v", v.Err)
		}
	})
}

// A halted peer may have the branch that the administrators will leave out. So it does not call a transaction expired that the other branch has.
func TestHaltedPeerCallsNothingExpired(t *testing.T) {
	runHarness(t, func(d *harness) {
		tx := sig.NewKey([32]byte{2}).SignTx(d.genesis.ID(), block.TxFields{Expiry: 1})
		own, other := d.block(d.txs(1)), d.block([]*block.Tx{tx})
		if err := d.driver.Propose(d.t.Context(), own); err != nil {
			d.t.Fatal(err)
		}
		d.receive("b", announce(other))
		if len(d.halted) != 1 {
			d.t.Fatal("two blocks at one height do not halt the peer")
		}
		in := &Intake{Ledger: d.ledger, Pool: d.pool, Driver: d.driver}
		if v := wantVerdict(d.t, "a transaction of the other branch", in, tx, "halted"); errors.Is(v.Err, block.ErrExpired) {
			d.t.Errorf("the reason is %v", v.Err)
		}
		wantVerdict(d.t, "a transaction of the peer's branch", in, own.Txs[0], "committed")
	})
}
