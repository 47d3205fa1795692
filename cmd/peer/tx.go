package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os/signal"
	"slices"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"grapevine/api"
	"grapevine/api/apipb"
	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/cmd/internal/cli"
	"grapevine/cmd/peer/internal/submit"
	"grapevine/internal/client/apicall"
	"grapevine/internal/client/failover"
	"grapevine/internal/text/refusal"
	"grapevine/testnet/traffic"
)

func txCommand() *cobra.Command {
	return cli.Group("tx", "Submit transactions and look them up",
		"  peer tx submit 'hello, world' --wait\n  peer tx get 6f0c…", txSubmitCommand(), txSignCommand(), txGetCommand(), txWatchCommand(),
		txProveCommand(), txLoadCommand(), txCheckCommand())
}

// submission has the flags of peer tx submit.
type submission struct {
	at      *peerList // the nodes that get the transactions
	from    *payloads // the source of the payloads
	keyPath *string
	rejects *submit.Rejects
	wait    *bool
	timeout *time.Duration
	out     *cli.Output

	resumes        bool // the lines after one that was given up are still submitted
	isTimeoutGiven bool // timeout is not the default
}

func txSubmitCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "submit [PAYLOAD | --file FILE | -]",
		Short: "Sign transactions and submit them to a peer",
		Long: `Sign transactions and submit them to a peer.

The argument is the payload of one transaction. With --file, each line of the file is a
payload; with -, each line of the standard input. The text is UTF-8, with or without a
byte order mark; empty lines are skipped. With --raw-lines the lines may have any bytes.
With --binary the whole file is one payload. Several --file flags add up. If a pipe stays
open for more than a second, its lines are submitted as they arrive. The command then
waits up to --timeout for a peer that restarts.

With --signed the input is the output of peer tx sign, in any of its encodings, and is
submitted as it is. Otherwise the command signs with --key, and creates that file if it does
not exist and every key may write. Each transaction gets a
random nonce, so submitting a payload twice makes two transactions. A transaction expires
after the network's max_lifetime, less a tenth or at most 2,000 blocks.

If the peer has an application, --wait also waits for its results. If one has a code other
than 0, the exit code is 5. Such a transaction is committed, and is not written to --rejects.

If --api has several addresses, separated by commas, the command sends the same bytes to the
next peer if one fails, is busy or does not get them committed.

If the peer is busy or its pool is full, the command waits and retries. If the peer takes
nothing for --timeout, the command sends no later line, names the line at which to continue,
and exits with 5. Only an open pipe with --rejects goes on: the lines that it gives up count
as refused, and later ones overtake them. Otherwise the command exits when the peer has
accepted or refused every transaction; with --wait, when every transaction is in a block.

It lists refused and expired transactions with their line numbers, and the exit code is
then 5. With --rejects it writes these lines to a file, from which they can be submitted
again. If the command ends early, this file also has the lines that were not sent. It
omits lines that may still be committed: those that were sent and not answered, those that
the peer has dropped, and those for which --wait has ended early. These are appended to
FILE.unknown, each after its ID and its expiry height. A killed command changes neither
file: do not submit its input again.`,
		Example: `  peer tx submit 'hello, world'
  peer tx submit --file go.sum --wait --rejects rest.txt
  peer tx submit --file signed.txt --signed
  tail -f app.log | peer tx submit -
  peer tx submit --file photo.jpg --binary
  peer tx submit 'hello, testnet' --wait --dir .testnet --peer 3
  peer tx submit 'hello, world' --wait --api host1:9700,host2:9700
  seq 100 | peer tx submit - --key alice.key -o json | jq -r .txs[].id`,
	}
	s := submission{
		at:      peerListFlags(cmd),
		from:    payloadFlags(cmd),
		rejects: rejectsFlag(cmd),
		keyPath: keyFlag(cmd),
		wait:    cmd.Flags().Bool("wait", false, "wait until all transactions are in blocks"),
		timeout: cmd.Flags().Duration("timeout", time.Minute, "time limit for --wait, and for retries while the peer's pool is full or, with an open pipe, no peer answers; only the default restarts at each commit"),
		out:     cli.OutputFlag(cmd),
	}
	cmd.Flags().BoolVar(&s.from.signed, "signed", false, "the input is the output of peer tx sign: submit it as it is")
	cmd.Args = s.checkArgs
	cmd.RunE = s.run
	return cmd
}

