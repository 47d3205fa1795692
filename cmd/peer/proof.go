package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"regexp"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"grapevine/api/apipb"
	"grapevine/block"
	"grapevine/chain"
	"grapevine/cmd/internal/cli"
	"grapevine/durable"
	"grapevine/genesis"
	"grapevine/internal/client/apicall"
	"grapevine/internal/client/failover"
	"grapevine/internal/client/proven"
	"grapevine/internal/text/textfile"
	"grapevine/proof"
)

func proofCommand() *cobra.Command {
	return cli.Group("proof", "Verify the proof of a transaction, or of an equivocation", "  peer proof verify proof-6f0c1a2b.pem", proofVerifyCommand())
}

func txProveCommand() *cobra.Command {
	var file string
	var withResult bool
	cmd := &cobra.Command{
		Use:   "prove ID",
		Short: "Write a proof that a transaction is in a block, or of its result",
		Long: `Write a file that proves that a transaction is in a block. Whoever has the network's
genesis.json can verify the file with peer proof verify, without a connection to a peer,
even after all peers have deleted the block. The file contains the transaction. It is
text, and survives e-mail.

The peer must still have the block. The first 8 or more digits of the transaction's ID are
enough, as long as no other ID begins with them.

With --result, the file also proves the code and the data that the application has
returned, and its state hash after the block. The orderers sign these on request, so a
quorum of them must run, and must not have pruned the block.`,
		Example: `  peer tx prove 6f0c1a2b
  peer tx prove 6f0c1a2b --file receipt.pem
  peer tx prove 6f0c1a2b --result
  peer proof verify receipt.pem --genesis genesis.json`,
		Args: cobra.ExactArgs(1),
	}
	at, out := peerListFlags(cmd), cli.OutputFlag(cmd)
	cmd.Flags().Var(cli.Path(&file), "file", "file to write; it must not exist yet; none: proof-ID.pem or result-ID.pem, with the first 8 digits of the ID")
	cmd.Flags().BoolVar(&withResult, "result", false, "also prove the application's result")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if _, err := block.ParsePrefix(args[0]); err != nil {
			return cli.Usage(err)
		}
		peers, err := at.dial()
		if err != nil {
			return err
		}
		defer peers.Close()

		prefix, fetch := "proof-", fetchProof
		if withResult {
			prefix, fetch = "result-", fetchResultProof
		}
		file = cmp.Or(file, prefix+strings.ToLower(args[0][:block.ShortDigits])+".pem")
		p, err := fetch(cmd.Context(), peers, args[0], file)
		if err != nil {
			return err
		}

		if err := createProof(file, p.text); err != nil {
			return err
		}
		return out.Print(cmd, p.report, func(w io.Writer) {
			fmt.Fprintf(w, "%sfile\t%s\nverify it with\tpeer proof verify %s --genesis genesis.json\n", p.rows, file, cli.ShellQuoted(file))
		})
	}
	return cmd
}

// fetchedProof is a proof that was verified by the genesis rules that a node reports.
type fetchedProof struct {
	text   []byte
	report any    // for JSON
	rows   string // for a table
}

func fetchProof(ctx context.Context, peers *failover.Peers, id, file string) (*fetchedProof, error) {
	start, chainID, err := fetchGenesisState(ctx, peers)
	if err != nil {
		return nil, err
	}
	p, err := proven.Fetch(ctx, peers, id, start)
	if err != nil {
		return nil, err
	}

	r := newProofResult(p, chainID)
	r.File = file
	return &fetchedProof{p.Text(), r, fmt.Sprintf("transaction\t%s\nblock\t%d\n", r.Tx.ID, r.Height)}, nil
}

func fetchResultProof(ctx context.Context, peers *failover.Peers, id, file string) (*fetchedProof, error) {
	start, chainID, err := fetchGenesisState(ctx, peers)
	if err != nil {
		return nil, err
	}
	p, err := proven.FetchResult(ctx, peers, id, start)
	if err != nil {
		return nil, err
	}

	r := newResultProofReport(p, chainID)
	r.File = file
	return &fetchedProof{p.Text(), r, fmt.Sprintf("transaction\t%s\nblock\t%d\ncode\t%d\n", r.Tx.ID, r.Height, p.Code)}, nil
}

// fetchGenesisState returns the state before the first block, and the network's name.
func fetchGenesisState(ctx context.Context, peers *failover.Peers) (*chain.State, string, error) {
	status, err := peers.Status(ctx)
	if err != nil {
		return nil, "", err
	}
	var rules *chain.Rules
	err = peers.Do(ctx, func(ctx context.Context, node *apicall.Node) (err error) {
		rules, err = firstRules(ctx, node, status)
		return err
	})
	if err != nil {
		return nil, "", err
	}
	return chain.New(rules), status.ChainId, nil
}

