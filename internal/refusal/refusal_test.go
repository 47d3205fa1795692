package refusal

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"regexp"
	"testing"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/mempool"
)

// The table in docs/clients.md has exactly the codes of this package, and says rightly whether to retry.
func TestThePageHasEveryCode(t *testing.T) {
	find := func(path, pattern string) [][]string {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		return regexp.MustCompile(pattern).FindAllStringSubmatch(string(text), -1)
	}
	want, got := map[Code]bool{}, map[Code]bool{}
	for _, m := range find("refusal.go", `Code = "(\w+)"`) {
		want[Code(m[1])] = Code(m[1]).Retry()
	}
	for _, m := range find("../../docs/clients.md", "(?m)^\\| `(\\w+)` \\| (true|false) \\|") {
		got[Code(m[1])] = m[2] == "true"
	}
	if len(want) < len(causes) || !maps.Equal(got, want) {
		t.Errorf("the page has the codes %v, want %v", got, want)
	}
}

// Programs compare codes, so the code of a cause never changes.
func TestCodesAreStable(t *testing.T) {
	other := errors.New("other")
	for err, want := range map[error]Code{
		mempool.ErrBusy: "busy", mempool.ErrFull: "pool_full", mempool.ErrSenderFull: "sender_full", mempool.ErrEarly: "expiry_too_far",
		block.ErrTooLarge: "too_large", block.ErrMalformed: "malformed", block.ErrUnsupported: "malformed", block.ErrExpired: "expired",
		chain.ErrOutdated: "outdated_change", UnknownBelow(7): "undetermined", other: "rejected",
		With(Halted, block.ErrExpired): "halted", With(NotAdmitted, other): "not_admitted", With(CatchingUp, other): "catching_up",
		With(BadSignature, other): "bad_signature",
	} {
		if got := Of(block.KindPayload, fmt.Errorf("transaction: %w", err)); got != want {
			t.Errorf("%v has the code %s, want %s", err, got, want)
		}
	}
	if got := Of(block.KindConfig, other); got != "invalid_change" {
		t.Errorf("a change has the code %s", got)
	}
}