// checkArgs refuses contradictory flags and arguments, before any request to the node.
func (s submission) checkArgs(cmd *cobra.Command, args []string) error {
	if s.from.binary && s.rejects.Path != "" {
		return cli.Usagef("--rejects is for payloads that are lines, and --binary makes the file one payload: leave one of them out")
	}
	if err := s.from.check(cmd, args); err != nil {
		return err
	}
	if s.rejects.Path != "" && len(args) > 0 && args[0] != "-" {
		return cli.Usagef("--rejects is for payloads that are lines: use it with --file FILE, or with - for the standard input")
	}
	return nil
}

// submitResult is the output of peer tx submit.
type submitResult struct {
	Accepted   int               `json:"accepted"`
	Duplicate  int               `json:"duplicate"`
	Refused    int               `json:"refused"`              // includes the lines that are unsent because the peers were busy
	Expired    int               `json:"expired"`              // accepted transactions that have expired; known only with --wait
	Unanswered int               `json:"unanswered,omitempty"` // sent transactions that the peer may or may not have accepted
	Unsent     int               `json:"unsent,omitempty"`     // lines that were read, and have no entry in Txs
	Txs        []submittedTx     `json:"txs,omitzero"`
	Note       string            `json:"note,omitempty"` // the reason if the network orders no transactions at present
	signed     []failover.Signed // for each in Txs; empty if neither --wait nor a missing answer needs it
	gaveUp     string            // says where to continue, if the retries have ended at --timeout
}

// statusUnanswered is the status of a transaction that was sent without an answer.
const statusUnanswered = "unanswered"

// submittedTx is a transaction that was sent to the node.
type submittedTx struct {
	ID      string    `json:"id"`
	Status  string    `json:"status"`
	Reason  string    `json:"reason,omitempty"`
	Code    string    `json:"code,omitempty"`    // of a refusal
	Height  uint64    `json:"height,omitempty"`  // height of the transaction's block; known only with --wait
	Expired bool      `json:"expired,omitempty"` // known only with --wait
	Dropped bool      `json:"dropped,omitempty"` // by this peer, for a lowered limit or a halt; known only with --wait
	Line    int       `json:"line,omitempty"`    // line number in the file; 0: the payload was an argument
	File    string    `json:"file,omitempty"`    // if there are several
	Result  *txResult `json:"result,omitempty"`  // of the application's check or execution
	index   uint32    // in its block
}

// failed reports whether a transaction was refused or has expired.
func (t submittedTx) failed() bool { return t.Status == api.StatusRefused || t.Expired }

// inDoubt reports whether a transaction may be committed, although the node has not confirmed that it has it.
func (t submittedTx) inDoubt() bool { return t.Status == statusUnanswered || t.Dropped }

func (s submission) run(cmd *cobra.Command, args []string) error {
	s.isTimeoutGiven = cmd.Flags().Changed("timeout")

	ctx := cmd.Context()
	peers, err := s.at.dial()
	if err != nil {
		return err
	}
	defer peers.Close()
	status, err := peers.Status(ctx)
	if err != nil {
		return err
	}
	in, err := s.from.open(cmd, args, int(status.Limits.GetMaxTxBytes())-block.TxOverhead)
	if err != nil {
		return err
	}
	key, err := s.key(cmd, peers)
	if err != nil {
		return err
	}
	if err := s.rejects.Open(); err != nil {
		return err
	}

	// An open pipe cannot be continued at a line, and the file of rejects keeps what a busy spell leaves out.
	s.resumes = in.isOpen() && s.rejects.Path != ""

	tally := &submitTally{out: s.out, cmd: cmd, waits: *s.wait, streams: in.isOpen()}
	if tally.streams {
		signal.Ignore(syscall.SIGPIPE) // the rejects must be written even if the output's reader has exited
		keepTrying(cmd, peers, *s.timeout)
		if peers.Count() == 1 {
			peers.Slack = max(*s.timeout, 0) // a node holds requests for a slow application, and there is no other to try
		}
	}
	err = in.each("sent", func(lines []traffic.Line) error {
		res, err := s.deliver(cmd, peers, key, lines)
		return res.withGivingUp(errors.Join(markOutage(peers, err), tally.add(res, lines)))
	})
	rest, err := in.rest(s.rejects, err)
	return tally.finish(s.rejects, rest, err)
}

