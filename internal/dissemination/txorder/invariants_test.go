package txorder

import (
	"strings"
	"testing"

	"grapevine/block"
)

func TestCorruptStateBreaksAnInvariant(t *testing.T) {
	tx := block.TxFields{Expiry: 1}.WithSignature(block.Signature{}).WithPredecessor(block.ID{1})
	for name, corrupt := range map[string]func(*Waiting[bool]){
		"bytesAreSummed":   func(w *Waiting[bool]) { w.sources[0].bytes++ },
		"bytesAreBounded":  func(w *Waiting[bool]) { w.maxBytes = 1 },
		"copiesAreIndexed": func(w *Waiting[bool]) { clear(w.byPredecessor) },
	} {
		w := New[bool](100, 1<<20)
		w.Add(tx, "a", false)
		if err := w.CheckInvariants(); err != nil {
			t.Fatal(err)
		}

		corrupt(w)
		if err := w.CheckInvariants(); err == nil || !strings.Contains(err.Error(), "txorder."+name) {
			t.Errorf("the error is %v, want one that names %s", err, name)
		}
	}
}
