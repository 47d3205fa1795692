package main

import (
	"context"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/cmd/internal/cli"
	"grapevine/internal/client/apicall"
	"grapevine/testnet/traffic"
)

// signing has the flags of peer tx sign.
type signing struct {
	at       *target           // the node that reports the genesis ID, the height and the limits
	network  networkDefinition // the genesis file, if it is used instead of a node
	expiry   uint64            // height; 0: computed from the node's height
	from     *payloads         // the source of the payloads
	keyPath  *string
	encoding string
	out      *cli.Output
}

func txSignCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "sign [PAYLOAD | --file FILE | -]",
		Short: "Sign transactions, and print them without submitting them",
		Long: `Sign transactions, and print them without submitting them. The output has one transaction
per line: its canonical bytes in base64. With -o json each line is the body of a request
POST /v1/txs, with several transactions. The flags for payloads and keys are the same as
for peer tx submit. Submit the output with peer tx submit --signed.

A signed transaction is valid only in one network, and only up to its expiry, which is the
height of the last block that may contain it. By default the command gets both from the
peer at --api.

On a machine without a connection to a peer, use --genesis with a copy of the network's
genesis.json, and --expiry with a height. Take the height that peer status shows at a
peer, and add the number of blocks within which the transaction will be submitted and
ordered. The sum may exceed the current height by at most the max_lifetime of the genesis
(default 10000).`,
		Example: `  peer tx sign 'hello, world' -o json | curl -s --data-binary @- http://127.0.0.1:9700/v1/txs
  peer tx sign --file orders.txt --genesis genesis.json --expiry 12000 --key cold.key > signed.txt
  peer tx submit --signed --file signed.txt
  peer tx sign 'hello, world' --encoding raw | sha256sum   # its ID`,
	}
	s := &signing{
		at:      targetFlags(cmd),
		from:    payloadFlags(cmd),
		keyPath: keyFlag(cmd),
		out:     cli.OutputFlag(cmd),
	}
	s.encoding = "base64"
	cmd.Flags().Var(cli.Path(&s.network.path), "genesis", "genesis file of the network, for signing without a peer")
	cmd.Flags().Var(cli.Number(&s.expiry), "expiry", "height of the last block that may contain the transactions; 0: the peer's height plus nearly max_lifetime")
	cmd.Flags().Var(cli.Text(&s.encoding, "base64", "hex", "raw"), "encoding", "encoding of the printed transactions: base64, hex or raw")
	cmd.Args = s.checkArgs
	cmd.RunE = s.run
	return cmd
}

// checkArgs returns an error for contradictory flags and arguments, before the command creates a key.
func (s *signing) checkArgs(cmd *cobra.Command, args []string) error {
	given := cmd.Flags().Changed
	if given("genesis") {
		for _, name := range []string{"api", "dir", "peer", "home"} {
			if given(name) {
				return cli.Usagef("--%s with --genesis %s: use only one of them", name, s.network.path)
			}
		}
		if s.expiry == 0 {
			return cli.Usagef("--genesis %s without --expiry: without a node the chain's height is unknown, so --expiry must have the height of the last block that may contain the transactions; peer status shows the current height", s.network.path)
		}
	}
	if s.out.IsJSON() && given("encoding") {
		return cli.Usagef("--encoding %s with -o json: JSON always has base64, so leave one of them out", s.encoding)
	}
	return s.from.check(cmd, args)
}

func (s *signing) run(cmd *cobra.Command, args []string) error {
	signer, maxPayload, err := s.signer(cmd)
	if err != nil {
		return err
	}
	in, err := s.from.open(cmd, args, maxPayload)
	if err != nil {
		return err
	}
	key, err := loadClientKey(cmd, *s.keyPath, func() bool { return s.hasWriters(cmd.Context()) })
	if err != nil {
		return err
	}

	return in.each("signed", func(lines []traffic.Line) error {
		if in.isOpen() && s.network.path == "" { // the chain grows meanwhile
			signer, _, err = s.signer(cmd)
			if err != nil {
				return err
			}
		}
		txs, err := key.sign(cmd.Context(), signer, lines)
		if err != nil {
			return err
		}
		return s.print(cmd, txs)
	})
}