// key returns the signing key. There is none with --signed.
func (s submission) key(cmd *cobra.Command, peers *failover.Peers) (clientKey, error) {
	if s.from.signed {
		return clientKey{}, nil
	}
	return loadClientKey(cmd, *s.keyPath, func() (hasWriters bool) {
		_ = peers.Do(cmd.Context(), func(ctx context.Context, node *apicall.Node) error { // the submission reports errors
			hasWriters = listsWriters(ctx, node)
			return nil
		})
		return hasWriters
	})
}

// deliver submits lines, and with --wait awaits their blocks and results. It returns a result also with an error.
func (s submission) deliver(cmd *cobra.Command, peers *failover.Peers, key clientKey, lines []traffic.Line) (*submitResult, error) {
	ctx := cmd.Context()
	res, err := s.submit(ctx, peers, key, lines)
	if err != nil {
		return res, err
	}
	res.Note = peers.Note(ctx)
	if !*s.wait {
		return res, nil
	}

	printNote(cmd.ErrOrStderr(), res.Note)
	if err := s.await(ctx, peers, res); err != nil {
		return res, err
	}
	res.Note = "" // all transactions are in blocks, so the note is outdated
	if !peers.HasApp() {
		return res, nil
	}
	return res, s.awaitResults(ctx, peers, res)
}

// transactions signs or decodes a transaction for each line.
func (s submission) transactions(ctx context.Context, key clientKey, network traffic.Signer, lines []traffic.Line) (txs []*block.Tx, err error) {
	if !s.from.signed {
		return key.sign(ctx, network, lines)
	}

	txs = make([]*block.Tx, len(lines))
	for i, l := range lines {
		txs[i], err = submit.DecodeSigned(l.Payload)
		if err != nil {
			return nil, err
		}
	}
	return txs, nil
}

// signerFor returns a signer for the node's network.
func signerFor(key sig.Key, s *apipb.GetStatusResponse) (traffic.Signer, error) {
	genesisID, err := block.ParseID(s.GenesisId)
	if err != nil {
		return traffic.Signer{}, fmt.Errorf("the node's genesis: %w", err)
	}
	return traffic.Signer{Key: key, Genesis: genesisID, Expiry: traffic.Expiry(s.Height, s.Limits.GetMaxLifetime())}, nil
}

// submitWait is how long the node holds the submission of a single batch with --wait. It usually suffices for the commit. If not, the
// command reports what delays the block, and continues to wait.
const submitWait = time.Second

