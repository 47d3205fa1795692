package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"grapevine/cmd/internal/cli"
	"grapevine/cmd/peer/internal/submit"
	"grapevine/internal/text/textfile"
	"grapevine/testnet/traffic"
)

// payloads has the flags that select the source of payloads: the argument, the lines of a file, or a whole file.
type payloads struct {
	files    []string
	signed   bool // the payloads are signed transactions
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
	cmd.Flags().Var(cli.Files(&p.files), "file", "file with one payload per line; may be repeated")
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
	case p.signed && slices.ContainsFunc([]string{"binary", "raw-lines", "key"}, cmd.Flags().Changed):
		return cli.Usagef("--signed submits transactions as they are, in any encoding: leave --key, --binary and --raw-lines out")
	case byFile && len(args) > 0:
		return cli.Usagef("--file %s and the payload %q: use only one of them", p.files[0], args[0])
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

func (p *payloads) format() submit.Format {
	switch {
	case p.signed:
		return submit.Signed
	case p.binary:
		return submit.Whole
	case p.rawLines:
		return submit.RawLines
	}
	return submit.Text
}

// open returns the input that the arguments and flags name. A payload with more than maxBytes is an error.
func (p *payloads) open(cmd *cobra.Command, args []string, maxBytes int) (*input, error) {
	switch {
	case len(args) == 0:
		return p.openFiles(cmd, p.files, maxBytes)
	case args[0] == "-":
		return p.openFiles(cmd, args, maxBytes)
	}

	payload := []byte(args[0])
	if p.signed {
		if _, err := submit.DecodeSigned(payload); err != nil {
			return nil, cli.Usagef("%.40q is not a signed transaction in base64 or hexadecimal: for a file, use --file", payload)
		}
	} else if len(payload) > maxBytes {
		return nil, cli.Refused(fmt.Errorf("the payload has %d bytes: the network accepts at most %d", len(payload), maxBytes))
	}

	if info, err := os.Stat(args[0]); err == nil && !info.IsDir() {
		fmt.Fprintf(cmd.ErrOrStderr(), "warning: the payload is the text %q: for the content of that file, use --file\n", args[0])
	}
	return &input{cmd: cmd, from: p, lines: []traffic.Line{{Payload: payload}}}, nil
}

// openFiles reads and checks all files, unless the only one is a pipe that stays open.
func (p *payloads) openFiles(cmd *cobra.Command, paths []string, maxBytes int) (_ *input, err error) {
	in := &input{cmd: cmd, from: p}
	mayStream := len(paths) == 1 && !p.binary && submit.IsPipe(paths[0], cmd.InOrStdin())
	if mayStream {
		pipe := submit.OpenPipe(cmd.Context(), paths[0], cmd.InOrStdin(), p.format(), maxBytes, commandShare())
		if pipe.EndsWithin(cmd.Context(), cli.InputPatience) {
			in.lines, err = pipe.Next(cmd.Context())
			return in, p.explain(cmd, err)
		}
		fmt.Fprintf(cmd.ErrOrStderr(), "%s is still open: taking its lines as they arrive\n", submit.InputName(paths[0]))
		in.pipe = pipe
		return in, nil
	}

	for _, path := range paths {
		lines, err := p.readFile(cmd, path, maxBytes)
		if err != nil {
			return nil, err
		}
		if len(paths) > 1 {
			for i := range lines {
				lines[i].File = path
			}
		}
		in.lines = append(in.lines, lines...)
	}
	return in, nil
}

// readFile reads the payloads of a file. The path "-" is the standard input.
func (p *payloads) readFile(cmd *cobra.Command, path string, maxBytes int) ([]traffic.Line, error) {
	if path == "" {
		return nil, cli.Usagef("the file's name is empty, perhaps because a shell variable is not set")
	}
	if !p.binary {
		warnOfLargeFile(cmd, path)
	}
	lines, err := cli.AwaitInput(cmd, submit.InputName(path), func() ([]traffic.Line, error) {
		return submit.ReadPayloads(path, cmd.InOrStdin(), p.format(), maxBytes)
	})
	return lines, p.explain(cmd, err)
}

// explain adds the exit code and the remedy to an error of the input, which may be nil.
func (p *payloads) explain(cmd *cobra.Command, err error) error {
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return cli.NotFound(err)
	case errors.Is(err, submit.ErrTooLarge):
		return cli.Refused(err)
	case !errors.As(err, new(textfile.Error)):
		return err
	case p.signed:
		return cli.Usage(err)
	}

	remedy := "take each line as it is with --raw-lines"
	if cmd.Flags().Lookup("binary") != nil {
		remedy += ", or use the whole file as one payload with --binary"
	}
	if cmd.Flags().Lookup("signed") != nil {
		remedy += "; the output of peer tx sign needs --signed"
	}
	return cli.Usagef("%w; or %s", err, remedy)
}

// rejectsFlag adds the flag --rejects.
func rejectsFlag(cmd *cobra.Command) *submit.Rejects {
	r := &submit.Rejects{}
	cmd.Flags().Var(cli.Path(&r.Path), "rejects", "file for the lines that were refused or have expired, from which they can be submitted again")
	return r
}
