package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/cmd/internal/cli"
	"grapevine/cmd/peer/internal/submit"
	"grapevine/internal/p2p/emulation"
	"grapevine/internal/text/amount"
	"grapevine/testnet/ledgers"
	"grapevine/testnet/report"
	"grapevine/testnet/traffic"
)

func testnetSubmit() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "submit FILE",
		Short: "Submit each line of a file to random peers",
		Long: `Submit each line of a text file, or with - each line of the standard input, as the payload
of a transaction. Each transaction goes to a random peer, or to another one if that peer
is down. Empty lines are skipped. With --raw-lines the lines may have any bytes. If a pipe
stays open for more than a second, its lines are submitted as they arrive.

The command exits when peers have accepted or refused all lines; with --wait, when every
running peer also has the accepted lines in its ledger. It then names the peers that are
down. If lines are refused, or expire before a block has them, the command prints their
numbers, and the exit code is 5. With --rejects it writes these lines to a file, from
which they can be submitted again; it omits lines that a peer may still commit, and appends
them to FILE.unknown. With --watch it waits as with --wait, and shows when each peer
accepts each block, like peer testnet watch.

During a partition the command uses only the side on which most orderers run.`,
		Example: `  peer testnet submit README.md
  echo hello | peer testnet submit - --watch
  seq 1000 | peer testnet submit - --wait --rejects rest.txt`,
		Args: cobra.ExactArgs(1),
	}
	dir, out := dirFlag(cmd), cli.OutputFlag(cmd)
	s := &lineSubmission{from: rawLinesFlag(cmd), rejects: rejectsFlag(cmd)}
	cmd.Flags().BoolVar(&s.wait, "wait", false, "wait until every running peer has the lines in its ledger")
	watch := cmd.Flags().Bool("watch", false, "wait, and show how the blocks spread")
	cmd.Flags().DurationVar(&s.timeout, "timeout", time.Minute, "time limit for --wait, and for retries while no peer accepts transactions")
	cmd.RunE = func(cmd *cobra.Command, args []string) (err error) {
		if *watch && out.IsJSON() {
			return cli.Usagef("--watch with -o json: --watch has no JSON output; leave one of them out, or run peer testnet watch in another terminal")
		}
		if s.network, err = openNetwork(*dir); err != nil {
			return err
		}
		defer s.network.close()
		if *watch {
			s.wait = true
			err = s.network.watchDuring(cmd, func() error { return s.run(cmd, args[0]) })
		} else {
			err = s.run(cmd, args[0])
		}
		if err != nil {
			return err
		}
		return errors.Join(out.Print(cmd, s.res, s.print), s.verdict())
	}
	return cmd
}

// submitLinesResult is the output of peer testnet submit.
type submitLinesResult struct {
	Lines    int     `json:"lines"`
	Accepted int     `json:"accepted"`
	Retried  int     `json:"retried"` // requests that were sent to another peer, since the first one did not answer
	Seconds  float64 `json:"seconds"`
	Refused  int     `json:"refused"`
	Expired  int     `json:"expired"` // accepted lines that have expired; known only with --wait
	Missing  int     `json:"missing"` // accepted lines that no running peer has in its ledger or pool; known only with --wait
	Rejects  []int   `json:"rejects"` // the numbers of the lines that were refused or have expired
}

// lineSubmission submits the lines of a file to a testnet.
type lineSubmission struct {
	network *network
	from    *payloads
	rejects *submit.Rejects
	timeout time.Duration
	wait    bool

	lines       []traffic.Line // of the current batch
	txs         []*block.Tx    // the transaction of each line
	startHeight uint64         // the chain's height when the transactions were signed
	expiry      uint64         // height of the last block that may contain the transactions
	res         submitLinesResult
	reason      string            // the reason for one of the refusals
	rejected    []traffic.Line    // lines that were refused or have expired
	doubtful    map[block.ID]bool // refused after a request without an answer, or missing after --wait
	inDoubt     []submit.Doubt    // lines that a peer may still commit
	peers       int               // number of running peers; known only with --wait
	cutOff      []int             // the peers that a partition separates from most orderers
}

