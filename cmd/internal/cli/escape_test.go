package cli

import (
	"io"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

func TestOutputDoesNotControlTheTerminal(t *testing.T) {
	const text = "é\x1b[2J\r\u009b\u202e\n"
	for format, want := range map[string]string{
		"table": `é\x1b[2J\r\u009b\u202e`,
		"json":  `"é\u001b[2J\r\u009b\u202e\n"`,
	} {
		var got strings.Builder
		cmd := &cobra.Command{}
		cmd.SetOut(&got)
		out := Output{format}
		err := out.Print(cmd, text, func(w io.Writer) { io.WriteString(w, text) })
		if err != nil || got.String() != want+"\n" {
			t.Errorf("%s: got %q, %v", format, got.String(), err)
		}
	}
}
