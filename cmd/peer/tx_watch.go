package main

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"grapevine/api/apipb"
	"grapevine/cmd/internal/cli"
	"grapevine/internal/client/failover"
)

// txWatch has the flags of peer tx watch.
type txWatch struct {
	at         *peerList
	stream     *streamFlags
	from       string
	senders    []string
	prefix     string
	successful bool
	count      int
	progress   bool
	out        *cli.Output
}

func txWatchCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "watch",
		Short: "Show committed transactions: new ones, from a cursor on, or those of a period",
		Long: `Show committed transactions in the order of the chain, until interrupted or up to an end.
The peer filters them by sender and by the beginning of the payload. Changes of the rules
and markers are no payloads, and are never shown.

A committed transaction may have failed in the application. Use --results to see that, or
--successful to leave such transactions out.

` + rangeHelp + `

Each line of JSON has a "checkpoint": give it to --from to continue without a gap or a
repeat. It names its chain, so the exit code is 6 if it is from another network or an
abandoned branch. A plain cursor, as in "next", is HEIGHT or HEIGHT.INDEX, and fits any
chain. With --progress there are also lines with only these two fields, for blocks without
a match. If no peer has the cursor's block any more, the exit code is 3.`,
		Example: `  peer tx watch --results
  peer tx watch --sender 12D3KooW… --since yesterday --until today
  peer tx watch --from 1 --to 500 --prefix order/ --successful
  peer tx watch --from 12.3 --api host1:9700,host2:9700 -o json | jq -r '.payload | @base64d'`,
		Args: cobra.NoArgs,
	}
	w := &txWatch{at: peerListFlags(cmd), stream: newStreamFlags(cmd), out: cli.OutputFlag(cmd)}
	cmd.Flags().StringVar(&w.from, "from", "0", "where to begin: HEIGHT, HEIGHT.INDEX or a checkpoint; 0: the next block")
	cmd.Flags().Var(senderKeys(&w.senders), "sender", "show only the transactions of these senders: public keys or peer IDs")
	cmd.Flags().StringVar(&w.prefix, "prefix", "", "show only payloads that begin with this text")
	cmd.Flags().BoolVar(&w.successful, "successful", false, "show only transactions that have succeeded in the application")
	cmd.Flags().IntVar(&w.count, "count", 0, "number of transactions after which to exit; 0: unlimited")
	cmd.Flags().BoolVar(&w.progress, "progress", false, "also show the cursor when it passes blocks without a match")
	cmd.RunE = w.run
	return cmd
}

// watchedTx is a line of the output of peer tx watch.
type watchedTx struct {
	Height  uint64    `json:"height"`
	Index   uint32    `json:"index"`
	Time    string    `json:"time"`
	ID      string    `json:"id"`
	Sender  string    `json:"sender"`
	Payload []byte    `json:"payload"`
	Result  *txResult `json:"result,omitempty"`
	watchedPlace
}

// watchedPlace is where a stream continues after a line.
type watchedPlace struct {
	Next       string `json:"next"`
	Checkpoint string `json:"checkpoint"`
}

// placeAfter returns where a stream continues after a transaction. The checkpoint of a block's last match is after that
// block, so that it stays usable when the block is pruned.
func placeAfter(peers *failover.Peers, res *apipb.WatchTxsResponse, t *apipb.PlacedTx) watchedPlace {
	next := peers.AfterTx(res, t)
	checkpoint := next
	if t == res.Txs[len(res.Txs)-1] {
		checkpoint = peers.AfterBlock(res)
	}
	return watchedPlace{next.Place(), checkpoint.String()}
}

func (w *txWatch) run(cmd *cobra.Command, _ []string) error {
	from, err := failover.ParseCursor(w.from)
	if err != nil {
		return cli.Usagef("--from %w", err)
	}
	stream, err := w.stream.beginningAt(from)
	if err != nil {
		return err
	}
	if cmd.Flags().Changed("sender") && len(w.senders) == 0 {
		return cli.Usagef("--sender is empty: give a key, or leave the flag out to see all senders")
	}

	peers, err := w.at.dialForStream()
	if err != nil {
		return streamOutcome(cmd, stream, err)
	}
	defer peers.Close()
	return streamOutcome(cmd, stream, w.follow(cmd, peers, stream))
}

func (w *txWatch) follow(cmd *cobra.Command, peers *failover.Peers, stream failover.Stream) error {
	filter := failover.TxFilter{Senders: w.senders, Prefix: []byte(w.prefix), Successful: w.successful}
	mindsFailures := w.successful || cmd.Flags().Changed("results")

	printed := 0
	for res, err := range peers.Txs(cmd.Context(), stream, filter) {
		if err == nil && len(res.Txs) == 0 && w.progress {
			err = w.printProgress(cmd, peers.AfterBlock(res))
		}
		if err != nil {
			return err
		}

		for _, t := range res.Txs {
			if printed == 0 && !mindsFailures && peers.HasApp() {
				fmt.Fprintln(cmd.ErrOrStderr(), "note: this includes transactions that have failed in the application: add --results or --successful")
			}
			if err := w.print(cmd, res, t, placeAfter(peers, res, t)); err != nil {
				return err
			}

			printed++
			if printed == w.count {
				return nil
			}
		}
	}
	return nil
}

func (w *txWatch) printProgress(cmd *cobra.Command, next failover.Cursor) error {
	line := watchedPlace{next.Place(), next.String()}
	return w.out.Print(cmd, line, func(out io.Writer) { fmt.Fprintf(out, "no match below %s\n", line.Next) })
}

func (w *txWatch) print(cmd *cobra.Command, res *apipb.WatchTxsResponse, t *apipb.PlacedTx, next watchedPlace) error {
	line := watchedTx{
		Height:       res.Height,
		Index:        t.Index,
		Time:         res.Time,
		ID:           t.Tx.GetId(),
		Sender:       t.Tx.GetSender(),
		Payload:      append([]byte{}, t.Tx.GetPayload()...),
		Result:       resultOf(t.Result),
		watchedPlace: next,
	}
	return w.out.Print(cmd, line, func(out io.Writer) {
		fmt.Fprintf(out, "%s  %d.%d  %.8s  from %.8s  %s%s\n", shortTime(line.Time, toMillisecond),
			line.Height, line.Index, line.ID, line.Sender, payloadText(line.Payload), line.Result.text())
	})
}
