package history

import "testing"

func TestKeyValueHistories(t *testing.T) {
	set := KeyOp{Call: 0, Return: 10, Kind: Set, New: "a", Height: 5}
	swap := KeyOp{Call: 11, Return: 20, Kind: CompareAndSet, Old: "a", New: "b", Height: 6}
	for name, c := range map[string]struct {
		ops          []KeyOp
		linearizable bool
	}{
		"a read before a concurrent write": {[]KeyOp{{Call: 1, Return: 2, Height: 4}}, true},
		"a read after it":                  {[]KeyOp{{Call: 1, Return: 2, Height: 5, Seen: "a"}}, true},
		"a read with a wrong height":       {[]KeyOp{{Call: 1, Return: 2, Height: 5}}, false},
		"a stale read":                     {[]KeyOp{{Call: 11, Return: 12, Height: 4}}, false},
		"one of two swaps succeeds":        {[]KeyOp{swap, {Call: 11, Return: 20, Kind: CompareAndSet, Old: "a", Height: 6, Failed: true, Seen: "b"}}, true},
		"both succeed":                     {[]KeyOp{swap, swap}, false},
		"a swap fails without a reason":    {[]KeyOp{{Call: 11, Return: 20, Kind: CompareAndSet, Old: "a", Height: 6, Failed: true, Seen: "a"}}, false},
	} {
		var h KeyValue
		for _, op := range append(c.ops, set) {
			h.Add(op)
		}
		if _, err := h.Check(); (err == nil) != c.linearizable {
			t.Errorf("%s: %v", name, err)
		}
	}
}
