package main

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/spf13/cobra"

	"grapevine/cmd/internal/cli"
	"grapevine/cmd/peer/internal/submit"
	"grapevine/internal/text/textfile"
	"grapevine/testnet/traffic"
)

// payloads has the flags that select the source of payloads: the argument, the lines of a file, or a whole file.
type payloads struct {
	file     string
	binary   bool // the file is one payload
	rawLines bool // the file's lines may have any bytes
}

// rawLinesFlag adds the flag --raw-lines.
func rawLinesFlag(cmd *cobra.Command) *payloads {
	p := &payloads{}
	cmd.Flags().BoolVar(&p.rawLines, "raw-lines", false, "take the bytes of each line as they are, also if they are not UTF-8")
	return p
}

// payloadFlags adds the flags --file, --binary and --raw-lines.
func payloadFlags(cmd *cobra.Command) *payloads {
	p := rawLinesFlag(cmd)
	cmd.Flags().Var(cli.Path(&p.file), "file", "file with one payload per line")
	cmd.Flags().BoolVar(&p.binary, "binary", false, "use the whole file as one payload")
	return p
}

// check returns an error for contradictory or missing flags and arguments.
func (p *payloads) check(cmd *cobra.Command, args []string) error {
	byFile := cmd.Flags().Changed("file")
	switch {
	case len(args) > 1:
		return cli.Usagef("%d payloads, beginning with %q: if they are one payload, put it in quotes: %s; to submit several payloads, write one per line into a file, and use --file FILE",
			len(args), args[0], cli.ShellQuoted(strings.Join(args, " ")))
	case p.binary && p.rawLines:
		return cli.Usagef("--binary makes the file one payload, and --raw-lines each of its lines: use only one of them")
	case byFile && len(args) > 0:
		return cli.Usagef("--file %s and the payload %q: use only one of them", p.file, args[0])
	case byFile:
		return nil
	case len(args) == 0:
		return cli.Usagef("no payload: want a payload, --file FILE, or - for the standard input")
	case args[0] == "":
		return cli.Usagef("the payload is empty, perhaps because a shell variable is not set; for an empty payload use --binary --file /dev/null")
	case args[0] != "-" && p.binary:
		return cli.Usagef("--binary with the payload %q: --binary needs --file FILE, or - for the standard input", args[0])
	}
	return nil
}

// read returns the payloads. A payload with more than maxBytes is an error.
func (p *payloads) read(cmd *cobra.Command, args []string, maxBytes int) ([]traffic.Line, error) {
	path := p.file
	if len(args) > 0 {
		if args[0] != "-" {
			if len(args[0]) > maxBytes {
				return nil, cli.Refused(fmt.Errorf("the payload has %d bytes: the network accepts at most %d", len(args[0]), maxBytes))
			}
			return []traffic.Line{{Payload: []byte(args[0])}}, nil
		}
		path = "-"
	}
	lines, err := p.readFile(cmd, path, maxBytes)
	if errors.As(err, new(textfile.Error)) {
		err = fmt.Errorf("%w, or use the whole file as one payload with --binary", err)
	}
	return lines, err
}

// readFile reads the payloads of a file. The path "-" is the standard input.
func (p *payloads) readFile(cmd *cobra.Command, path string, maxBytes int) ([]traffic.Line, error) {
	if path == "" {
		return nil, cli.Usagef("the file's name is empty, perhaps because a shell variable is not set")
	}
	format := submit.Text
	if p.binary {
		format = submit.Whole
	} else if p.rawLines {
		format = submit.RawLines
	}
	lines, err := submit.ReadPayloads(path, cmd.InOrStdin(), format, maxBytes)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		err = cli.NotFound(err)
	case errors.Is(err, submit.ErrTooLarge):
		err = cli.Refused(err)
	case errors.As(err, new(textfile.Error)):
		err = cli.Usagef("%w; or take each line as it is with --raw-lines", err)
	}
	return lines, err
}

// rejectsFlag adds the flag --rejects.
func rejectsFlag(cmd *cobra.Command) *submit.Rejects {
	r := &submit.Rejects{}
	cmd.Flags().Var(cli.Path(&r.Path), "rejects", "file for the lines that were refused or have expired, from which they can be submitted again")
	return r
}
