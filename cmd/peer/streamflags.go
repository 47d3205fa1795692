package main

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"grapevine/cmd/internal/cli"
	"grapevine/internal/client/failover"
	"grapevine/internal/text/amount"
)

const rangeHelp = `With --since, --until or --to, the command searches the whole chain unless --from is given.
A time is now, today, yesterday, an age such as 90m or 7d, a time of today such as 14:30,
a date such as 2026-03-01, or a date
with a time such as '2026-03-01 14:30'. A day stands for its beginning. Times are local,
unless they have a zone as in 2026-03-01T14:30:00Z.

Once a peer has answered, the command waits up to a minute for it to return after a failure.`

// streamFlags has the flags that peer tx watch and peer block watch share.
type streamFlags struct {
	cmd          *cobra.Command
	to           uint64
	since, until string
	results      bool
}

func newStreamFlags(cmd *cobra.Command) *streamFlags {
	f := &streamFlags{cmd: cmd}
	cmd.Flags().Uint64Var(&f.to, "to", 0, "exit after the block at this height")
	cmd.Flags().StringVar(&f.since, "since", "", "begin with the first block that was made at this time or later")
	cmd.Flags().StringVar(&f.until, "until", "", "exit after the last block that was made before this time")
	cmd.Flags().BoolVar(&f.results, "results", false, "wait until the application has executed each block, and show its results")
	return f
}

// beginningAt checks the flags, and returns their stream.
func (f *streamFlags) beginningAt(from failover.Cursor) (failover.Stream, error) {
	now := time.Now()
	since, sinceErr := f.timeFlag("since", f.since, now)
	until, untilErr := f.timeFlag("until", f.until, now)
	if err := cmp.Or(sinceErr, untilErr); err != nil {
		return failover.Stream{}, err
	}
	if isLocalTime(f.since, now) || isLocalTime(f.until, now) {
		cli.WarnOfTimeZone(f.cmd)
	}
	if !until.IsZero() && !since.Before(until) {
		return failover.Stream{}, cli.Usagef("--since %q is not before --until %q: a day stands for its beginning", f.since, f.until)
	}

	lowestEnd := max(from.Height, 2) - 1 // the cursor of a finished stream is one above its end
	if f.cmd.Flags().Changed("to") && f.to < lowestEnd {
		return failover.Stream{}, cli.Usagef("--to %d: want a height from %d on", f.to, max(from.Height, 1))
	}

	warn := func(text string) { fmt.Fprintln(f.cmd.ErrOrStderr(), "warning:", text) }
	if since.After(now) {
		warn(fmt.Sprintf("--since %q is %s, which is in the future", f.since, since.Local().Format(time.DateTime)))
	}
	return failover.Stream{From: from, To: f.to, Since: since, Until: until, Results: f.results, Warn: warn}, nil
}

// timeFlag returns the time of a flag, or zero if it is not given.
func (f *streamFlags) timeFlag(name, text string, now time.Time) (time.Time, error) {
	if !f.cmd.Flags().Changed(name) {
		return time.Time{}, nil
	}

	t, err := amount.ParseTime(text, now)
	if err != nil {
		return t, cli.Usagef("--%s %q: %w", name, text, err)
	}
	return t, nil
}

// isLocalTime reports whether the meaning of a text depends on the time zone, as that of "today" does, and that of "now" does not.
func isLocalTime(text string, now time.Time) bool {
	inUTC, _ := amount.ParseTime(text, now.UTC()) // an invalid text gives zero in both zones
	further, _ := amount.ParseTime(text, now.In(time.FixedZone("", 3600)))
	return !inUTC.Equal(further)
}

// streamOutcome returns the error of a command whose stream has ended with err, which may be nil.
func streamOutcome(cmd *cobra.Command, stream failover.Stream, err error) error {
	interrupted := cmd.Context().Err() != nil
	failure, allFailed := errors.AsType[failover.Failure](err)
	switch {
	case interrupted && stream.HasEnd():
		return errors.New("interrupted before the end of the range: the output is incomplete")
	case interrupted: // the normal end
		return nil
	case allFailed && failure.OtherChain():
		return cli.CheckFailed(fmt.Errorf("%w\ncheck the node's address, or discard what was read and begin again with --from 1", err))
	}
	return err
}
