package gas

import (
	"math"
	"strings"
	"testing"

	"grapevine/block"
)

func TestLimitIsWhatTheSDKWouldDecode(t *testing.T) {
	const (
		body      = "\x0a\x01b"
		authInfo  = "\x12\x0c\x0a\x01s\x12\x07\x0a\x01c\x10\xc0\x9a\x0c" // a signer, and a fee with a coin
		signature = "\x1a\x01s"
	)
	for _, c := range []struct {
		name, payload string
		want          uint64
	}{
		{"a transfer", body + authInfo + signature, 200_000},
		{"empty", "", 0},
		{"text", "color=red", 0},
		{"text that looks like many fields", strings.Repeat("x", 4*maxFields), 0},
		{"truncated", body + authInfo[:len(authInfo)-1], 0},
		{"no fee", body + "\x12\x03\x0a\x01s", 0},
		{"two limits", "\x12\x06\x12\x04\x10\x01\x10\x09", 9},
		{"two fees are merged", "\x12\x06\x12\x02\x10\x09\x12\x00", 9},
		{"two auth infos", "\x12\x04\x12\x02\x10\x01" + authInfo, 200_000},
		{"padded", strings.Repeat(body, maxFields) + authInfo, math.MaxUint64},
	} {
		var tx block.Tx
		tx.Payload = []byte(c.payload)
		if got := Limit(&tx); got != c.want {
			t.Errorf("%s: the limit is %d, want %d", c.name, got, c.want)
		}

		tx.Kind = block.KindConfig
		if got := Limit(&tx); got != 0 {
			t.Errorf("%s: a change of the rules has the limit %d", c.name, got)
		}
	}
}
