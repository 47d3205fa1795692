package clientsuite

import (
	"testing"

	"grapevine/block"
)

// The drivers' subclasses override sign: it encodes its argument in a way that depends on the type, and appends a suffix. In JavaScript
// the program changes the argument and the suffix as soon as the call returns. Go has no such case, since embedding overrides no method.
func TestLargeSubmitHandsItsArgumentToTheSignOfASubclass(t *testing.T) {
	w, drivers := newWorld(t), startDrivers(t)
	for _, c := range []struct{ language, kind, suffix string }{
		{"js", "text", " signed"},
		{"js", "buffer", " signed"},
		{"js", "object", " signed"},
		{"js", "buffer behind a full window", " signed later"},
		{"js", "object behind a full window", " signed"},
		{"js", "list", ""}, // a list is signed as a whole, without sign
		{"python", "text", " signed"},
		{"python", "text that is no UTF-8", " signed"},
		{"python", "buffer", " signed"},
		{"python", "object", " signed"},
		{"python", "list", ""},
	} {
		if drivers[c.language] == nil {
			continue // startDrivers has reported that
		}
		t.Run(c.language+"/"+c.kind, func(t *testing.T) {
			s := &submitter{T: t, world: w, driver: drivers[c.language], isSubclass: true}
			s.connect(func(exchange, []*block.Tx) bool { return false })

			payload := s.payloads("value")[0]
			got := s.call(request{Call: "submit-as", Kind: c.kind, Payload: payload})
			tx, isSent := s.uploaded.Load(got.ID)
			if !isSent {
				t.Fatalf("got %s %s, and no transaction", got.Outcome, got.Error)
			}
			if sent := string(tx.(*block.Tx).Payload); sent != payload+c.suffix {
				t.Fatalf("the payload is %q: want %q", sent, payload+c.suffix)
			}
			s.check(payload, got, "ok")
		})
	}
}
