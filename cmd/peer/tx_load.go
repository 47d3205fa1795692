package main

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"time"

	"github.com/spf13/cobra"

	"grapevine/api"
	"grapevine/cmd/internal/cli"
	"grapevine/cmd/peer/internal/submit"
	"grapevine/testnet/ledgers"
	"grapevine/testnet/traffic"
)

func txLoadCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "load --rate R --duration D --size B",
		Short: "Submit random transactions to a peer at a fixed rate",
		Long: `Submit random transactions to one peer at a fixed rate, even if it is too slow for that. They
stay in the chain: this is for networks that are being tested. While the peer is down the
command tries again. With --acknowledged it appends the IDs of acknowledged transactions to
a file, which peer tx check reads. After an interrupt it still prints its result.`,
		Example: "  peer tx load --rate 500 --duration 30s --acknowledged ids.txt",
		Args:    cobra.NoArgs,
	}
	at, flags, out := targetFlags(cmd), loadFlags(cmd), cli.OutputFlag(cmd)
	acknowledged := os.DevNull
	cmd.Flags().Var(cli.Path(&acknowledged), "acknowledged", "file to which the IDs of acknowledged transactions are appended")
	cmd.RunE = at.withClient(func(cmd *cobra.Command, _ []string, client *api.Client) error {
		status, err := client.Status(cmd.Context())
		if err != nil {
			return err
		}
		return flags.run(cmd, out, []traffic.Peer{{Name: client.Addr(), Client: client}}, status, acknowledged)
	})
	return cmd
}

func txCheckCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "check FILE",
		Short: "Check that each listed transaction is committed exactly once",
		Long: `Check that the chain of a peer has each transaction of a file exactly once. The file has an ID
on each line, as peer tx load --acknowledged and peer tx submit --wait write them. The command
first waits until the peer's pool is empty, and then reads all blocks. If the peer is pruned,
it looks the other transactions up in the peer's index. The exit code is 6 if the check
fails, or if the peer cannot tell.`,
		Example: "  peer tx check ids.txt --api 127.0.0.1:9710",
		Args:    cobra.ExactArgs(1),
	}
	at, out := targetFlags(cmd), cli.OutputFlag(cmd)
	timeout := cmd.Flags().Duration("timeout", time.Minute, "how long to wait for an empty pool")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		ids, err := submit.ReadIDs(args[0])
		switch {
		case errors.Is(err, fs.ErrNotExist):
			return cli.NotFound(fmt.Errorf("%w: name the file of peer tx load --acknowledged", err))
		case err != nil:
			return err
		case len(ids) == 0:
			return cli.Refused(fmt.Errorf("%s has no transaction IDs, so nothing was checked", args[0]))
		}
		client, err := at.dial()
		if err != nil {
			return err
		}
		defer client.Close()
		peers := []ledgers.Peer{{Name: client.Addr(), Client: client}}
		if err := awaitIdle(cmd.Context(), cli.NewProgress("waiting for blocks"), peers, *timeout); err != nil {
			return err
		}
		found, err := ledgers.Present(cmd.Context(), peers, ids)
		if err != nil {
			return err
		}
		res := checkResult{Peers: 1, Height: found.Height, Base: found.Base, Agree: true, Wanted: len(ids), Once: found.OK(), Problems: append([]string{}, found.Problems...)}
		if err := out.Print(cmd, res, func(w io.Writer) { checkTable(w, res) }); err != nil || res.Once {
			return err
		}
		return cli.CheckFailed(errors.New("the check failed, as listed"))
	}
	return cmd
}
