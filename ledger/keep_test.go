package ledger

import (
	"strings"
	"testing"
	"time"
)

func TestParseKeep(t *testing.T) {
	for text, want := range map[string]Keep{
		"all": {}, "50GiB": {Bytes: 50 << 30}, "2GB": {Bytes: 2e9}, "30d": {Age: 30 * 24 * time.Hour}, "100000": {Blocks: 100_000},
	} {
		got, err := ParseKeep(text)
		if err != nil || got != want || got.String() != text {
			t.Errorf("%q is %+v, written %q: %v", text, got, got, err)
		}
	}
	for _, text := range []string{"1w", "168h"} {
		if got, err := ParseKeep(text); err != nil || got.String() != "7d" {
			t.Errorf("%q is %v: %v, want 7d", text, got, err)
		}
	}
	for _, text := range []string{"", "0", "0d", "0GiB", "-1", "-1GiB", "1.5", "1.5d", "-1d", "7200m", "30h", "-24h", "200000d", "d", "50Gib", "everything", "99999999999999999999"} {
		if got, err := ParseKeep(text); err == nil || !strings.Contains(err.Error(), `"all"`) || !strings.Contains(err.Error(), "want") {
			t.Errorf("%q is %+v: %v, want an error that names the choices", text, got, err)
		}
	}
}
