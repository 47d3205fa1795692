package cli

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"grapevine/internal/text/amount"
)

// The flags and settings that take amounts: by their types, and by their names if the type is text.
var (
	amountTypes = []string{"duration", "size", "rate", "share", "float64"}
	amountNames = []string{"keep", "set", "since", "until", "latency", "jitter", "bandwidth", "loss", "queue"}
)

// Ambiguities returns a warning for each amount in the text of a flag or a setting that may have been meant otherwise.
func Ambiguities(name string, v pflag.Value, text string) (warnings []string) {
	if !slices.Contains(amountTypes, v.Type()) && !slices.Contains(amountNames, name) {
		return nil
	}
	explain := amount.Ambiguity
	if name == "loss" {
		explain = amount.LossAmbiguity
	}

	isSeparator := func(r rune) bool { return r == ',' || r == '=' }
	for item := range strings.FieldsFuncSeq(text, isSeparator) {
		warning := explain(item)
		if warning != "" {
			warnings = append(warnings, warning)
		}
	}
	return warnings
}

// warnOfAmbiguous prints the Ambiguities of a command line.
func warnOfAmbiguous(cmd *cobra.Command, args []string) {
	visitGiven(cmd, args, func(f *pflag.Flag, text string) {
		for _, warning := range Ambiguities(f.Name, f.Value, text) {
			fmt.Fprintf(cmd.ErrOrStderr(), "warning: --%s %s\n", f.Name, warning)
		}
	})
}