// run submits the lines of a file, waits for them with --wait, and writes the lines of --rejects.
func (s *lineSubmission) run(cmd *cobra.Command, path string) error {
	status, err := s.network.anyStatus(cmd.Context())
	if err != nil {
		return err
	}
	in, err := s.from.openFiles(cmd, []string{path}, int(status.Limits.GetMaxTxBytes())-block.TxOverhead)
	if errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("%w\nto submit the text itself: echo %s | peer testnet submit -", err, cli.ShellQuoted(path))
	}
	if err != nil {
		return err
	}
	errEmpty := fmt.Errorf("no lines in %s: want one payload per line", submit.InputName(path))
	if !in.isOpen() && len(in.lines) == 0 {
		return errEmpty
	}
	if err := s.rejects.Open(); err != nil {
		return err
	}

	s.res.Rejects = []int{}
	err = in.each("sent", func(lines []traffic.Line) error { return s.deliver(cmd.Context(), lines) })
	if err == nil && s.res.Lines == 0 {
		return errEmpty
	}
	rest, err := in.rest(s.rejects, err)
	err = errors.Join(err, s.rejects.Write(slices.Concat(s.rejected, rest), s.inDoubt))
	if err == nil {
		return nil
	}
	if len(s.rejected) > 0 {
		err = errors.Join(err, fmt.Errorf("not committed%s", s.rejects.Describe(s.rejected)))
	}
	return errors.Join(err, s.rejects.InDoubt(s.inDoubt))
}

// deliver signs and submits a batch of lines, and waits for them with --wait.
func (s *lineSubmission) deliver(ctx context.Context, lines []traffic.Line) error {
	if err := errors.Join(s.findCutOff(ctx), s.sign(ctx, lines)); err != nil {
		s.rejected = append(s.rejected, lines...)
		return err
	}
	failed, err := s.submit(ctx)
	if err == nil && s.wait {
		err = s.await(ctx, failed)
	}
	s.reject(failed, err != nil)
	return err
}

// findCutOff finds the peers that cannot commit the next batch because of a partition, and names them when they change.
func (s *lineSubmission) findCutOff(ctx context.Context) error {
	before := s.cutOff
	s.cutOff = nil
	if !emulation.Dir(s.network.dir).IsPartitioned() {
		return nil
	}
	all, err := s.network.overview(ctx)
	if err != nil {
		return err
	}

	side, orderers := all.orderingSide()
	if orderers < int(all.Threshold) {
		fmt.Fprintln(os.Stderr, "no side of the partition has a quorum of the orderers, so no transaction is committed: "+s.network.healHint())
		return nil
	}

	s.cutOff = slices.DeleteFunc(s.network.All(), func(i int) bool { return slices.Contains(side, i) })
	if !slices.Equal(s.cutOff, before) {
		fmt.Fprintf(os.Stderr, "cut off from the orderers, and ignored: %s\n", peersText(s.cutOff))
	}
	return nil
}

func (s *lineSubmission) isCutOff(p traffic.Peer) bool {
	return slices.ContainsFunc(s.cutOff, func(i int) bool { return s.network.clients[i] == p.Client })
}

// reject records the lines whose transactions have failed: they were refused or have expired. If the command has ended early, all
// other lines are in doubt.
func (s *lineSubmission) reject(failed map[block.ID]bool, endedEarly bool) {
	for i, t := range s.txs {
		if s.doubtful[t.ID()] || endedEarly && !failed[t.ID()] {
			s.inDoubt = append(s.inDoubt, submit.Doubt{Line: s.lines[i], Tx: t})
		} else if failed[t.ID()] {
			s.rejected = append(s.rejected, s.lines[i])
			s.res.Rejects = append(s.res.Rejects, s.lines[i].Number)
		}
	}
}

// sign makes lines the current batch, and signs a transaction for each.
func (s *lineSubmission) sign(ctx context.Context, lines []traffic.Line) error {
	status, err := s.network.anyStatus(ctx)
	if err != nil {
		return err
	}
	key, err := sig.LoadOrCreateKey(s.network.KeyPath())
	if err != nil {
		return err
	}
	signer, err := signerFor(key, status)
	if err != nil {
		return err
	}
	s.startHeight, s.expiry = status.Height, signer.Expiry
	s.lines, s.txs = lines, nil
	for _, l := range s.lines {
		s.txs = append(s.txs, signer.Sign(l.Payload))
	}
	return nil
}

