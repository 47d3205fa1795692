package cli

import (
	"context"
	"fmt"
	"os"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"grapevine/internal/text/suggest"
)

// Root adds the subcommands, the version and a help page about exit codes to a program's root command.
func Root(cmd *cobra.Command, children ...*cobra.Command) *cobra.Command {
	cmd.Version = strings.TrimPrefix(Software(), "grapevine/")
	cmd.SilenceErrors, cmd.SilenceUsage = true, true
	cmd.AddCommand(children...)
	cmd.AddCommand(versionCommand(cmd.Name()))
	cmd.AddCommand(&cobra.Command{Use: "exit-codes", Short: "What the exit codes mean", Long: exitHelp})
	addSections(cmd)
	completeValues(cmd)
	adaptPlainFlags(cmd)
	wrapHelp(cmd)
	cmd.SetUsageTemplate(strings.ReplaceAll(cmd.UsageTemplate(), ".FlagUsages", fmt.Sprintf(".FlagUsagesWrapped %d", helpWidth)))
	return cmd
}

// helpWidth is the maximum line length of help texts, which fits any terminal.
const helpWidth = 80

// wrapHelp wraps the help text of a command and its subcommands.
func wrapHelp(cmd *cobra.Command) {
	cmd.Long = Wrap(cmd.Long, "")
	for _, c := range cmd.Commands() {
		wrapHelp(c)
	}
}

// Wrap wraps a text so that no line is longer than helpWidth, and begins each line with an indent. It does not
// change lines that begin with a space, and does not break long words.
func Wrap(text, indent string) string {
	var b strings.Builder
	column := 0 // in the current line
	endLine := func() {
		if column > 0 {
			b.WriteByte('\n')
		}
		column = 0
	}
	for line := range strings.Lines(text) {
		if strings.HasPrefix(line, " ") || strings.TrimSpace(line) == "" {
			endLine()
			b.WriteString(line)
			continue
		}
		for word := range strings.FieldsSeq(line) {
			size := utf8.RuneCountInString(word)
			if column > 0 && column+1+size > helpWidth {
				endLine()
			}
			if column == 0 {
				b.WriteString(indent + word)
				column = len(indent) + size
				continue
			}
			b.WriteString(" " + word)
			column += 1 + size
		}
	}
	if column > 0 && strings.HasSuffix(text, "\n") {
		b.WriteByte('\n')
	}
	return b.String()
}

// completeValues enables shell completion for the flags with a fixed set of values, in a command and its
// subcommands.
func completeValues(cmd *cobra.Command) {
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if v, ok := f.Value.(interface{ Words() []string }); ok && len(v.Words()) > 0 {
			cmd.RegisterFlagCompletionFunc(f.Name, cobra.FixedCompletions(v.Words(), cobra.ShellCompDirectiveNoFileComp))
		}
	})
	for _, c := range cmd.Commands() {
		completeValues(c)
	}
}

// Main runs the program with the process's arguments, and exits. It writes an error to standard error, unless one
// of the report functions returns true, which means that the function has reported the error.
func Main(root *cobra.Command, report ...func(cmd *cobra.Command, err error) bool) {
	ctx := catchSignals(root.Name())
	os.Exit(execute(ctx, root, os.Args[1:], report))
}

// execute runs a command line and returns the exit code.
func execute(ctx context.Context, root *cobra.Command, args []string, report []func(*cobra.Command, error) bool) int {
	parsed := false // until the command line is parsed, all errors are cobra's, about wrong usage
	root.PersistentPreRunE = func(cmd *cobra.Command, _ []string) error {
		parsed = true
		warnOfOverridden(cmd, args)
		warnOfAmbiguous(cmd, args)
		return nil
	}
	root.SetArgs(args)
	cmd, err := root.ExecuteContextC(ctx)
	if err == nil {
		return ExitOK
	}
	code := ExitCode(err)
	if !parsed {
		code, err = ExitUsage, explainStrayArgument(cmd, err)
	}
	for _, reported := range report {
		if reported(cmd, err) {
			return code
		}
	}
	fmt.Fprintf(os.Stderr, "%s: %s\n", cmd.CommandPath(), Escape(err.Error()))
	if code == ExitUsage {
		fmt.Fprintf(os.Stderr, "See %s --help.\n", cmd.CommandPath())
	}
	return code
}

// warnOfOverridden warns if a flag for one path or string is given with different values, since users may expect them to
// add up. It prints no value, which may have a password.
func warnOfOverridden(cmd *cobra.Command, args []string) {
	values := map[string]string{}
	visitGiven(cmd, args, func(f *pflag.Flag, value string) {
		_, isPath := f.Value.(pathValue)
		takesOne := isPath || f.Value.Type() == "string"
		earlier, isRepeated := values[f.Name]
		if takesOne && isRepeated && value != earlier {
			fmt.Fprintf(cmd.ErrOrStderr(), "warning: --%s is repeated, and only its last value counts\n", f.Name)
		}
		values[f.Name] = value
	})
}

// visitGiven calls visit for each flag of a command line, with its text as it was typed.
func visitGiven(cmd *cobra.Command, args []string, visit func(f *pflag.Flag, text string)) {
	if cmd.DisableFlagParsing {
		return
	}
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	flags.AddFlagSet(cmd.Flags())

	_ = flags.ParseAll(args, func(f *pflag.Flag, text string) error { // cobra has parsed the same arguments
		visit(f, text)
		return nil
	})
}

// explainStrayArgument replaces cobra's "unknown command" for a command that has no subcommands. The argument is usually the second value
// of a flag.
func explainStrayArgument(cmd *cobra.Command, err error) error {
	if cmd.HasSubCommands() || cmd.Flags().NArg() == 0 || !strings.HasPrefix(err.Error(), "unknown command") {
		return err
	}
	stray, advice := cmd.Flags().Arg(0), ""
	cmd.Flags().Visit(func(f *pflag.Flag) {
		switch value := f.Value.String(); {
		case f.Name == "set" && !strings.Contains(value, "="):
			advice += fmt.Sprintf("; a setting is name=value, as in --set %s=%s", value, stray)
		case f.Value.Type() == "list":
			advice += fmt.Sprintf("; separate several values of --%s by commas, without spaces", f.Name)
		}
	})
	return fmt.Errorf("unexpected argument %q: the command takes only flags%s", stray, advice)
}

// Group returns a command that does nothing itself, and has subcommands.
func Group(use, short, example string, children ...*cobra.Command) *cobra.Command {
	c := &cobra.Command{
		Use: use, Short: short, Example: example,
		Args: noUnknownCommand, SuggestionsMinimumDistance: 2,
		RunE: func(cmd *cobra.Command, _ []string) error {
			cmd.Help()
			return Usagef("want a subcommand")
		},
	}
	c.AddCommand(children...)
	return c
}

// ShellQuoted quotes a word for a shell, if necessary.
func ShellQuoted(word string) string { return suggest.Quote(word) }
