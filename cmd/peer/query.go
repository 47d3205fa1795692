package main

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"

	"grapevine/api/apipb"
	"grapevine/cmd/internal/cli"
)

func queryCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "query [DATA | -]",
		Short: "Read the state of a peer's application",
		Long: `Read the state of a peer's application, which defines the meaning of DATA and --path.
With -, the data is the standard input. If the answer's code is not 0, the exit code is 5.

The answer names the height that it reflects. To read your own write at any peer, give the
height of its block as --min-height.`,
		Example: `  peer query door
  peer query door --min-height 12 --peer 3
  peer query --path /balance alice --raw > balance.bin`,
		Args: cobra.MaximumNArgs(1),
	}
	req := &apipb.QueryRequest{}
	at, out := targetFlags(cmd), cli.OutputFlag(cmd)
	cmd.Flags().StringVar(&req.Path, "path", "", "path of the query")
	cmd.Flags().Uint64Var(&req.MinHeight, "min-height", 0, "wait until the application has executed the block at this height")
	timeout := cmd.Flags().Duration("timeout", 10*time.Second, "time limit for --min-height, a minute at most")
	raw := cmd.Flags().Bool("raw", false, "print only the bytes of the answer's data")
	cmd.RunE = func(cmd *cobra.Command, args []string) (err error) {
		switch {
		case *raw && out.IsJSON():
			return cli.Usagef("--raw and -o json contradict each other: use only one of them")
		case *timeout < 0 || *timeout > time.Minute:
			return cli.Usagef("--timeout %v: want 0 to 1m", *timeout)
		}
		req.Wait, req.Data = new(timeout.Nanoseconds()), []byte(strings.Join(args, ""))
		if string(req.Data) == "-" {
			const moreThanTheLimit = 17 << 10 // the node's error then names the limit
			if req.Data, err = cli.ReadStdin(cmd, moreThanTheLimit); err != nil {
				return err
			}
		}
		client, err := at.dial()
		if err != nil {
			return err
		}
		defer client.Close()
		res, err := client.Query(cmd.Context(), req)
		if code := connect.CodeOf(err); connect.IsWireError(err) && (code == connect.CodeUnavailable || code == connect.CodeAborted || code == connect.CodeFailedPrecondition) {
			return cli.Refused(errors.New(cli.EscapeLine(err.Error()))) // it may quote the application
		}
		if err != nil {
			return err
		}
		return printAnswer(cmd, out, res, *raw)
	}
	return cmd
}

// printAnswer prints the answer to a query, and returns an error if its code is not 0.
func printAnswer(cmd *cobra.Command, out *cli.Output, res *apipb.QueryResponse, raw bool) (err error) {
	result := &apipb.TxResult{Code: res.Code, Log: res.Log, Data: res.Data}
	switch {
	case raw && cli.Terminal(os.Stdout):
		_, err = fmt.Fprintln(cmd.OutOrStdout(), dataText(res.Data))
	case raw:
		_, err = cmd.OutOrStdout().Write(res.Data)
	default:
		err = printMessage(out, cmd, res, func(w io.Writer) {
			fmt.Fprintf(w, "height\t%d\n", res.Height)
			resultRows(w, result)
		})
	}
	if res.Code != 0 {
		err = errors.Join(err, cli.Refused(fmt.Errorf("the application answers with code %d", res.Code)))
	}
	return err
}

// resultRows writes the rows of a table for a result.
func resultRows(w io.Writer, r *apipb.TxResult) {
	fmt.Fprintf(w, "code\t%d\n", r.Code)
	if r.Log != "" {
		fmt.Fprintf(w, "log\t%s\n", dataText([]byte(r.Log)))
	}
	if len(r.Data) > 0 {
		fmt.Fprintf(w, "data\t%s\n", dataText(r.Data))
	}
	if r.Truncated {
		fmt.Fprint(w, "truncated\tyes: the log or the data exceeded the limits\n")
	}
}

// dataText returns bytes of an application as they are if they are one line of printable text, and otherwise in quotes.
func dataText(data []byte) string {
	if utf8.Valid(data) && !bytes.ContainsFunc(data, func(r rune) bool { return !unicode.IsPrint(r) }) && !bytes.HasPrefix(data, []byte(`"`)) {
		return string(data)
	}
	return fmt.Sprintf("%q", data)
}

// appRows returns the rows of peer status for the application, if the node has one.
func appRows(a *apipb.AppStatus) [][2]string {
	if a == nil {
		return nil
	}
	state := fmt.Sprintf("height %d", a.Height)
	if a.Hash != "" {
		state += ", hash " + a.Hash
	}
	replicas := "not compared yet"
	if a.ComparedAt > 0 {
		replicas = fmt.Sprintf("%d agree, up to height %d", a.Agreeing, a.ComparedAt)
	}
	if len(a.Differing) > 0 {
		replicas += "; these differ: " + strings.Join(a.Differing, ", ")
	}
	if a.Uncertified != "" {
		replicas += "; " + a.Uncertified
	}
	return [][2]string{{"application", state}, {"other replicas", replicas}}
}