// hasWriters reports whether the network is known to have a list of writers.
func (s *signing) hasWriters(ctx context.Context) bool {
	if s.network.path != "" {
		g, err := loadGenesis(s.network.path)
		return err == nil && len(g.Writers) > 0
	}
	client, err := s.at.dial()
	if err != nil {
		return false
	}
	defer client.Close()
	return listsWriters(ctx, apicall.Of(client))
}

// signer returns a signer for the network, without a key, and the maximum size of a payload in bytes.
func (s *signing) signer(cmd *cobra.Command) (traffic.Signer, int, error) {
	if s.network.path != "" {
		g, err := loadGenesis(s.network.path)
		if err != nil {
			return traffic.Signer{}, 0, err
		}
		if difference, _ := g.EquivalentFile(g.ID()); difference != "" {
			fmt.Fprintf(cmd.ErrOrStderr(), "%s has %s. If an editor or a copy program has changed the file in this way, nodes refuse the signed transactions: peer status at a node must show the genesis %s\n", s.network.path, difference, g.ID())
		}
		return traffic.Signer{Genesis: g.ID(), Expiry: s.expiry}, g.BlockLimits().MaxTxBytes - block.TxOverhead, nil
	}
	client, err := s.at.dial()
	if err != nil {
		return traffic.Signer{}, 0, err
	}
	defer client.Close()
	status, err := client.Status(cmd.Context())
	if err != nil {
		return traffic.Signer{}, 0, err
	}
	signer, err := signerFor(sig.Key{}, status)
	if s.expiry > 0 {
		first, last := status.Height+1, status.Height+1+status.Limits.GetMaxLifetime()
		if s.expiry < first || s.expiry > last {
			return signer, 0, cli.Refused(fmt.Errorf("--expiry %d: the chain's height is %d, so the network accepts %d to %d", s.expiry, status.Height, first, last))
		}
		signer.Expiry = s.expiry
	}
	return signer, int(status.Limits.GetMaxTxBytes()) - block.TxOverhead, err
}

// submitBody is the JSON body of POST /v1/txs.
type submitBody struct {
	Txs [][]byte `json:"txs"`
}

// The limits for the transactions of one request. By default nginx refuses requests above 1 MiB, and base64 makes the
// transactions larger by a third.
const (
	maxBodyTxs   = 1000
	maxBodyBytes = 700 << 10
)

// print writes the transactions, or with -o json the bodies of requests that submit them.
func (s *signing) print(cmd *cobra.Command, txs []*block.Tx) error {
	if !s.out.IsJSON() {
		return s.printEach(cmd.OutOrStdout(), txs)
	}
	var body submitBody
	size := 0
	for _, t := range txs {
		tooLarge := size > 0 && size+t.Size() > maxBodyBytes
		if len(body.Txs) == maxBodyTxs || tooLarge {
			if err := s.out.Write(cmd, body, nil); err != nil {
				return err
			}
			body, size = submitBody{}, 0
		}
		body.Txs, size = append(body.Txs, t.Bytes()), size+t.Size()
	}
	if len(body.Txs) == 0 {
		return nil // without payloads there is no request
	}
	return s.out.Write(cmd, body, nil)
}

// printEach writes each transaction with the encoding of --encoding.
func (s *signing) printEach(w io.Writer, txs []*block.Tx) error {
	for _, t := range txs {
		var err error
		switch s.encoding {
		case "raw":
			_, err = w.Write(t.Bytes())
		case "hex":
			_, err = fmt.Fprintln(w, hex.EncodeToString(t.Bytes()))
		default:
			_, err = fmt.Fprintln(w, base64.StdEncoding.EncodeToString(t.Bytes()))
		}
		if err != nil {
			return err
		}
	}
	return nil
}
