package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"grapevine/api/apipb"
	"grapevine/block"
	"grapevine/cmd/internal/cli"
	"grapevine/internal/ordering/cutting"
	"grapevine/internal/text/amount"
	"grapevine/testnet/ledgers"
	"grapevine/testnet/traffic"
)

// loadOptions has the flags that peer tx load and peer testnet load have in common.
type loadOptions struct {
	load     traffic.Load
	timeout  time.Duration
	keyPaths []string
}

func loadFlags(cmd *cobra.Command) *loadOptions {
	o := &loadOptions{load: traffic.Load{Size: 250}}
	cmd.Flags().Float64Var(&o.load.Rate, "rate", 100, "transactions per second")
	cmd.Flags().DurationVar(&o.load.Duration, "duration", 10*time.Second, "how long transactions are submitted")
	cmd.Flags().Var(cli.Size(&o.load.Size), "size", "size of each payload")
	cmd.Flags().IntVar(&o.load.Senders, "senders", 100, "number of signing keys, which are used in turn")
	cmd.Flags().Var(cli.Paths(&o.keyPaths), "key", "key file that signs, for a network with writers; repeat the flag for several; none: the number of keys in --senders")
	cmd.Flags().DurationVar(&o.timeout, "timeout", 30*time.Second, "time limit for a transaction, within which it is retried")
	cmd.PreRunE = o.check
	return o
}

// check returns an error if the load has no transaction, or more than can be counted.
func (o *loadOptions) check(*cobra.Command, []string) error {
	load := o.load
	if load.Rate <= 0 || load.Duration <= 0 || load.Senders < 1 {
		return cli.Usagef("--rate %v, --duration %v, --senders %d: want each to be more than zero", load.Rate, load.Duration, load.Senders)
	}

	count := load.Rate * load.Duration.Seconds()
	if math.IsNaN(count) || count >= math.MaxInt64 {
		return cli.Usagef("--rate %v for --duration %v is more than can be counted: want a lower rate, such as 1000", load.Rate, load.Duration)
	}
	if count < 1 {
		return cli.Usagef("--rate %v for --duration %v is less than one transaction: increase one of them", load.Rate, load.Duration)
	}
	return nil
}

// run submits the load to peers, and prints the result. Status is that of one of them, and logPath is the file for the IDs of
// acknowledged transactions.
func (o *loadOptions) run(cmd *cobra.Command, out *cli.Output, peers []traffic.Peer, status *apipb.GetStatusResponse, logPath string) error {
	if maxPayload := int(status.Limits.GetMaxTxBytes()) - block.TxOverhead; o.load.Size > maxPayload {
		return cli.Usagef("--size is %d: the network accepts payloads of at most %d bytes", o.load.Size, maxPayload)
	}
	if err := o.loadKeys(); err != nil {
		return err
	}
	sender, closeLog, err := loggingSender(peers, o.timeout, logPath)
	if err != nil {
		return err
	}
	res, err := runLoad(cmd.Context(), o.load, sender, status)
	if err := errors.Join(err, closeLog()); err != nil {
		return err
	}
	if err := out.Print(cmd, res, func(w io.Writer) { loadTable(w, res) }); err != nil {
		return err
	}
	if res.Refused > 0 {
		return cli.Refused(res.Err())
	}
	return res.Err()
}

// loadKeys makes the files of --key the signing keys, if there are any.
func (o *loadOptions) loadKeys() error {
	if len(o.keyPaths) > 0 {
		o.load.Keys = nil
	}
	for _, path := range o.keyPaths {
		key, err := loadKey(path)
		if err != nil {
			return err
		}
		o.load.Keys = append(o.load.Keys, key)
	}
	return nil
}

// loggingSender returns a Sender that appends the IDs of acknowledged transactions to a file, and a function that closes the file.
func loggingSender(peers []traffic.Peer, timeout time.Duration, path string) (*traffic.Sender, func() error, error) {
	log, err := traffic.OpenLog(path)
	if err != nil {
		return nil, nil, err
	}
	var logErr error
	s := &traffic.Sender{Peers: peers, Patience: timeout, Acknowledged: func(ids []block.ID) {
		logErr = errors.Join(logErr, log.Add(ids))
	}}
	closeLog := func() error { return errors.Join(logErr, log.Close()) }
	return s, closeLog, nil
}

// runLoad submits a load, with the genesis ID and the limits that a peer's status has.
func runLoad(ctx context.Context, load traffic.Load, sender *traffic.Sender, status *apipb.GetStatusResponse) (res traffic.Result, err error) {
	if load.Genesis, err = block.ParseID(status.GenesisId); err != nil {
		return res, err
	}
	load.Sender = sender
	followCtx, stopFollowing := context.WithCancel(ctx)
	defer stopFollowing()
	load.Expiry = sender.Follow(followCtx, status) // the expiry grows with the chain's height
	load.SignAhead = min(load.Duration, signAhead(status.Limits.GetMaxLifetime()))
	signing, offering := cli.NewProgress("signing"), cli.NewProgress("offering")
	hasBegun := atomic.Bool{}
	load.Signed = func(signed, total int) {
		if !hasBegun.Load() {
			signing.Update(signed, total, "transactions")
		}
	}
	load.Progress = func(offered, total int) {
		hasBegun.Store(true)
		offering.Update(offered, total, "transactions")
	}
	defer offering.End()
	return load.Run(ctx)
}

// awaitIdle waits until the peers' pools are empty and all peers are at the same height. It ends the progress bar.
func awaitIdle(ctx context.Context, bar *cli.Progress, peers []ledgers.Peer, timeout time.Duration) error {
	defer bar.End()
	peak := uint32(1) // largest number of waiting transactions so far
	return ledgers.Quiet(ctx, peers, timeout, func(waiting uint32) {
		peak = max(peak, waiting)
		bar.Update(int(peak-waiting), int(peak), fmt.Sprintf("(%d transactions wait)", waiting))
	})
}

// signAhead returns how long before their due time transactions can be signed, given their maximum lifetime in blocks. In this time
// there are blocks for half of the lifetime at most, if they are not full, or if there are ten a second.
func signAhead(lifetime uint64) time.Duration {
	const minInterval = 100 * time.Millisecond // between blocks
	interval, burst := cutting.Sustained(lifetime)
	return time.Duration(min(lifetime/2-min(burst, lifetime/2), 1_000_000)) * min(interval, minInterval)
}

func loadTable(w io.Writer, r traffic.Result) {
	fmt.Fprintf(w, "offered\t%d\naccepted\t%d\nrefused\t%d\nnever answered\t%d\n", r.Offered, r.Accepted, r.Refused, r.Failed)
	fmt.Fprintf(w, "retried requests\t%d\noffered late\t%d\n", r.Retried, r.Late)
	fmt.Fprintf(w, "time\t%s\nrate\t%.1f accepted/s\n", amount.FormatMillis(1000*r.Seconds), r.Rate)
	after := "–"
	if r.Failed < r.Offered {
		after = fmt.Sprintf("p50 %s, p95 %s, max %s", amount.FormatMillis(r.P50), amount.FormatMillis(r.P95), amount.FormatMillis(r.Max))
	}
	fmt.Fprintf(w, "acknowledged after\t%s\n", after)
}
