package main

import (
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"grapevine/cmd/peer/internal/submit"
	"grapevine/testnet/traffic"
)

// input has the payloads of a command: either all of them, or an open pipe.
type input struct {
	cmd    *cobra.Command
	from   *payloads
	lines  []traffic.Line
	pipe   *submit.Pipe
	warned bool // of a second signing
}

func (in *input) isOpen() bool { return in.pipe != nil }

// each calls use with all payloads at once, or with each batch that arrives in an open pipe, until there is an error.
// If the pipe fails, the error names the lines that were used, with a verb such as "sent".
func (in *input) each(verb string, use func([]traffic.Line) error) error {
	if !in.isOpen() {
		in.warnOfSigned(in.lines)
		return use(in.lines)
	}

	for !in.pipe.Done() {
		lines, err := in.pipe.Next(in.cmd.Context())
		if err != nil {
			return errors.Join(in.from.explain(in.cmd, err), in.pipe.Used(verb))
		}
		if len(lines) == 0 {
			continue
		}
		in.warnOfSigned(lines)
		if err := use(lines); err != nil {
			return err
		}
	}
	return nil
}

// rest returns the lines that each has not reached, if there is a file of rejects for them. It adds to the error of each
// where the input was left.
func (in *input) rest(rejects *submit.Rejects, cause error) (lines []traffic.Line, err error) {
	if !in.isOpen() || in.pipe.Done() {
		return nil, cause
	}
	if rejects.Path != "" {
		if in.cmd.Context().Err() == nil {
			fmt.Fprintf(in.cmd.ErrOrStderr(), "%v\nnothing more is submitted: keeping the input for %s, until its end or Ctrl-C\n", cause, rejects.Path)
		}
		lines = in.pipe.Rest(in.cmd.Context())
	}
	return lines, errors.Join(cause, in.pipe.Unread())
}

// warnOfSigned warns once if a payload is a signed transaction. That is no error, since one chain may record those of another.
func (in *input) warnOfSigned(lines []traffic.Line) {
	if in.from.signed || in.warned {
		return
	}
	in.warned = slices.ContainsFunc(lines, func(l traffic.Line) bool { return submit.LooksSigned(l.Payload) })
	if in.warned {
		fmt.Fprintln(in.cmd.ErrOrStderr(), "warning: the input has signed transactions, which are signed again as payloads: "+
			"to submit them as they are, use peer tx submit --signed")
	}
}