func createProof(path string, text []byte) error {
	err := durable.Create(path, text, 0o644)
	if errors.Is(err, fs.ErrExist) {
		return cli.Refused(fmt.Errorf("%s exists already, and was not changed: name another file with --file", path))
	}
	return err
}

func proofVerifyCommand() *cobra.Command {
	network := networkDefinition{path: genesisFile}
	var minRules uint32
	cmd := &cobra.Command{
		Use:   "verify FILE",
		Short: "Verify the proof of a transaction, or of an equivocation, without a peer",
		Long: `Verify a file that peer tx prove has written, and show who has sent the transaction, and
which block it is in. The command needs the network's genesis.json, and no connection. It
also lists what the proof does not show. With - it reads the standard input.

For a proof of a result, it also shows the code, the data, the state hash, and a digest
that any peer can confirm. Former orderers can sign false proofs: to refuse their
signatures, give --min-rules the number of the rules that removed them.

FILE may also have the hexadecimal proof of an equivocation, from an orderer's status or
log. It shows that an orderer has voted for two blocks in one round.

FILE may be the API's answer in JSON too. If the proof is not valid, or a field beside it
contradicts it, the exit code is 6.`,
		Example: `  peer proof verify proof-6f0c1a2b.pem
  peer proof verify receipt.pem --genesis mynet/genesis.json
  peer proof verify result-6f0c1a2b.pem --min-rules 3
  peer proof verify receipt.pem -o json | jq -r .tx.payload | base64 -d
  peer status -o json | jq -r '.bft.equivocations[0].proof' | peer proof verify -`,
		Args: cobra.ExactArgs(1),
	}
	cmd.Flags().Var(cli.Path(&network.path), "genesis", "genesis file of the network")
	cmd.Flags().Uint32Var(&minRules, "min-rules", 0, "refuse a proof that orderers have signed under rules with a lower number")
	out := cli.OutputFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		g, err := network.forFile(cmd)
		if err != nil {
			return err
		}
		text, err := cli.AwaitInput(cmd, "the proof", func() ([]byte, error) { return readProof(cmd.InOrStdin(), args[0]) })
		if err != nil {
			return err
		}
		verifier := proofVerifier{g, network.path, minRules}
		r, err := verifier.verify(text)
		if err != nil {
			return cli.CheckFailed(fmt.Errorf("%s: %w", args[0], err))
		}
		return out.Print(cmd, r, r.table)
	}
	return cmd
}

// proofStart matches the beginning of a transaction's proof, as a file or as the API's answer. The proof of an equivocation is never large.
var proofStart = regexp.MustCompile(`-----BEGIN GRAPEVINE PROOF-----|"[Pp]roof"\s*:`)

// readProof returns the text of a file with a proof, or of the standard input if the path is "-".
func readProof(stdin io.Reader, path string) ([]byte, error) {
	check := func(head []byte) error {
		text, err := textfile.Decode(head)
		if err == nil && !proofStart.Match(text) && !resultProofStart.Match(text) {
			_, err = proof.ParseText(nil) // says what a proof looks like
		}
		if err != nil {
			return cli.CheckFailed(fmt.Errorf("%s: %w", path, err))
		}
		return nil
	}
	var raw []byte
	var err error
	if path == "-" {
		raw, err = textfile.ReadAllBulk(stdin, check)
	} else {
		raw, err = textfile.ReadBulk(path, check)
	}
	if err != nil {
		return nil, notFoundIfMissing(err)
	}
	text, err := textfile.Decode(raw)
	if err != nil {
		return nil, cli.CheckFailed(fmt.Errorf("%s: %w", path, err))
	}
	return text, nil
}

// proofVerifier verifies proofs as the flags of peer proof verify demand.
type proofVerifier struct {
	genesis  *genesis.Genesis
	path     string // of the genesis
	minRules uint32
}

// proofReport is the output for a valid proof of any kind.
type proofReport interface{ table(io.Writer) }

func (v *proofVerifier) verify(text []byte) (proofReport, error) {
	digits := equivocationDigits(text)
	switch {
	case resultProofStart.Match(text):
		return v.verifyResult(text)
	case digits == "":
		return v.verifyTx(text)
	case v.minRules > 0:
		return nil, errors.New("the proof of an equivocation does not show any rules: leave --min-rules out")
	}
	return verifyEquivocation(digits, v.genesis)
}