// submit signs and submits a transaction for each line. If it gives up or returns an error, the result has only the
// transactions that may have reached the node, in the order of their lines.
func (s submission) submit(ctx context.Context, peers *failover.Peers, key clientKey, lines []traffic.Line) (*submitResult, error) {
	bar := cli.NewProgress("submitting")
	defer bar.End()
	res := &submitResult{Txs: make([]submittedTx, 0, len(lines))}
	var wait time.Duration
	batchBytes := commandShare() / batchesInMemory
	isOneBatch := len(firstBatch(lines, batchBytes)) == len(lines)
	if *s.wait && isOneBatch {
		wait = max(0, min(submitWait, *s.timeout))
	}
	for len(res.Txs) < len(lines) {
		rest := lines[len(res.Txs):]
		batch := firstBatch(rest, batchBytes)
		status, err := peers.Status(ctx) // for each batch, since the expiry depends on the current height
		if err != nil {
			return res, res.incomplete(lines, err)
		}
		reached := failover.Reached(status)
		if s.from.signed {
			reached = 0 // an earlier block may have them
		}
		status.Height = peers.Height() // this node may be behind the last one
		network, err := signerFor(sig.Key{}, status)
		if err != nil {
			return res, err
		}
		txs, err := s.transactions(ctx, key, network, batch)
		if err != nil {
			return res, err
		}
		verdicts, err := peers.Submit(ctx, txs, wait, *s.timeout)
		for i, v := range verdicts {
			if v.InDoubt {
				v.TxVerdict = &apipb.TxVerdict{Status: statusUnanswered, Reason: v.GetReason()}
			} else if v.TxVerdict == nil {
				break // no node has got any of the following either
			}
			var signed failover.Signed
			if v.InDoubt || *s.wait {
				signed = failover.Signed{Tx: txs[i], At: reached}
			}
			isRepeated := s.from.signed && v.Height > 0 && v.Height <= status.Height
			res.add(txs[i], v.TxVerdict, batch[i], isRepeated)
			res.signed = append(res.signed, signed)
		}
		if err != nil {
			return res, res.incomplete(lines, err)
		}
		if !s.resumes && slices.ContainsFunc(verdicts, isGivenUp) {
			res.gaveUp = s.giveUp(rest[resumeIndex(verdicts):])
			return res, nil
		}
		bar.Update(len(res.Txs), len(lines), "")
	}
	return res, nil
}

// incomplete returns the error for a submission that has ended before all lines were answered.
func (r *submitResult) incomplete(lines []traffic.Line, err error) error {
	return fmt.Errorf("after %d of %d transactions: %w", len(r.Txs)-r.Unanswered, len(lines), err)
}

// add records the node's verdict on a transaction. A repeated one is in a block from before its submission.
func (r *submitResult) add(t *block.Tx, v *apipb.TxVerdict, line traffic.Line, isRepeated bool) {
	r.Txs = append(r.Txs, submittedTx{
		ID:     t.ID().String(),
		Status: v.Status,
		Reason: v.Reason,
		Code:   v.Code,
		Height: v.Height,
		Line:   line.Number,
		File:   line.File,
		Result: resultOf(v.Result),
		index:  v.Index,
	})

	switch {
	case isRepeated:
		r.Duplicate++
	case v.Status == api.StatusAccepted, v.Height > 0: // only a submission that has waited gets a height
		r.Accepted++
	case v.Status == api.StatusDuplicate, v.Status == api.StatusCommitted:
		r.Duplicate++
	case v.Status == statusUnanswered:
		r.Unanswered++
	default:
		r.Refused++
	}
}

// await waits until every transaction that was not refused is in a block, or has expired.
func (s submission) await(ctx context.Context, peers *failover.Peers, res *submitResult) error {
	timeoutErr := cli.TimedOut(fmt.Errorf("in no block after %s (--timeout); peer tx get shows its current status", *s.timeout))
	ctx, progress, cancel := s.limitWait(ctx, timeoutErr)
	defer cancel()
	bar := cli.NewProgress("waiting for blocks")
	defer bar.End()
	var open []int // indexes in res.Txs
	var signed []failover.Signed
	for i, t := range res.Txs {
		if t.Status != api.StatusRefused && t.Height == 0 {
			open, signed = append(open, i), append(signed, res.signed[i])
		}
	}
	for outcome, err := range peers.Await(ctx, signed) {
		i := open[0]
		if open = open[1:]; err != nil {
			return fmt.Errorf("waiting for %d of %d transactions: %w", len(res.Txs)-i, len(res.Txs), err)
		}
		res.settle(&res.Txs[i], outcome)
		bar.Update(i+1, len(res.Txs), "")
		progress()
	}
	return nil
}

