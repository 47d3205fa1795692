package main

import (
	"cmp"
	"encoding/hex"
	"fmt"
	"io"
	"iter"
	"strconv"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"

	"grapevine/api"
	"grapevine/api/apipb"
	"grapevine/block"
	"grapevine/chain"
	"grapevine/cmd/internal/cli"
	"grapevine/cmd/peer/internal/logwatch"
	"grapevine/genesis"
	"grapevine/testnet/report"
)

func blockCommand() *cobra.Command {
	return cli.Group("block", "Show blocks of the chain", "  peer block get 1\n  peer block watch", blockGetCommand(), blockWatchCommand(), blockReportCommand())
}

func blockGetCommand() *cobra.Command {
	var txs string
	cmd := &cobra.Command{
		Use:   "get [HEIGHT | ID | tip]",
		Short: "Show a block by its height or ID; by default the last block",
		Long: `Show the block with a height or an ID. With tip, or without an argument, show the last
block. The first 8 digits of an ID are enough, as long as no other ID begins with them.`,
		Example: `  peer block get tip
  peer block get 72bff0a4
  peer block get 12
  peer block get --txs full -o json 12 | \
    jq -r '.body.transactions[] | select(.kind == 0).payload' | base64 -d`,
		Args: cobra.MaximumNArgs(1),
	}
	at, out := targetFlags(cmd), cli.OutputFlag(cmd)
	txsFlag(cmd, &txs, api.TxsIDs)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		req := &apipb.GetBlockRequest{Txs: txs}
		if len(args) > 0 {
			if err := nameBlock(req, args[0]); err != nil {
				return err
			}
		}
		client, err := at.dial()
		if err != nil {
			return err
		}
		defer client.Close()
		b, err := client.Block(cmd.Context(), req)
		// The first digits of an ID may all be decimal, and then look like a height.
		mayBeID := req.Height > 0 && len(args[0]) == block.ShortDigits
		if api.NotFound(err) && mayBeID {
			if byID, idErr := client.Block(cmd.Context(), &apipb.GetBlockRequest{Id: args[0], Txs: txs}); idErr == nil {
				b, err = byID, nil
			}
		}
		if err != nil {
			return err
		}
		return printMessage(out, cmd, b, func(w io.Writer) { blockTable(w, b) })
	}
	return cmd
}

// txsFlag adds the flag --txs with a default.
func txsFlag(cmd *cobra.Command, txs *string, def string) {
	*txs = def
	cmd.Flags().Var(cli.Text(txs, api.TxsNone, api.TxsIDs, api.TxsFull), "txs", "what to show of a block's transactions: none, ids or full")
}

// nameBlock sets the request's height or ID from an argument. For "tip" it sets neither, which
// requests the last block.
func nameBlock(req *apipb.GetBlockRequest, arg string) error {
	if arg == "tip" {
		return nil
	}
	hasLengthOfID := len(arg) >= hex.EncodedLen(len(block.ID{}))
	height, err := strconv.ParseUint(arg, 10, 64)
	if err == nil && !hasLengthOfID && height > 0 && height <= block.MaxHeight {
		req.Height = height
		return nil
	}
	if _, err := block.ParsePrefix(arg); err != nil {
		return cli.Usagef("block %q: want a height from 1, an ID of 64 hexadecimal digits or the first 8 of them, or tip", arg)
	}
	req.Id = arg
	return nil
}

func blockTable(w io.Writer, b *apipb.Block) {
	h := b.Header
	fmt.Fprintf(w, "height\t%d\nID\t%s\nparent\t%s\ntime\t%s\ntransactions\t%d\nbody\t%s\ntx root\t%s\norderer\t%s\n",
		h.Height, h.Id, h.Parent, h.Time, h.Txs, report.Size(int(h.Bytes)), h.TxRoot, ordererText(h.Producer))
	if b.Fact != nil {
		fmt.Fprintf(w, "arrived\t%s\n", factText(b.Fact))
		if f := b.Fact; f.ShardsIn > 0 {
			fmt.Fprintf(w, "with\t%s\n", logwatch.ShardsText(int(f.ShardsIn), int(f.ShardsFrom), int(f.ShardsVain)))
		}
		if b.Fact.From != "" {
			fmt.Fprintf(w, "from\t%s\n", b.Fact.From)
		}
	}
	for i, id := range b.Body.GetTxIds() {
		fmt.Fprintf(w, "tx %d\t%s\n", i, id)
	}
	for i, t := range b.Body.GetTransactions() {
		fmt.Fprintf(w, "tx %d\t%s  %s\n", i, t.Id, contentText(t))
	}
}

// ordererText returns the peer ID for an orderer's public key in hexadecimal.
func ordererText(key string) string {
	raw, err := hex.DecodeString(key)
	if err != nil || len(raw) != len(block.PublicKey{}) {
		return key
	}
	return genesis.PeerID(block.PublicKey(raw))
}

// factText describes how a block reached the node, without the sender.
func factText(f *apipb.Fact) string {
	text := fmt.Sprintf("via %s after %s", cmp.Or(f.Via, "an unknown way"), time.Duration(f.Latency).Round(10*time.Microsecond))
	if f.From != "" {
		text += fmt.Sprintf(", hop %d", f.Hop)
	}
	return text + fmt.Sprintf(", %d fetched, %.2f waste", f.Missing, f.Duplicates) // older peers lack the field waste
}

// contentText returns the payload of a transaction, or what a transaction of another kind does, for one line of a terminal.
func contentText(t *apipb.Tx) string {
	switch t.GetKind() {
	case uint32(block.KindPayload):
		return payloadText(t.GetPayload())
	case uint32(block.KindConfig):
		return changeText(t.GetPayload())
	case uint32(block.KindMarker):
		return "no payload: the marker of an orderer, for its return or for an idle block"
	}
	return fmt.Sprintf("no payload: this program does not know kind %d", t.GetKind())
}

// changeText says what the payload of a configuration transaction changes in the network's rules.
func changeText(payload []byte) string {
	c, err := chain.DecodeSignedChange(payload)
	if err != nil || len(c.Change.Steps) == 0 {
		return "a change of the network's rules"
	}
	text := "changes the network's rules: " + c.Change.Steps[0].String()
	if others := len(c.Change.Steps) - 1; others > 0 {
		text += fmt.Sprintf(", and %d more; see peer chain show", others)
	}
	return text
}

// payloadText returns a payload as quoted text for one line of a terminal. It truncates long payloads.
func payloadText(p []byte) string {
	const maxBytes = 60 // leaves room for a label in a line of 80 characters
	if len(p) > maxBytes {
		return fmt.Sprintf("%q… (%d bytes)", p[:maxBytes], len(p))
	}
	return fmt.Sprintf("%q", p)
}

// printStream prints the messages of a stream until the command is interrupted, or until it has printed count messages. With a
// count of 0 there is no limit.
func printStream[M proto.Message](cmd *cobra.Command, out *cli.Output, stream iter.Seq2[M, error], count int, line func(io.Writer, M)) error {
	printed := 0
	for m, err := range stream {
		if cmd.Context().Err() != nil {
			return nil // interrupted, which is the normal end
		}
		if err != nil {
			return err
		}
		if err := printMessage(out, cmd, m, func(w io.Writer) { line(w, m) }); err != nil {
			return err
		}
		if printed++; printed == count {
			return nil
		}
	}
	return nil
}
