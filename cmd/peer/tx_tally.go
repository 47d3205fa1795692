package main

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"grapevine/api"
	"grapevine/cmd/internal/cli"
	"grapevine/cmd/peer/internal/submit"
	"grapevine/internal/text/errkind"
	"grapevine/testnet/traffic"
)

// submitTally prints the results of peer tx submit, and keeps what its end needs. It forgets successful transactions once
// they are printed, since an open pipe may never end. The JSON output is still one object, a submitResult.
type submitTally struct {
	cmd     *cobra.Command
	out     *cli.Output
	waits   bool // --wait
	streams bool // the input is an open pipe, so each batch is printed at once

	total       submitResult // its Txs are those that are not printed yet
	printed     int
	failedInApp int
	rejected    []traffic.Line
	unsent      []traffic.Line
	doubts      []submit.Doubt
}

// add records the result of a batch of lines.
func (t *submitTally) add(res *submitResult, lines []traffic.Line) error {
	for i, tx := range res.Txs {
		line := lines[i]
		switch {
		case tx.failed():
			line.Payload = bytes.Clone(line.Payload) // releases the rest of the batch
			t.rejected = append(t.rejected, line)
		case tx.inDoubt() || t.waits && tx.Status != api.StatusCommitted:
			t.doubts = append(t.doubts, submit.Doubt{Line: line, Tx: res.signed[i].Tx})
		case tx.Height > 0 && tx.Result != nil && tx.Result.Code != 0:
			t.failedInApp++
		}
	}
	t.unsent = lines[len(res.Txs):]

	if t.streams && res.Note != t.total.Note {
		printNote(t.cmd.ErrOrStderr(), res.Note)
	}
	t.total.Accepted += res.Accepted
	t.total.Duplicate += res.Duplicate
	t.total.Refused += res.Refused
	if res.gaveUp != "" {
		t.total.Refused += len(t.unsent)
	}
	t.total.Expired += res.Expired
	t.total.Unanswered += res.Unanswered
	t.total.Note = res.Note
	t.total.Txs = res.Txs
	if !t.streams {
		return nil
	}
	return t.printTxs()
}

// finish writes the lines of --rejects, completes the output, and returns the command's error. Cause is the error that
// ended the submission early, or nil, and rest has the lines after that.
func (t *submitTally) finish(rejects *submit.Rejects, rest []traffic.Line, cause error) error {
	t.unsent = slices.Concat(t.unsent, rest)
	t.total.Unsent = len(t.unsent)
	err := rejects.Write(slices.Concat(t.rejected, t.unsent), t.doubts)
	err = errors.Join(cause, err, t.printTxs(), t.printTotal())

	var unsent error
	if len(t.unsent) > 0 && t.unsent[0].Number > 0 {
		unsent = fmt.Errorf("not sent%s", rejects.Describe(t.unsent))
	}
	left := errors.Join(t.describeRejected(rejects), unsent, rejects.InDoubt(t.doubts))

	switch {
	case err != nil:
		return errors.Join(err, left)
	case left != nil:
		return cli.Refused(left)
	case t.failedInApp > 0:
		return errkind.Refusedf("%d of %d transactions are committed, and have failed in the application", t.failedInApp, t.printed)
	}
	return nil
}

// describeRejected returns an error that names the refused and expired lines, or nil if there are none.
func (t *submitTally) describeRejected(rejects *submit.Rejects) error {
	if len(t.rejected) == 0 {
		return nil
	}
	reason := "refused"
	if t.total.Expired > 0 {
		reason = "refused or have expired"
	}
	return fmt.Errorf("%d of %d transactions were %s%s", len(t.rejected), t.printed, reason, rejects.Describe(t.rejected))
}

// txsOpening begins the JSON output.
const txsOpening = `{"txs":[`

func (t *submitTally) printTxs() error {
	w := bufio.NewWriter(t.cmd.OutOrStdout())
	showsAll := t.waits || t.streams || len(t.total.Txs) == 1
	for _, tx := range t.total.Txs {
		if t.out.IsJSON() {
			separator := ","
			if t.printed == 0 {
				separator = txsOpening
			}
			element, _ := json.Marshal(tx) // it has only plain fields
			fmt.Fprintf(w, "%s%s", separator, cli.Escape(string(element)))
		} else if showsAll || tx.failed() || tx.inDoubt() {
			fmt.Fprintf(w, "%s  %s\n", tx.ID, tx.statusText())
		}
		t.printed++
	}
	t.total.Txs = nil
	return w.Flush()
}

func (t *submitTally) printTotal() error {
	w := bufio.NewWriter(t.cmd.OutOrStdout())
	if t.out.IsJSON() {
		if t.printed == 0 {
			fmt.Fprint(w, txsOpening)
		}
		counts, _ := json.Marshal(t.total)
		fmt.Fprintf(w, "],%s\n", cli.Escape(strings.TrimPrefix(string(counts), "{")))
		return w.Flush()
	}

	fmt.Fprintf(w, "%d accepted, %d known already, %d refused", t.total.Accepted, t.total.Duplicate, t.total.Refused)
	if t.total.Expired > 0 {
		fmt.Fprintf(w, ", %d expired", t.total.Expired)
	}
	if t.total.Unanswered > 0 {
		fmt.Fprintf(w, ", %d unanswered", t.total.Unanswered)
	}
	if t.total.Unsent > 0 {
		fmt.Fprintf(w, "; %d not sent", t.total.Unsent)
	}
	fmt.Fprintln(w)
	printNote(w, t.total.Note)
	return w.Flush()
}