func (v *proofVerifier) verifyTx(text []byte) (*proofResult, error) {
	p, err := proof.ParseText(text)
	if err != nil {
		return nil, err
	}
	if err := v.checkNetwork(p.Head.Genesis); err != nil {
		return nil, err
	}
	if err := p.Verify(chain.AtGenesis(v.genesis)); err != nil {
		return nil, err
	}
	return newProofResult(p, v.genesis.ChainID), v.checkRules(p.Head.Params)
}

func (v *proofVerifier) checkRules(number uint32) error {
	if number < v.minRules {
		return fmt.Errorf("its signers are the orderers of the rules with number %d, and --min-rules is %d: ask for a new proof", number, v.minRules)
	}
	return nil
}

func (v *proofVerifier) checkNetwork(network block.ID) error {
	g, path := v.genesis, v.path
	if network == g.ID() {
		return nil
	}
	if _, sameContent := g.EquivalentFile(network); sameContent {
		return fmt.Errorf("the proof is for the network with genesis %s, and %s has the same content but different bytes, since an editor or a copy has changed it: copy the file from a peer's home byte for byte", network, path)
	}
	return fmt.Errorf("the proof is for the network with genesis %s, and %s is that of %s with genesis %s: name the right file with --genesis", network, path, g.ChainID, g.ID())
}

// proofResult is the output of peer tx prove and peer proof verify. Both have verified the proof.
type proofResult struct {
	File      string     `json:"file,omitempty"` // with peer tx prove
	ChainID   string     `json:"chain_id"`
	GenesisID string     `json:"genesis_id"`
	Tx        provenTx   `json:"tx"`
	Height    uint64     `json:"height"` // of the transaction's block
	BlockID   string     `json:"block_id"`
	Index     uint32     `json:"index"` // in the block
	Time      string     `json:"time"`  // of the block
	Head      provenHead `json:"head"`
	Unchecked []string   `json:"unchecked"` // what the proof leaves open
}

// provenTx has the names of the API.
type provenTx struct {
	ID      string `json:"id"`
	Kind    uint8  `json:"kind"`
	Sender  string `json:"sender"`
	Nonce   string `json:"nonce_text"`
	Payload []byte `json:"payload"`
}

func newProvenTx(t *block.Tx) provenTx {
	return provenTx{t.ID().String(), uint8(t.Kind), t.Sender.String(), fmt.Sprint(t.Nonce), t.Payload}
}

func (t *provenTx) table(w io.Writer) {
	tx := &apipb.Tx{Kind: uint32(t.Kind), Payload: t.Payload}
	fmt.Fprintf(w, "transaction\t%s\nsender\t%s\npayload\t%s\n", t.ID, t.Sender, contentText(tx))
}

// provenHead is the block whose signatures prove the others.
type provenHead struct {
	Height     uint64 `json:"height"`
	ID         string `json:"id"`
	Signatures int    `json:"signatures"`
}

const uncheckedTime = "whether the time is right, since it is from the clock of the orderer that made the block"

func newProofResult(p *proof.Proof, chainID string) *proofResult {
	b, signatures := p.Block(), 1
	if p.Head.Seal != nil {
		signatures = len(p.Head.Seal.Signatures)
	}
	head := provenHead{p.Head.Height, p.Head.Header.ID().String(), signatures}
	return &proofResult{
		ChainID: chainID, GenesisID: b.Genesis.String(),
		Tx:     newProvenTx(p.Tx),
		Height: b.Height, BlockID: b.ID().String(), Index: p.Index, Time: b.Time().UTC().Format(time.RFC3339Nano), Head: head,
		Unchecked: []string{
			fmt.Sprintf("whether the network has this chain, since whoever steals keys of orderers can sign another one. Any peer must show block %d with the ID %s", head.Height, head.ID),
			uncheckedTime,
		},
	}
}

func (r *proofResult) table(w io.Writer) {
	r.Tx.table(w)
	fmt.Fprintf(w, "block\t%d, %s\ntime\t%s\nnetwork\t%s, with genesis %s\n", r.Height, r.BlockID, r.Time, r.ChainID, r.GenesisID)
	signers := "its orderer"
	if r.Head.Signatures > 1 {
		signers = fmt.Sprintf("%d orderers", r.Head.Signatures)
	}
	fmt.Fprintf(w, "proven by\tblock %d, signed by %s\nverdict\tthe proof is valid\n", r.Head.Height, signers)
	printUnchecked(w, r.Unchecked)
}

// printUnchecked prints the rows with what a proof leaves open.
func printUnchecked(w io.Writer, unchecked []string) {
	for _, what := range unchecked {
		fmt.Fprintf(w, "not checked\t%s\n", strings.ReplaceAll(what, ". ", ".\n\t")) // each sentence on a line
	}
}
