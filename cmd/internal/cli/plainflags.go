package cli

import (
	"regexp"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"grapevine/internal/text/amount"
)

// adaptPlainFlags makes pflag's integers and durations read texts as a Value does, in a command and its subcommands.
func adaptPlainFlags(cmd *cobra.Command) {
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if _, isValue := f.Value.(Value); isValue {
			return
		}
		switch strings.TrimRight(f.Value.Type(), "0123456789") {
		case "int", "uint":
			f.Value = plainInteger{f.Value}
		case "duration":
			f.Value = plainDuration{f.Value}
		}
	})
	for _, c := range cmd.Commands() {
		adaptPlainFlags(c)
	}
}

// plainInteger drops leading zeros, which pflag takes for the mark of an octal number. Prefixes such as 0x stay.
type plainInteger struct{ pflag.Value }

var leadingZeros = regexp.MustCompile(`^([+-]?)0[0_]*(\d)`)

func (v plainInteger) Set(text string) error {
	return v.Value.Set(leadingZeros.ReplaceAllString(strings.TrimSpace(text), "$1$2"))
}

// plainDuration translates a duration into Go's syntax.
type plainDuration struct{ pflag.Value }

func (v plainDuration) Set(text string) error {
	d, err := amount.ParseDuration(text)
	if err != nil {
		return err
	}
	return v.Value.Set(d.String())
}