// submit submits the transactions, and returns those that were refused.
func (s *lineSubmission) submit(ctx context.Context) (failed map[block.ID]bool, err error) {
	peers := slices.DeleteFunc(s.network.unpausedPeers(), s.isCutOff) // those that are down may restart
	sender, closeLog, err := loggingSender(peers, s.timeout, s.network.AcknowledgedPath())
	if err != nil {
		return nil, err
	}
	bar := s.network.progress("submitting")
	start := time.Now()
	out, err := sender.Spread(ctx, s.txs, func(answered int) { bar.Update(answered, len(s.txs), "lines") })
	bar.End()
	s.res.Lines += len(s.lines)
	s.res.Accepted += out.Accepted + out.Duplicate
	s.res.Retried += out.Retried
	s.res.Refused += out.Refused
	s.res.Seconds += time.Since(start).Seconds()
	if err := errors.Join(err, closeLog()); err != nil {
		return nil, fmt.Errorf("%d of %d lines were accepted: %w", s.res.Accepted, s.res.Lines, err)
	}
	failed, s.doubtful = make(map[block.ID]bool, len(out.Lost)), map[block.ID]bool{}
	for _, t := range out.Lost {
		failed[t.ID()], s.doubtful[t.ID()] = true, out.Doubtful[t.ID()]
	}
	for reason := range out.Reasons {
		s.reason = reason // any one of the reasons is enough for the message
	}
	return failed, nil
}

// await waits until all pools of the running peers are empty. It adds the transactions that have expired to
// failed.
func (s *lineSubmission) await(ctx context.Context, failed map[block.ID]bool) error {
	up, down, err := s.network.runningPeers()
	if err != nil {
		return err
	}
	if len(down) > 0 {
		all, err := s.network.overview(ctx)
		if err != nil {
			return err
		}
		if hint := all.orderersHint(s.network.dir); hint != "" {
			fmt.Fprintln(os.Stderr, hint)
		}
	}

	up = slices.DeleteFunc(up, s.isCutOff)
	if len(up) == 0 {
		return cli.Unreachable(errors.New("all running peers are cut off: " + s.network.healHint()))
	}
	s.peers = len(up)
	if err := s.network.awaitIdle(ctx, up, s.timeout); err != nil {
		return fmt.Errorf("%s accepted; waiting for them: %w", report.Count(s.res.Accepted, "line"), err)
	}
	return s.findMissing(ctx, up[0], failed)
}

// findMissing looks for the accepted transactions in a peer's ledger. The missing ones have expired if the chain has
// reached their expiry, and has not halted. Otherwise they may be in the pool of a peer that is down.
func (s *lineSubmission) findMissing(ctx context.Context, at ledgers.Peer, failed map[block.ID]bool) error {
	status, err := at.Client.Status(ctx)
	if err != nil {
		return err
	}
	var accepted []block.ID
	for _, t := range s.txs {
		if !failed[t.ID()] {
			accepted = append(accepted, t.ID())
		}
	}
	missing, err := ledgers.Missing(ctx, at, s.startHeight, accepted)
	if err != nil {
		return err
	}
	if status.Height < s.expiry || status.Halted != "" {
		s.res.Missing += len(missing)
		maps.Copy(s.doubtful, missing)
		return nil
	}
	s.res.Expired += len(missing)
	maps.Copy(failed, missing)
	return nil
}

// print writes the result as a sentence.
func (s *lineSubmission) print(w io.Writer) {
	fmt.Fprintf(w, "%s accepted in %s", report.Count(s.res.Accepted, "line"), amount.FormatMillis(1000*s.res.Seconds))
	if s.wait {
		fmt.Fprint(w, ", and ")
		if uncommitted := s.res.Expired + s.res.Missing; uncommitted > 0 {
			fmt.Fprintf(w, "%d of them ", s.res.Accepted-uncommitted)
		}
		fmt.Fprint(w, "committed by ")
		if s.peers < len(s.network.Peers) {
			fmt.Fprintf(w, "%d of ", s.peers)
		}
		fmt.Fprint(w, report.Count(len(s.network.Peers), "peer"))
	}
	fmt.Fprintln(w)
}

// verdict returns an error unless peers have accepted all lines, and with --wait also committed them.
func (s *lineSubmission) verdict() error {
	var failures []string
	if s.res.Refused > 0 {
		failures = append(failures, fmt.Sprintf("%d were refused (%s)", s.res.Refused, cli.EscapeLine(s.reason)))
	}
	if s.res.Expired > 0 {
		failures = append(failures, fmt.Sprintf("%d have expired before a block had them", s.res.Expired))
	}
	switch {
	case len(failures) > 0:
		return cli.Refused(errors.Join(fmt.Errorf("of %d lines %s%s", s.res.Lines, strings.Join(failures, ", and "), s.rejects.Describe(s.rejected)), s.rejects.InDoubt(s.inDoubt)))
	case s.res.Missing > 0:
		return cli.CheckFailed(errors.Join(fmt.Errorf("%d of %d lines are in no block yet, and in no pool of a running peer: start or resume the other peers, since they may have these lines", s.res.Missing, s.res.Lines), s.rejects.InDoubt(s.inDoubt)))
	}
	return nil
}
