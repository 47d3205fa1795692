package cli

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// Help lists commands in the order of their use, not of the alphabet.
func init() { cobra.EnableCommandSorting = false }

// Section lists commands under a title in their parent's help. Sections and commands appear in the order in which they
// are added to the parent.
func Section(title string, commands ...*cobra.Command) []*cobra.Command {
	for _, c := range commands {
		c.GroupID = title
	}
	return commands
}

// addSections declares the sections of a command's subcommands.
func addSections(cmd *cobra.Command) {
	for _, c := range cmd.Commands() {
		if c.GroupID != "" && !cmd.ContainsGroup(c.GroupID) {
			cmd.AddGroup(&cobra.Group{ID: c.GroupID, Title: c.GroupID + ":"})
		}
	}
}

// UsualFlags makes a command's help begin with its examples and these flags, before the details and the other flags.
func UsualFlags(cmd *cobra.Command, names ...string) {
	cmd.SetHelpFunc(func(*cobra.Command, []string) { printUsualFirst(cmd, names, true) })
}

// ShortHelp is UsualFlags for a command with very many flags. Only its flag --help-all shows the details and the other flags.
func ShortHelp(cmd *cobra.Command, names ...string) {
	all := &helpAllValue{cmd: cmd}
	cmd.Flags().VarPF(all, "help-all", "", "show the details and all flags").NoOptDefVal = "true"
	cmd.SetHelpFunc(func(*cobra.Command, []string) { printUsualFirst(cmd, names, all.isSet) })
}

// helpAllValue is the value of --help-all, which implies --help.
type helpAllValue struct {
	cmd   *cobra.Command
	isSet bool
}

func (v *helpAllValue) String() string { return strconv.FormatBool(v.isSet) }
func (v *helpAllValue) Type() string   { return "bool" }

func (v *helpAllValue) Set(text string) (err error) {
	if v.isSet, err = strconv.ParseBool(text); err != nil || !v.isSet {
		return err
	}
	return v.cmd.Flags().Set("help", "true")
}

func printUsualFirst(cmd *cobra.Command, names []string, showsAll bool) {
	usual := new(pflag.FlagSet)
	for _, name := range names {
		usual.AddFlag(cmd.Flags().Lookup(name))
	}
	other := new(pflag.FlagSet)
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if usual.Lookup(f.Name) == nil {
			other.AddFlag(f)
		}
	})

	w := cmd.OutOrStdout()
	summary, details, _ := strings.Cut(cmd.Long, "\n\n")
	fmt.Fprintf(w, "%s\n\nUsage:\n  %s\n\n", summary, cmd.UseLine())
	fmt.Fprintf(w, "Examples:\n%s\n\n", cmd.Example)
	fmt.Fprintf(w, "Usual flags:\n%s\n", usual.FlagUsagesWrapped(helpWidth))
	if !showsAll {
		fmt.Fprintf(w, "The details and all other flags: %s --help-all\n", cmd.CommandPath())
		return
	}
	fmt.Fprintf(w, "%s\n\n", details)
	fmt.Fprintf(w, "Other flags:\n%s", other.FlagUsagesWrapped(helpWidth))
}

// noUnknownCommand refuses the arguments of a command with subcommands, and suggests those that may be meant.
func noUnknownCommand(cmd *cobra.Command, args []string) error {
	err := cobra.NoArgs(cmd, args)
	if err == nil {
		return nil
	}
	similar := cmd.SuggestionsFor(args[0])
	if len(similar) == 0 {
		return err
	}
	return fmt.Errorf("%w: perhaps you mean %s", err, strings.Join(similar, " or "))
}
