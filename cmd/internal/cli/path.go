package cli

import (
	"errors"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"
)

// Path returns a value for the path of a file or directory. It replaces a leading ~ by the user's home directory.
// Shells do that for "--home ~/alice", but not for "--home=~/alice", and nothing does it for the environment of a
// service.
func Path(to *string) Value { return pathValue{textValue{to: to}} }

type pathValue struct{ textValue }

func (v pathValue) Type() string { return "path" }

func (v pathValue) Set(text string) error {
	text = strings.TrimRight(text, "\r\n") // from an environment file with Windows line ends
	if rest, hasTilde := strings.CutPrefix(text, "~"); hasTilde {
		if rest != "" && !os.IsPathSeparator(rest[0]) {
			return errors.New("only ~/ is supported, for your own home directory: write the path out, or put ./ before a name that begins with ~")
		}
		dir, err := os.UserHomeDir()
		if err != nil {
			return errors.New("~ is your home directory, and the variable HOME is not set: write the path out")
		}
		text = filepath.Join(dir, rest)
	}
	*v.to = text
	return nil
}

// Paths returns a value for a flag that names one path each time it is given. An empty path is skipped.
func Paths(to *[]string) Value { return pathsValue{Value: Path(new(string)), to: to, skipsEmpty: true} }

// Files is like Paths, but keeps an empty path, so that the command can refuse it.
func Files(to *[]string) Value { return pathsValue{Value: Path(new(string)), to: to} }

type pathsValue struct {
	Value      // the last path
	to         *[]string
	skipsEmpty bool
}

func (v pathsValue) Set(text string) error {
	if err := v.Value.Set(text); err != nil {
		return err
	}
	if v.String() != "" || !v.skipsEmpty {
		*v.to = append(*v.to, v.String())
	}
	return nil
}

// DefaultFrom makes the value of an environment variable the default of a flag, if the variable is set. If the
// variable is invalid, the command returns an error when it runs, unless the flag is given.
func DefaultFrom(cmd *cobra.Command, flag, variable string) {
	text := os.Getenv(variable)
	if text == "" {
		return
	}
	f := cmd.Flags().Lookup(flag)
	err := f.Value.Set(text)
	f.DefValue = f.Value.String()
	if err == nil {
		return
	}
	previous := cmd.PreRunE
	cmd.PreRunE = func(cmd *cobra.Command, args []string) error {
		if !f.Changed {
			return Usagef("environment variable %s is %q: %w", variable, text, err)
		}
		if previous != nil {
			return previous(cmd, args)
		}
		return nil
	}
}
