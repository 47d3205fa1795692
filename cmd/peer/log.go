package main

import (
	"errors"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"grapevine/cmd/internal/cli"
	"grapevine/internal/text/textfile"
)

// newLogger returns a logger. Format is a value of the setting log_format. The level can change while the logger is in use.
func newLogger(w io.Writer, format string, level *slog.LevelVar) *slog.Logger {
	options := &slog.HandlerOptions{Level: level}
	if format == "json" {
		return slog.New(slog.NewJSONHandler(w, options))
	}
	return slog.New(slog.NewTextHandler(w, options))
}

// parseLevel reads the setting log_level.
func parseLevel(text string) (slog.Level, error) {
	var l slog.Level
	if err := l.UnmarshalText([]byte(text)); err != nil {
		return 0, cli.Usagef("log_level is %q: want debug, info, warn or error", text)
	}
	return l, nil
}

// runError is an error that ended a running node. The node has logged the error already.
type runError struct{ error }

func (e runError) Unwrap() error { return e.error }

func isPeerStart(cmd *cobra.Command) bool { return cmd.Name() == "start" && cmd.Parent() == cmd.Root() }

// exitDespiteHungLog makes a failed peer exit even if standard error never takes its error, so that a supervisor restarts it. It does not
// report the error.
func exitDespiteHungLog(cmd *cobra.Command, err error) (isReported bool) {
	if isPeerStart(cmd) {
		time.AfterFunc(logStallTimeout, func() { os.Exit(cli.ExitCode(err)) })
	}
	return false
}

// logFailedStart logs the error of peer start if the log format is JSON, since programs that collect such logs can read nothing
// else. It returns whether the error is in the log.
func logFailedStart(cmd *cobra.Command, err error) bool {
	if !isPeerStart(cmd) || intendedLogFormat(cmd.Flags()) != "json" {
		return false
	}
	if !errors.As(err, new(runError)) {
		newLogger(cmd.ErrOrStderr(), "json", new(slog.LevelVar)).Error("node does not start", "err", err)
	}
	return true
}

// jsonInFile matches a config.toml that sets log_format to json.
var jsonInFile = regexp.MustCompile(`(?m)^\s*log_format\s*=\s*["']json["']`)

// intendedLogFormat returns the value of the setting log_format, even if another setting is invalid or config.toml has a syntax
// error.
func intendedLogFormat(flags *pflag.FlagSet) string {
	if f := flags.Lookup("log-format"); f.Changed {
		return f.Value.String()
	}
	if text, ok := os.LookupEnv(setting{key: "log_format"}.env()); ok {
		return text
	}
	if file, err := textfile.Read(filepath.Join(flags.Lookup("home").Value.String(), configFile), textfile.MaxSmall); err == nil && jsonInFile.Match(file) {
		return "json"
	}
	return "text"
}
