package main

import (
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"grapevine/api/apipb"
	"grapevine/cmd/internal/cli"
)

// txWatch has the flags of peer tx watch.
type txWatch struct {
	at       *peerList
	from     string
	senders  []string
	prefix   string
	count    int
	progress bool
	out      *cli.Output
}

func txWatchCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "watch",
		Short: "Show committed transactions from a cursor on, until interrupted",
		Long: `Show committed transactions from a cursor on, in the order of the chain, until interrupted.
The node filters them by sender and by the beginning of the payload. Changes of the rules
and markers are no payloads, and are never shown.

A cursor is a height, or HEIGHT.INDEX for a place within a block. Each line of JSON has
the cursor after its transaction in "next": give it to --from to continue without a gap
or a repeat. With --progress there are also lines that have only "next", for blocks
without a match. If no node has the cursor's block any more, the exit code is 3.`,
		Example: `  peer tx watch
  peer tx watch --from 1 --prefix order/ --sender 12D3KooW…
  peer tx watch --from 12.3 --api host1:9700,host2:9700 -o json | jq -r '.payload | @base64d'`,
		Args: cobra.NoArgs,
	}
	w := &txWatch{at: peerListFlags(cmd), out: cli.OutputFlag(cmd)}
	cmd.Flags().StringVar(&w.from, "from", "0", "cursor at which to begin: HEIGHT or HEIGHT.INDEX; 0: the next block")
	cmd.Flags().Var(senderKeys(&w.senders), "sender", "show only the transactions of these senders: public keys or peer IDs")
	cmd.Flags().StringVar(&w.prefix, "prefix", "", "show only payloads that begin with this text")
	cmd.Flags().IntVar(&w.count, "count", 0, "number of transactions after which to exit; 0: unlimited")
	cmd.Flags().BoolVar(&w.progress, "progress", false, "also show the cursor when it passes blocks without a match")
	cmd.RunE = w.run
	return cmd
}

// watchedTx is a line of the output of peer tx watch.
type watchedTx struct {
	Height  uint64 `json:"height"`
	Index   uint32 `json:"index"`
	Time    string `json:"time"`
	ID      string `json:"id"`
	Sender  string `json:"sender"`
	Payload []byte `json:"payload"`
	Next    string `json:"next"`
}

func (w *txWatch) request() (*apipb.WatchTxsRequest, error) {
	heightText, indexText, hasIndex := strings.Cut(w.from, ".")
	height, err := strconv.ParseUint(heightText, 10, 64)
	var index uint64
	if err == nil && hasIndex {
		index, err = strconv.ParseUint(indexText, 10, 32)
	}
	if err != nil || height == 0 && hasIndex {
		return nil, cli.Usagef("--from %q: want a height such as 12, or a height and an index such as 12.3", w.from)
	}
	return &apipb.WatchTxsRequest{From: height, Index: uint32(index), Senders: w.senders, Prefix: []byte(w.prefix)}, nil
}

func (w *txWatch) run(cmd *cobra.Command, _ []string) error {
	req, err := w.request()
	if err != nil {
		return err
	}
	if cmd.Flags().Changed("sender") && len(w.senders) == 0 {
		return cli.Usagef("--sender is empty: give a key, or leave the flag out to see all senders")
	}
	peers, err := w.at.dial()
	if err != nil {
		return err
	}
	defer peers.Close()
	printed := 0
	for res, err := range peers.Txs(cmd.Context(), req) {
		if cmd.Context().Err() != nil {
			return nil // interrupted, which is the normal end
		}
		if err == nil && len(res.Txs) == 0 && w.progress {
			next := fmt.Sprint(res.Height + 1)
			err = w.out.Print(cmd, map[string]string{"next": next}, func(out io.Writer) { fmt.Fprintf(out, "no match below %s\n", next) })
		}
		if err != nil {
			return err
		}
		for _, t := range res.Txs {
			if err := w.print(cmd, res, t); err != nil {
				return err
			}
			if printed++; printed == w.count {
				return nil
			}
		}
	}
	return nil
}

func (w *txWatch) print(cmd *cobra.Command, res *apipb.WatchTxsResponse, t *apipb.PlacedTx) error {
	line := watchedTx{res.Height, t.Index, res.Time, t.Tx.GetId(), t.Tx.GetSender(), append([]byte{}, t.Tx.GetPayload()...), fmt.Sprintf("%d.%d", res.Height, t.Index+1)}
	return w.out.Print(cmd, line, func(out io.Writer) {
		fmt.Fprintf(out, "%s  %d.%d  %.8s  from %.8s  %s\n", shortTime(line.Time, toMillisecond), line.Height, line.Index, line.ID, line.Sender, payloadText(line.Payload))
	})
}
