package main

import (
	"fmt"
	"io"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"

	"grapevine/api"
	"grapevine/cmd/internal/cli"
)

func stepDownCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "step-down",
		Short: "Make the leader hand over to another orderer",
		Long: `Make the BFT leader hand over to another orderer, without stopping it. The next
running orderer in the list of peer status takes over. The peer keeps voting, and may lead
again later. If it does not lead, nothing changes.

The exit code is 0 only when another orderer leads. The command waits up to 20 s for that
orderer's first block. With a token it needs the scope operate.`,
		Example: "  peer step-down\n  peer step-down --api 127.0.0.1:9700 -o json\n  peer step-down --peer 2",
		Args:    cobra.NoArgs,
	}
	at, out := targetFlags(cmd), cli.OutputFlag(cmd)
	cmd.RunE = at.withClient(func(cmd *cobra.Command, _ []string, client *api.Client) error {
		got, err := client.StepDown(cmd.Context())
		switch code := connect.CodeOf(err); {
		case code == connect.CodeUnimplemented:
			return cli.Refused(fmt.Errorf("the node at %s is of a release that hands over only when it stops: upgrade it", client.Addr()))
		case code == connect.CodeFailedPrecondition, code == connect.CodePermissionDenied:
			return cli.Refused(err)
		case code == connect.CodeDeadlineExceeded:
			return cli.TimedOut(err)
		case err != nil:
			return err
		}
		return printMessage(out, cmd, got, func(w io.Writer) { fmt.Fprintf(w, "the leader is %s\n", got.Leader) })
	})
	return cmd
}
