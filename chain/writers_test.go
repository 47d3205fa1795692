package chain

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"runtime"
	"slices"
	"strings"
	"testing"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/genesis"
)

var (
	listWriters = Step{Action: SetWriteAccess, Value: WriteListed}
	liftWriters = Step{Action: SetWriteAccess, Value: WriteAll}
)

// changed returns the state after a closing block with steps.
func (n network) changed(t testing.TB, s *State, steps ...Step) *State {
	t.Helper()
	c, err := s.Rules().Check(n.extend(s, n.change(s, steps...)), Verified{})
	if err == nil {
		s, err = s.Apply(c, func(block.ID) (uint64, error) { return 0, nil })
	}
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// writerSteps returns steps for count keys, from the one with the number first on.
func writerSteps(a Action, first, count int) (steps []Step) {
	for i := range count {
		steps = append(steps, Step{Action: a, Key: sha256.Sum256(binary.BigEndian.AppendUint32(nil, uint32(first+i)))})
	}
	return steps
}

// The sender of the changes is never a writer.
func TestWritersFollowTheChain(t *testing.T) {
	n := newAmendableNetwork()
	s, a, b := New(n.rules), n.tx(0), n.tx(1)
	history := []struct {
		change     Step
		mayA, mayB bool
	}{
		{Step{Action: AddWriter, Key: a.Sender}, true, true},
		{listWriters, true, false},
		{Step{Action: AddWriter, Key: b.Sender}, true, true},
		{Step{Action: RemoveWriter, Key: a.Sender}, false, true},
		{liftWriters, true, true},
		{listWriters, false, true},
		{Step{Action: RemoveWriter, Key: b.Sender}, false, false},
	}
	var states []*State
	for _, h := range history {
		s = n.changed(t, s, h.change)
		states = append(states, s)
	}
	for i, h := range history { // later changes have left these rules alone
		r, _ := s.RulesAt(states[i].Tip.Height + 1)
		for tx, may := range map[*block.Tx]bool{a: h.mayA, b: h.mayB} {
			want := block.ErrNotWriter
			if may {
				want = nil
			}
			made := n.extend(states[i], tx)
			_, err := r.Check(made, Verified{Header: true, Tx: func(*block.Tx) bool { return true }})
			if txErr := r.CheckTx(tx, made.Height); !errors.Is(err, want) || !errors.Is(txErr, want) {
				t.Errorf("after change %d, transaction %d: %v in a block, %v alone, want %v", i, tx.Nonce, err, txErr, want)
			}
			if err := InvalidBlock(made).VerifyWith(r); (err != nil) != may {
				t.Errorf("after change %d, the block with transaction %d as evidence: %v", i, tx.Nonce, err)
			}
		}
	}
}

func TestMarkersNeedNoWriter(t *testing.T) {
	n := newAmendableNetwork()
	s := n.changed(t, New(n.rules), listWriters, Step{Action: SetOrdering, Value: OrderByBFT})
	marker := n.key.SignTx(n.ID(), block.TxFields{Kind: block.KindMarker, Expiry: 10})
	if _, err := s.Rules().Check(n.extend(s, marker), Verified{}); err != nil {
		t.Error(err)
	}
	if err := s.Rules().CheckTx(n.key.SignTx(n.ID(), block.TxFields{Expiry: 10}), 2); !errors.Is(err, block.ErrNotWriter) {
		t.Errorf("the orderer's payload: %v", err)
	}
}

// A peer that has rebuilt a block from shards sends the encoded body as evidence. Its neighbours would penalize it if that proved nothing.
func TestCodedBodyWithNonWriterIsEvidence(t *testing.T) {
	n := newAmendableNetwork()
	coded := *n.rules
	coded.Limits.Coding = genesis.ReedSolomon
	for step, isEvidence := range map[Step]bool{listWriters: true, liftWriters: false} {
		s := n.changed(t, New(&coded), step)
		b := n.extend(s, sig.NewKey([32]byte{70}).SignTx(n.ID(), block.TxFields{Expiry: 10, Payload: make([]byte, 2*block.CodedAbove)}))
		body := b.Code().Body
		if err := MalformedPart(&b.SignedHeader, body.Bytes(), true).VerifyWith(s.Rules()); (err == nil) != isEvidence {
			t.Errorf("after %v: %v", step, err)
		}
	}
}

func TestEncodingOfWriterSteps(t *testing.T) {
	c := Change{Rules: 7, Steps: []Step{{Action: AddWriter, Key: block.PublicKey{0xbb}}, {Action: RemoveWriter, Key: block.PublicKey{0xaa}}, listWriters}}
	zeros := strings.Repeat("00", 31)
	if got, want := hex.EncodeToString(c.Bytes()), "01"+"00000007"+"09bb"+zeros+"0aaa"+zeros+"4a0000000000000001"; got != want {
		t.Errorf("the bytes are %s, want %s", got, want)
	}
	if got, err := DecodeChange(c.Bytes()); err != nil || !slices.Equal(got.Steps, c.Steps) {
		t.Errorf("decoded: %v, %v", got, err)
	}
}

func TestInvalidChangesOfWriters(t *testing.T) {
	n := newAmendableNetwork()
	r := n.changed(t, New(n.rules), writerSteps(AddWriter, 0, 1)...).Rules()
	for want, steps := range map[string][]Step{
		"has this key already":               writerSteps(AddWriter, 0, 1),
		"does not have this key":             writerSteps(RemoveWriter, 1, 1),
		"want 0 or 1":                        {{Action: SetWriteAccess, Value: 2}},
		"has 10001 keys: want at most 10000": writerSteps(AddWriter, 1, genesis.MaxWriters),
	} {
		if _, err := r.Preview(&Change{Rules: r.Number, Steps: steps}); err == nil || !strings.Contains(err.Error(), want) || r.Writers.Len() != 1 {
			t.Errorf("%v with %d writers left, want %q", err, r.Writers.Len(), want)
		}
	}
}

// One change replaces the longest list, and later changes do not copy it.
func TestLongestListOfWriters(t *testing.T) {
	const most = genesis.MaxWriters
	n := newAmendableNetwork()
	s := n.changed(t, New(n.rules), append(writerSteps(AddWriter, 0, most), listWriters)...)
	added, removed := writerSteps(AddWriter, most, most), writerSteps(RemoveWriter, 0, most)
	r := n.changed(t, s, slices.Concat(added, removed)...).Rules()
	for i := range most {
		if !r.MayWrite(added[i].Key) || r.MayWrite(removed[i].Key) || !s.Rules().MayWrite(removed[i].Key) {
			t.Fatalf("key %d has the wrong access", i)
		}
	}
	if keys := r.Writers.Keys(); len(keys) != most || !slices.IsSortedFunc(keys, compareKeys) {
		t.Errorf("%d keys, or they are not in order", len(keys))
	}
	const changes = 100
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for i := range changes {
		var err error
		if r, err = r.Preview(&Change{Rules: r.Number, Steps: writerSteps(RemoveWriter, most+i, 1)}); err != nil {
			t.Fatal(err)
		}
	}
	runtime.ReadMemStats(&after)
	if each := (after.TotalAlloc - before.TotalAlloc) / changes; each > 32<<10 {
		t.Errorf("a change of one key allocates %d bytes; the list has %d", each, most*32)
	}
}

func BenchmarkMayWrite(b *testing.B) {
	n, steps := newAmendableNetwork(), writerSteps(AddWriter, 0, genesis.MaxWriters)
	r := n.changed(b, New(n.rules), append(steps, listWriters)...).Rules()
	for i := 0; b.Loop(); i++ {
		if !r.MayWrite(steps[i%len(steps)].Key) {
			b.Fatal("a writer may not write")
		}
	}
}

// Steps apply in the order of their encodings, however a caller has listed them: additions before removals, and the greatest value last.
func TestStepsApplyInEncodedOrder(t *testing.T) {
	n := newAmendableNetwork()
	r := n.changed(t, New(n.rules), writerSteps(AddWriter, 0, 1)...).Rules()
	removeAndAdd := func(key int) []Step {
		return append(writerSteps(RemoveWriter, key, 1), writerSteps(AddWriter, key, 1)...)
	}
	if _, err := r.Preview(&Change{Rules: r.Number, Steps: removeAndAdd(0)}); err == nil {
		t.Error("a listed key can be removed and added")
	}
	next, err := r.Preview(&Change{Rules: r.Number, Steps: append(removeAndAdd(1), listWriters, liftWriters)})
	if err != nil || next.Writers.Len() != 1 || !next.WritersOnly {
		t.Errorf("the rules are %+v, %v", next, err)
	}
}
