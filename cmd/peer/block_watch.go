package main

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"grapevine/api"
	"grapevine/api/apipb"
	"grapevine/block"
	"grapevine/cmd/internal/cli"
	"grapevine/cmd/peer/internal/logwatch"
	"grapevine/internal/client/failover"
	"grapevine/testnet/report"
)

// blockWatch has the flags of peer block watch.
type blockWatch struct {
	at     *peerList
	stream *streamFlags
	from   uint64
	parent string
	count  int
	txs    string
	out    *cli.Output
}

func blockWatchCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "watch",
		Short: "Show each block when the peer accepts it, or the blocks of a period",
		Long:  "Show each block when the peer accepts it, until interrupted or up to an end.\n\n" + rangeHelp,
		Example: `  peer block watch
  peer block watch --api host1:9700,host2:9700    continues at the other peer if one fails
  peer block watch --since 1h --until now --txs full --results
  peer block watch --from 1 --count 10 -o json | jq .header.height`,
		Args: cobra.NoArgs,
	}
	w := &blockWatch{at: peerListFlags(cmd), stream: newStreamFlags(cmd), out: cli.OutputFlag(cmd)}
	cmd.Flags().Uint64Var(&w.from, "from", 0, "height of the first block to show; 0: the next block")
	cmd.Flags().StringVar(&w.parent, "parent", "", "ID of the block before --from; exit with 6 if the peer has another chain")
	cmd.Flags().IntVar(&w.count, "count", 0, "number of blocks after which to exit; 0: unlimited")
	txsFlag(cmd, &w.txs, api.TxsNone)
	cmd.RunE = w.run
	return cmd
}

func (w *blockWatch) run(cmd *cobra.Command, _ []string) error {
	from := failover.Cursor{Height: w.from}
	if cmd.Flags().Changed("parent") {
		id, err := block.ParseID(w.parent)
		if err != nil || w.from == 0 {
			return cli.Usagef("--parent %q: want all 64 digits of a block's ID, and the next height in --from", w.parent)
		}
		from.Block = id.String()
	}
	stream, err := w.stream.beginningAt(from)
	if err != nil {
		return err
	}

	peers, err := w.at.dialForStream()
	if err != nil {
		return streamOutcome(cmd, stream, err)
	}
	defer peers.Close()

	blocks := peers.Blocks(cmd.Context(), stream, failover.BlockParts{Txs: w.txs})
	return streamOutcome(cmd, stream, printStream(cmd, w.out, blocks, w.count, blockLine))
}

// blockLine writes the output of peer block watch for one block.
func blockLine(w io.Writer, b *apipb.Block) {
	h := b.Header
	results := b.Body.GetResults()
	fmt.Fprintf(w, "%s  block %d  %.8s  %s  %s",
		shortTime(h.Time, toMillisecond), h.Height, h.Id, report.Count(int(h.Txs), "tx"), report.Size(int(h.Bytes)))
	if len(results) > 0 {
		fmt.Fprintf(w, "  %d failed", countFailed(results))
	}
	if f := b.Fact; f != nil {
		fmt.Fprintf(w, "  %s", f.Via)
		if f.ShardsIn > 0 {
			fmt.Fprintf(w, "  %s", logwatch.ShardsText(int(f.ShardsIn), int(f.ShardsFrom), int(f.ShardsVain)))
		}
	}
	fmt.Fprintln(w)

	resultText := func(index int) string {
		if index >= len(results) {
			return ""
		}
		return resultOf(results[index]).text()
	}
	for i, id := range b.Body.GetTxIds() {
		fmt.Fprintf(w, "    %s%s\n", id, resultText(i))
	}
	for i, t := range b.Body.GetTransactions() {
		fmt.Fprintf(w, "    %s  %s%s\n", t.Id, contentText(t), resultText(i))
	}
}

func countFailed(results []*apipb.TxResult) (count int) {
	for _, r := range results {
		if r.Code != 0 {
			count++
		}
	}
	return count
}
