package history

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/anishathalye/porcupine"

	"grapevine/block"
)

const (
	// segmentLength is the number of positions that Porcupine checks at once. Its memory grows with the square of the operations.
	segmentLength = 500
	// patience is how long Porcupine may search in one segment. It usually takes milliseconds.
	patience = time.Minute
)

// prefixOp stands for all appends before a segment. It is invoked with the last invocation among them, and must precede the other
// operations. So the segments are linearizable exactly if the whole history is.
type prefixOp struct{}

// Check returns an error unless the history is linearizable. It also returns the number of operations.
func (h *History) Check() (operations int, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.lengths) == 0 {
		return 0, errors.New("the history has no final length, so a lost transaction would not be noticed")
	}
	operations = len(h.appends) + len(h.reads) + len(h.lengths)
	var lastCall int64
	for i, ops := range h.segments() {
		prefix := porcupine.Operation{Input: prefixOp{}, Call: lastCall, Return: math.MaxInt64}
		m := model{base: i * segmentLength}
		switch porcupine.CheckOperationsTimeout(m.porcupine(), append(ops, prefix), patience) {
		case porcupine.Illegal:
			return operations, fmt.Errorf("the history is not linearizable as one log: no order of the operations gets beyond %d transactions", m.base+m.longest)
		case porcupine.Unknown:
			return operations, fmt.Errorf("the checker has no result within %v for the transactions from position %d on", patience, m.base)
		}
		for _, op := range ops {
			if _, isAppend := op.Input.(*appendOp); isAppend {
				lastCall = max(lastCall, op.Call)
			}
		}
	}
	return operations, nil
}

// segments divides the operations by their positions. The last segment also has the lengths, and the acknowledged appends that no read
// has returned.
func (h *History) segments() [][]porcupine.Operation {
	segments := make([][]porcupine.Operation, 1)
	add := func(position int, input any, call, ret Time) {
		i := position / segmentLength
		for len(segments) <= i {
			segments = append(segments, nil)
		}
		segments[i] = append(segments[i], porcupine.Operation{Input: input, Call: int64(call), Return: int64(ret)})
	}
	for _, r := range h.reads {
		for len(r.txs) > 0 {
			n := min(len(r.txs), segmentLength-r.position%segmentLength)
			add(r.position, readOp{position: r.position, txs: r.txs[:n]}, r.call, r.ret)
			r.position, r.txs = r.position+n, r.txs[n:]
		}
	}
	end, settled := (len(segments)-1)*segmentLength, Time(math.MaxInt64)
	for _, l := range h.lengths {
		add(end, l, l.call, l.ret)
		settled = min(settled, l.call-1)
	}
	hasUnread := false
	for _, a := range h.appends {
		switch {
		case a.position != unknown:
			add(a.position, a, a.call, a.ret)
		case a.acknowledged && !hasUnread: // one suffices, and Porcupine would try all orders of several
			hasUnread = true
			add(end, a, a.call, settled)
		}
	}
	return segments
}

// model is the log from a position on. Its state is a []block.ID, or nil before the prefixOp.
type model struct {
	base    int
	longest int // the most transactions that a state has had
}

func (m *model) porcupine() porcupine.Model {
	return porcupine.Model{
		Init: func() any { return []block.ID(nil) },
		Step: func(state, op, _ any) (bool, any) { return m.step(state.([]block.ID), op) },
		Equal: func(a, b any) bool {
			return slices.Equal(a.([]block.ID), b.([]block.ID))
		},
	}
}

// step reports whether an operation with its result is possible in a state, and returns the next state.
func (m *model) step(log []block.ID, op any) (bool, []block.ID) {
	if log == nil {
		return op == any(prefixOp{}), []block.ID{}
	}
	m.longest = max(m.longest, len(log))
	switch op := op.(type) {
	case *appendOp:
		if op.position == unknown || op.position == m.base+len(log) {
			return true, append(slices.Clip(log), op.tx)
		}
	case readOp:
		from := op.position - m.base
		return from+len(op.txs) <= len(log) && slices.Equal(op.txs, log[from:from+len(op.txs)]), log
	case lengthOp:
		return op.length == m.base+len(log), log
	}
	return false, log
}
