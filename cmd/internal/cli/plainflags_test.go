package cli

import (
	"testing"

	"github.com/spf13/cobra"
)

func TestPlainFlagsAreDecimalAndHaveDays(t *testing.T) {
	cmd := &cobra.Command{Use: "watch"}
	flags := cmd.Flags()
	flags.Uint64("to", 0, "")
	flags.Int("count", 0, "")
	flags.Duration("timeout", 0, "")
	Root(&cobra.Command{Use: "peer"}, Group("tx", "", "", cmd))

	for _, c := range []struct{ flag, text, want string }{
		{"to", "000000000012", "12"}, {"to", "09\r\n", "9"}, {"to", "000", "0"}, {"to", "0x10", "16"}, {"to", "1_000", "1000"},
		{"count", "-010", "-10"}, {"timeout", "1d", "24h0m0s"}, {"timeout", "-1s", "-1s"},
	} {
		err := flags.Set(c.flag, c.text)
		if got := flags.Lookup(c.flag).Value.String(); got != c.want || err != nil {
			t.Errorf("--%s %q is %s, %v: want %s", c.flag, c.text, got, err, c.want)
		}
	}
}
