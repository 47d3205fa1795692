package cli

import (
	"cmp"
	"encoding/json"
	"io"
	"os"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"
	"golang.org/x/term"
)

// Output writes a command's data in the selected format.
type Output struct{ format string }

// OutputFlag adds the flag -o to the command.
func OutputFlag(cmd *cobra.Command) *Output {
	o := &Output{format: "table"}
	cmd.Flags().VarP(Text(&o.format, "table", "json"), "output", "o", "output format: table or json")
	return o
}

// Print writes data as JSON, or calls table, which writes cells separated by tabs.
func (o *Output) Print(cmd *cobra.Command, data any, table func(w io.Writer)) error {
	return o.Write(cmd, data, func(w io.Writer) error {
		tab := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
		table(tab)
		return tab.Flush()
	})
}

// IsJSON reports whether JSON is selected.
func (o *Output) IsJSON() bool { return o.format == "json" }

// Write writes data as JSON, or calls text, whose output it does not align. It applies Escape to both.
func (o *Output) Write(cmd *cobra.Command, data any, text func(w io.Writer) error) (err error) {
	var b strings.Builder
	if o.IsJSON() {
		err = json.NewEncoder(&b).Encode(data)
	} else {
		err = text(&b)
	}

	_, writeErr := io.WriteString(cmd.OutOrStdout(), Escape(b.String()))
	return cmp.Or(err, writeErr)
}

// Terminal reports whether f is a terminal.
func Terminal(f *os.File) bool { return term.IsTerminal(int(f.Fd())) }

// Width returns the number of columns of a terminal, and 0 for other files.
func Width(f *os.File) int {
	width, _, err := term.GetSize(int(f.Fd()))
	if err != nil {
		return 0
	}
	return width
}

// Paint returns a function that colours text with an ANSI code. It does nothing if f is no terminal, or the user
// has disabled colours (no-color.org).
func Paint(f *os.File) func(code, text string) string {
	if !Terminal(f) || os.Getenv("NO_COLOR") != "" || os.Getenv("TERM") == "dumb" {
		return func(_, text string) string { return text }
	}
	return func(code, text string) string { return "\x1b[" + code + "m" + text + "\x1b[0m" }
}
