package main

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"
)

// patience is how long Porcupine may search in the history of one key.
const patience = time.Minute

// keyOp is a completed operation on a key-value store whose states have heights. A missing key has the value "".
type keyOp struct {
	Call, Return time.Duration // since the test began
	Key          string
	Kind         opKind
	Old, New     string // the arguments of writes
	// Height is that of the block with a write, or of the state that a read has seen.
	Height uint64
	// Failed means that a compare-and-set has changed nothing. Seen is the value that it, or a read, has returned.
	Failed bool
	Seen   string
}

// opKind is the kind of a keyOp.
type opKind int

// The kinds of operations.
const (
	opGet opKind = iota
	opSet
	opCompareAndSet
)

// history has the operations of a key-value store's clients. The zero value is empty. It is safe for concurrent use.
type history struct {
	mu   sync.Mutex
	keys map[string][]porcupine.Operation
}

// Add records an operation.
func (h *history) Add(op keyOp) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.keys == nil {
		h.keys = map[string][]porcupine.Operation{}
	}
	h.keys[op.Key] = append(h.keys[op.Key], porcupine.Operation{Input: op, Call: int64(op.Call), Return: int64(op.Return)})
}

// Check returns an error unless each key's history is linearizable, in an order that agrees with the heights. It also returns the
// number of operations.
func (h *history) Check() (operations int, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	model := porcupine.Model{
		Init: func() any { return register{} },
		Step: func(state, op, _ any) (bool, any) { return state.(register).step(op.(keyOp)) },
	}
	for _, key := range slices.Sorted(maps.Keys(h.keys)) {
		operations += len(h.keys[key])
		switch porcupine.CheckOperationsTimeout(model, h.keys[key], patience) {
		case porcupine.Illegal:
			return operations, fmt.Errorf("the history of the key %q is not linearizable", key)
		case porcupine.Unknown:
			return operations, fmt.Errorf("the checker has no result within %v for the key %q", patience, key)
		}
	}
	return operations, nil
}

// register is the state of one key.
type register struct {
	value string
	clock uint64 // twice the height of the last operation, plus one for a read, which follows the writes of its height
}

func (r register) step(op keyOp) (possible bool, next register) {
	next = register{r.value, 2 * op.Height}
	switch {
	case op.Kind == opGet:
		possible = op.Seen == r.value
		next.clock++
	case op.Failed:
		possible = op.Kind == opCompareAndSet && op.Seen == r.value && op.Old != r.value
	default:
		possible = op.Kind == opSet || op.Old == r.value
		next.value = op.New
	}
	return possible && next.clock >= r.clock, next
}

func TestKeyValueHistories(t *testing.T) {
	set := keyOp{Call: 0, Return: 10, Kind: opSet, New: "a", Height: 5}
	swap := keyOp{Call: 11, Return: 20, Kind: opCompareAndSet, Old: "a", New: "b", Height: 6}
	for name, c := range map[string]struct {
		ops          []keyOp
		linearizable bool
	}{
		"a read before a concurrent write": {[]keyOp{{Call: 1, Return: 2, Height: 4}}, true},
		"a read after it":                  {[]keyOp{{Call: 1, Return: 2, Height: 5, Seen: "a"}}, true},
		"a read with a wrong height":       {[]keyOp{{Call: 1, Return: 2, Height: 5}}, false},
		"a stale read":                     {[]keyOp{{Call: 11, Return: 12, Height: 4}}, false},
		"one of two swaps succeeds":        {[]keyOp{swap, {Call: 11, Return: 20, Kind: opCompareAndSet, Old: "a", Height: 6, Failed: true, Seen: "b"}}, true},
		"both succeed":                     {[]keyOp{swap, swap}, false},
		"a swap fails without a reason":    {[]keyOp{{Call: 11, Return: 20, Kind: opCompareAndSet, Old: "a", Height: 6, Failed: true, Seen: "a"}}, false},
	} {
		var h history
		for _, op := range append(c.ops, set) {
			h.Add(op)
		}
		if _, err := h.Check(); (err == nil) != c.linearizable {
			t.Errorf("%s: %v", name, err)
		}
	}
}
