package outcome

import (
	"cmp"
	"math"
	"slices"
	"time"

	"grapevine/testnet/report"
)

// commit is a part of a request, and when it was durable at all peers.
type commit struct {
	at         time.Duration
	txs, bytes int
}

// setRates computes the offered and the committed rates.
func (o *Outcome) setRates(f *TxFigures) {
	if o.LoadTime == 0 {
		return
	}
	offered := 0
	for _, q := range slices.Concat(o.Requests, o.Refusals) {
		offered += q.Bytes
	}
	f.OfferedBits = Figure(math.Round(8 * float64(offered) / o.LoadTime.Seconds()))

	commits := o.commits()
	var txs, bytes int
	for _, c := range commits {
		txs += c.txs
		bytes += c.bytes
	}
	seconds := max(o.LoadTime, commitTime(commits, bytes)).Seconds()
	f.CommittedTxs = report.Ratio(float64(txs), seconds)
	f.CommittedBits = Figure(math.Round(8 * float64(bytes) / seconds))
	f.CommittedShare = report.Ratio(float64(f.CommittedBits), float64(o.LinkRate))
}

// commits returns what has reached all peers that count for it, in order of time.
func (o *Outcome) commits() []commit {
	var commits []commit
	for _, q := range o.Requests {
		latency, counts := o.latencyAtAll(q)
		if at := q.At + latency; counts && at < o.End {
			commits = append(commits, commit{at, q.Txs, q.Bytes})
		}
	}
	slices.SortFunc(commits, func(a, b commit) int { return cmp.Compare(a.at, b.at) })
	return commits
}

// commitTime returns how long the network took to commit a number of bytes. It measures the middle nine tenths and
// extrapolates, so that a few late transactions do not count as a low throughput.
func commitTime(commits []commit, bytes int) time.Duration {
	reached := func(share float64) time.Duration {
		sum := 0
		for _, c := range commits {
			sum += c.bytes
			if float64(sum) >= share*float64(bytes) {
				return c.at
			}
		}
		return 0
	}
	return (reached(0.95) - reached(0.05)) * 10 / 9
}
