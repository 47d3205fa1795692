package main

import (
	"fmt"
	"io"
	"math"
	"strings"
	"unicode/utf8"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"

	"grapevine/api"
	"grapevine/api/apipb"
	"grapevine/cmd/internal/cli"
)

func eventCommand() *cobra.Command {
	cmd := cli.Group("event", "Send events to all members, and watch events",
		"  peer event send deploy v1.2.3\n  peer event watch", eventSendCommand(), eventWatchCommand())
	cmd.Long = `An event is a small message that one member sends to all others, for example to start a
deployment, or to request a report from each member. Events are not part of the chain, and
are not stored: a peer that joins later, or is disconnected for half a minute, misses
them.`
	return cmd
}

func eventSendCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "send NAME [PAYLOAD]",
		Short: "Send an event to all members, signed by the peer",
		Long: `Send an event to all members, signed by the peer. The name can have up to 64
bytes, and name and payload together up to 512 bytes. If PAYLOAD is -, the command reads
the payload from standard input. In half a minute a peer sends at most eight events, with
at most 1 KiB in total.`,
		Example: "  peer event send deploy v1.2.3\n  peer event send --peer 3 report\n  date | peer event send clock -",
		Args:    cobra.RangeArgs(1, 2),
	}
	at := targetFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		payload := []byte(strings.Join(args[1:], ""))
		if len(args) == 2 && args[1] == "-" {
			var err error
			const limit = 1 << 10 // the node refuses payloads of this size, so there is no need to read more
			if payload, err = cli.ReadStdin(cmd, limit); err != nil {
				return fmt.Errorf("reading the payload: %w", err)
			}
		}
		client, err := at.dial()
		if err != nil {
			return err
		}
		defer client.Close()
		if !utf8.ValidString(args[0]) {
			return cli.Usagef("name of the event %q: want UTF-8", args[0])
		}
		return eventError(client.SendEvent(cmd.Context(), args[0], payload))
	}
	return cmd
}

// eventError adds an exit code to an error of the node: for wrong usage if the event is invalid, or for a refusal if the
// event can be sent later.
func eventError(err error) error {
	isAnswer := connect.IsWireError(err) // otherwise the node is unreachable
	switch code := connect.CodeOf(err); {
	case code == connect.CodeInvalidArgument:
		return cli.Usage(err)
	case code == connect.CodeUnavailable && isAnswer:
		return cli.Refused(err)
	}
	return err
}

func eventWatchCommand() *cobra.Command {
	var count int
	cmd := &cobra.Command{
		Use:     "watch",
		Short:   "Show each event when it arrives, until interrupted",
		Example: "  peer event watch\n  peer event watch --count 1 -o json | jq -r '.payload | @base64d'",
		Args:    cobra.NoArgs,
	}
	at, out := targetFlags(cmd), cli.OutputFlag(cmd)
	cmd.Flags().Var(cli.Count(&count, 0, math.MaxInt32), "count", "number of events after which to exit; 0: unlimited")
	cmd.RunE = at.withClient(func(cmd *cobra.Command, _ []string, client *api.Client) error {
		return printStream(cmd, out, client.WatchEvents(cmd.Context()), count, eventLine)
	})
	return cmd
}

func eventLine(w io.Writer, e *apipb.Event) {
	if e.Missed > 0 {
		fmt.Fprintf(w, "(%d events were missed: they arrived too fast)\n", e.Missed)
	}
	fmt.Fprintf(w, "%s  %s  %s  %s\n", shortTime(e.Heard, toMillisecond), e.PeerId, e.Name, payloadText(e.Payload))
}
