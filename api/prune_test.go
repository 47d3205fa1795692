package api

import (
	"errors"
	"testing"

	"connectrpc.com/connect"

	"grapevine/ledger"
)

// PruneLedger passes on what remains. A public API deletes nothing.
func TestPruneLedger(t *testing.T) {
	var kept []ledger.Keep
	failure := errors.New("the disk fails")
	prune := func(k ledger.Keep) error {
		if kept = append(kept, k); k.Blocks == 7 {
			return failure
		}
		return nil
	}
	w := newWorld(t, func(c *Config) { c.Prune, c.Dir = prune, t.TempDir() })
	w.grow(w.tx("a block"))
	client := Dial(w.server.Addr())
	defer client.Close()
	got, err := client.PruneLedger(t.Context(), "5")
	if err != nil || got.Base != 1 || got.DiskBytes == 0 || len(kept) != 1 || kept[0] != (ledger.Keep{Blocks: 5}) {
		t.Errorf("the answer is %v, and %v remains: %v", got, kept, err)
	}
	if want := "all blocks, from 1 to 1, are within the limit (5)"; got.GetReason() != want {
		t.Errorf("the reason is %q, want %q", got.GetReason(), want)
	}
	if _, err := client.PruneLedger(t.Context(), "much"); connect.CodeOf(err) != connect.CodeInvalidArgument {
		t.Errorf("the error for an invalid text is %v", err)
	}
	if _, err := client.PruneLedger(t.Context(), "7"); err == nil {
		t.Error("a failure is not reported")
	}
	s, err := client.Status(t.Context())
	if err != nil || s.Keep != "all" || s.DiskBytes != got.DiskBytes {
		t.Errorf("the status is %v: %v", s, err)
	}

	public := newWorld(t, func(c *Config) { c.Public, c.Prune = true, prune })
	other := Dial(public.server.Addr())
	defer other.Close()
	if _, err := other.PruneLedger(t.Context(), "5"); connect.CodeOf(err) != connect.CodePermissionDenied || len(kept) != 2 {
		t.Errorf("the error of a public API is %v", err)
	}
}
