package history

import (
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/anishathalye/porcupine"
)

// KeyOp is a completed operation on a key-value store whose states have heights. A missing key has the value "".
type KeyOp struct {
	Call, Return Time
	Key          string
	Kind         KeyOpKind
	Old, New     string // the arguments of writes
	// Height is that of the block with a write, or of the state that a read has seen.
	Height uint64
	// Failed means that a compare-and-set has changed nothing. Seen is the value that it, or a read, has returned.
	Failed bool
	Seen   string
}

// KeyOpKind is the kind of a KeyOp.
type KeyOpKind int

// The kinds of operations.
const (
	Get KeyOpKind = iota
	Set
	CompareAndSet
)

// KeyValue is a history of a key-value store's clients. The zero value is empty. It is safe for concurrent use.
type KeyValue struct {
	mu   sync.Mutex
	keys map[string][]porcupine.Operation
}

// Add records an operation.
func (h *KeyValue) Add(op KeyOp) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.keys == nil {
		h.keys = map[string][]porcupine.Operation{}
	}
	h.keys[op.Key] = append(h.keys[op.Key], porcupine.Operation{Input: op, Call: int64(op.Call), Return: int64(op.Return)})
}

// Check returns an error unless each key's history is linearizable, in an order that agrees with the heights. It also returns the
// number of operations.
func (h *KeyValue) Check() (operations int, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	model := porcupine.Model{
		Init: func() any { return register{} },
		Step: func(state, op, _ any) (bool, any) { return state.(register).step(op.(KeyOp)) },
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

func (r register) step(op KeyOp) (possible bool, next register) {
	next = register{r.value, 2 * op.Height}
	switch {
	case op.Kind == Get:
		possible = op.Seen == r.value
		next.clock++
	case op.Failed:
		possible = op.Kind == CompareAndSet && op.Seen == r.value && op.Old != r.value
	default:
		possible = op.Kind == Set || op.Old == r.value
		next.value = op.New
	}
	return possible && next.clock >= r.clock, next
}