// settle records what has become of a transaction.
func (r *submitResult) settle(t *submittedTx, o failover.Outcome) {
	if t.Status == statusUnanswered && !o.Dropped {
		t.Status, r.Unanswered, r.Accepted = api.StatusAccepted, r.Unanswered-1, r.Accepted+1
	}
	if t.Height, t.Reason, t.Dropped = o.Height, o.Reason, o.Dropped; t.Height > 0 {
		t.Status, t.index = api.StatusCommitted, o.Index
	} else if !t.Dropped {
		t.Expired = true
		r.Expired++
	}
}

// statusText returns a transaction's status for the table.
func (t submittedTx) statusText() string {
	if t.Height > 0 {
		return fmt.Sprintf("block %d%s", t.Height, t.Result.text())
	}
	text := t.Status
	if t.Expired {
		text = "expired"
	} else if t.Dropped {
		text = "dropped"
	}
	if t.Reason != "" {
		text += ": " + cli.EscapeLine(t.Reason)
	}
	if (t.failed() || t.inDoubt()) && t.Line > 0 {
		text = fmt.Sprintf("line %d, %s", t.Line, text)
	}
	if t.File != "" {
		text = t.File + ": " + text
	}
	return text
}

func txGetCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "get ID",
		Short: "Show a transaction and its status",
		Long: `Show a transaction and its status. If the transaction is in a block, the first 8 or more
digits of its ID are enough, as long as no other ID begins with them.`,
		Example: `  peer tx get 6f0c…
  peer tx get 6f0c… -o json | jq -r .tx.payload | base64 -d`,
		Args: cobra.ExactArgs(1),
	}
	at, out := targetFlags(cmd), cli.OutputFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if _, err := block.ParsePrefix(args[0]); err != nil {
			return cli.Usage(err)
		}
		client, err := at.dial()
		if err != nil {
			return err
		}
		defer client.Close()
		t, err := client.FindTx(cmd.Context(), args[0])
		if err != nil {
			return err
		}
		switch {
		case t.Code != "":
			return cli.NotFound(fmt.Errorf("the node at %s has dropped transaction %s: %s", client.Addr(), args[0], cli.EscapeLine(t.Reason)))
		case t.Status == api.StatusUndetermined:
			return cli.NotFound(fmt.Errorf("the node at %s has not found transaction %s: it is %s", client.Addr(), args[0], t.Reason))
		case t.Status == api.StatusUnknown:
			if s, err := client.Status(cmd.Context()); err == nil && t.KnownFrom == 0 && s.Base > 1 { // a pruned node of an earlier release
				return cli.NotFound(fmt.Errorf("the node at %s has not found transaction %s: it is %w", client.Addr(), args[0], refusal.UnknownBelow(s.Base)))
			}
			return cli.NotFound(fmt.Errorf("transaction %s is neither in the chain nor in the pool of the node at %s", args[0], client.Addr()))
		}
		return printMessage(out, cmd, t, func(w io.Writer) { txTable(w, t) })
	}
	return cmd
}

func txTable(w io.Writer, t *apipb.GetTxResponse) {
	status := t.Status
	if t.Status == api.StatusCommitted {
		status = fmt.Sprintf("committed in block %d, at index %d", t.Height, t.Index)
	}
	if t.Tx == nil {
		fmt.Fprintf(w, "ID\t%s\nstatus\t%s\npayload\tnot available: the node no longer holds the block\n", t.Id, status)
		return
	}
	expiry := fmt.Sprintf("height %d", t.Tx.GetExpiry())
	if t.Tx.GetKind() == uint32(block.KindConfig) {
		expiry = "when another change of the rules is committed"
	}
	fmt.Fprintf(w, "ID\t%s\nstatus\t%s\nsender\t%s\nnonce\t%d\nexpiry\t%s\npayload\t%s\n",
		t.Id, status, t.Tx.GetSender(), t.Tx.GetNonce(), expiry, contentText(t.Tx))
	if t.Result != nil {
		resultRows(w, t.Result)
	} else if t.Execution != "" {
		fmt.Fprintf(w, "execution\t%s\n", t.Execution)
	}
}
