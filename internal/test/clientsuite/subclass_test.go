package clientsuite

import (
	"testing"

	"grapevine/block"
)

// The drivers' subclasses override sign: it encodes its argument in a way that depends on the type, and appends a suffix. In JavaScript
// the program changes the argument and the suffix as soon as the call returns. Go has no such case, since embedding overrides no method.
//
// The subclass "encoding" relies on releases 0.7.0 and 0.9.0: sign is called at once, with the argument's class, and keeps its default options.
// The subclass "pausing" relies on 0.8.0: sign gets a copy of a plain buffer, and shares options with commit.
func TestLargeSubmitHandsItsArgumentToTheSignOfASubclass(t *testing.T) {
	w, drivers := newWorld(t), startDrivers(t)
	for _, c := range []struct{ language, subclass, kind, suffix string }{
		{"js", "encoding", "text", " signed"},
		{"js", "encoding", "buffer", " signed"},
		{"js", "encoding", "object", " signed"},
		{"js", "encoding", "buffer behind a full window", " signed later"},
		{"js", "encoding", "object behind a full window", " signed"},
		{"js", "encoding", "sealed", " private signed"},
		{"js", "encoding", "frame", "!"},
		{"js", "encoding", "letter behind a full window", " signed later"},
		{"js", "encoding", "list", ""}, // a list is signed as a whole, without sign
		{"js", "pausing", "buffer", " signed"},
		{"js", "pausing", "buffer behind a full window", " signed"},
		{"js", "pausing", "object", " signed"},
		{"js", "pausing", "message", " tagged"},
		{"js", "pausing", "labelled", " labelled"},
		{"js", "pausing", "message behind a full window", " tagged"},
		{"js", "pausing", "labelled behind a full window", " labelled"},
		{"python", "encoding", "text", " signed"},
		{"python", "encoding", "text that is no UTF-8", " signed"},
		{"python", "encoding", "buffer", " signed"},
		{"python", "encoding", "object", " signed"},
		{"python", "encoding", "list", ""},
	} {
		if drivers[c.language] == nil {
			continue // startDrivers has reported that
		}
		t.Run(c.language+"/"+c.subclass+"/"+c.kind, func(t *testing.T) {
			s := &submitter{T: t, world: w, driver: drivers[c.language], subclass: c.subclass}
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
