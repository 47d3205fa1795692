package outcome

import (
	"math"
	"slices"
	"strconv"
	"time"

	"grapevine/dissemination/arrival"
	"grapevine/testnet/report"
)

// TxFigures are the end-to-end figures of users' transactions. Latencies are in milliseconds from the client's request, and their percentiles
// are by nearest rank over all acknowledged transactions. A transaction that never becomes durable counts until the end of the run.
type TxFigures struct {
	Acknowledged int `json:"acknowledged"`
	Refused      int `json:"refused"` // transactions that were refused or got no answer; they have no latency
	// OwnP50 and OwnP99 are the latencies until a transaction is durable at the peer to which it was submitted.
	OwnP50 Figure `json:"own_p50_ms"`
	OwnP99 Figure `json:"own_p99_ms"`
	// AllP50 and AllP99 are the latencies until a transaction is durable at the last peer. Malicious peers do not count, nor do those that
	// were down while the transaction was on its way to them, or that are still cut off at the end.
	AllP50 Figure `json:"all_p50_ms"`
	AllP99 Figure `json:"all_p99_ms"`
	// Drift is AllP99 of the last quarter of the transactions, divided by that of the first quarter.
	Drift Figure `json:"drift"`
	// Copies is all bytes that the peers received, divided by the bytes of one body for each delivery of a block.
	Copies Figure `json:"copies"`

	// OfferedBits is the rate of all submitted transactions, in bits per second.
	OfferedBits Figure `json:"offered_bits_per_s,omitzero"`
	// CommittedBits and CommittedTxs are what became durable at all peers, per second of the load. If the network needed
	// longer than the load lasted, they are per second of that time.
	CommittedBits Figure `json:"committed_bits_per_s,omitzero"`
	CommittedTxs  Figure `json:"committed_txs_per_s,omitzero"`
	// CommittedShare is CommittedBits divided by the links' rate: see scenario.Plan.LinkRate.
	CommittedShare Figure `json:"committed_share,omitzero"`
	// Reordered is the number of transactions that a later one has overtaken, which the same key signed and the same
	// peer accepted.
	Reordered int `json:"reordered"`
	Backlog   int `json:"backlog"` // see Outcome.Backlog
}

// txFigures computes Row.Txs.
func (o *Outcome) txFigures() *TxFigures {
	if len(o.Requests) == 0 && o.Refused == 0 {
		return nil
	}
	f := &TxFigures{Refused: o.Refused, Backlog: o.Backlog, Copies: o.copies()}
	for _, q := range o.Requests {
		f.Acknowledged += q.Txs
		f.Reordered += q.Reordered
	}
	o.setRates(f)

	var own, all, first, last report.Spread
	quarter, number := f.Acknowledged/4, 0
	for _, q := range o.Requests {
		atOwn, ownCounts := o.latency(q, q.Peer)
		atAll, allCounts := o.latencyAtAll(q)
		for range q.Txs {
			addIf(&own, ownCounts, atOwn)
			addIf(&all, allCounts, atAll)
			addIf(&first, allCounts && number < quarter, atAll)
			addIf(&last, allCounts && number >= f.Acknowledged-quarter, atAll)
			number++
		}
	}
	f.OwnP50, f.OwnP99, f.AllP50, f.AllP99 = own.Rank(50), own.Rank(99), all.Rank(50), all.Rank(99)
	f.Drift = report.Ratio(float64(last.Rank(99)), float64(first.Rank(99)))
	return f
}

func addIf(s *report.Spread, counts bool, latency time.Duration) {
	if counts {
		s.Add(arrival.Unknown, latency)
	}
}

// latency returns the time from a request until its transactions were durable at a peer, and whether this peer counts for them.
func (o *Outcome) latency(q Request, peer int) (_ time.Duration, counts bool) {
	p := &o.Peers[peer]
	at, arrived := o.End, q.Height > 0 && q.Height <= uint64(len(p.Durable))
	if arrived {
		at = p.Durable[q.Height-1]
	}
	wasDown := slices.ContainsFunc(p.Downtime, func(s Span) bool { return s.From <= at && q.At < s.To })
	return at - q.At, !p.Hostile && !wasDown && (arrived || p.Alive)
}

// latencyAtAll returns the greatest latency of a request at the peers that count, and whether there are any.
func (o *Outcome) latencyAtAll(q Request) (longest time.Duration, counts bool) {
	for peer := range o.Peers {
		if d, ok := o.latency(q, peer); ok {
			longest, counts = max(longest, d), true
		}
	}
	return longest, counts
}

// copies computes TxFigures.Copies. Unlike Row.Redundancy it includes the times without a block in flight, in which transactions spread.
func (o *Outcome) copies() Figure {
	var received, bodies int64
	for _, p := range o.Peers {
		received += p.Received
	}
	for _, d := range o.Deliveries() {
		bodies += int64(o.Blocks[d.Block].Bytes)
	}
	return report.Ratio(float64(received), float64(bodies))
}

// TxColumns are the columns of a table of runs with users' transactions. Each row must have Txs.
var TxColumns = slices.Concat(runColumns[:3], []report.Column[Row]{
	{Head: "txs", Cell: func(r Row) string { return strconv.Itoa(r.Txs.Acknowledged) }, Spare: 4},
	{Head: "refused", Cell: func(r Row) string { return strconv.Itoa(r.Txs.Refused) }},
	{Head: "own p50", Cell: func(r Row) string { return r.Txs.OwnP50.Millis() }, Spare: 5},
	{Head: "own p99", Cell: func(r Row) string { return r.Txs.OwnP99.Millis() }, Spare: 5},
	{Head: "all p50", Cell: func(r Row) string { return r.Txs.AllP50.Millis() }},
	{Head: "all p99", Cell: func(r Row) string { return r.Txs.AllP99.Millis() }},
	{Head: "drift", Cell: func(r Row) string { return r.Txs.Drift.Times() }, Spare: 3},
	{Head: "copies", Cell: func(r Row) string { return r.Txs.Copies.Times() }},
	{Head: "committed", Cell: func(r Row) string { return r.Txs.CommittedBits.Show("%.2f Mbit/s", 1e-6) }},
	{Head: "of link", Cell: func(r Row) string { return r.Txs.CommittedShare.Show("%.1f %%", 100) }, Spare: 1},
	{Head: "reordered", Cell: func(r Row) string { return strconv.Itoa(r.Txs.Reordered) }, Spare: 2},
	leadersColumn,
})

// txBounds checks the scenario's bounds on the figures of users' transactions.
func (j *judge) txBounds(f *TxFigures) {
	c := j.plan.Checks
	if f == nil {
		unknown := Figure(math.NaN())
		f = &TxFigures{AllP99: unknown, OwnP99: unknown, Drift: unknown, Copies: unknown}
	}
	j.atMost("p99 from the request until durable at all peers", f.AllP99, millis(c.AllP99), " ms")
	j.atMost("p99 from the request until durable at its own peer", f.OwnP99, millis(c.OwnP99), " ms")
	j.atMost("drift of the transactions (the last quarter's p99 over the first's)", f.Drift, Figure(c.TxDrift), "")
	j.atMost("copies (bytes received per committed byte)", f.Copies, Figure(c.Copies), "")
	if c.InOrder && f.Reordered > 0 {
		j.breach("%s overtaken by a later one of the same sender: want none", report.Count(f.Reordered, "transaction"))
	}
	if f.Refused > 0 && len(j.plan.Faults) == 0 && c.AllP99+c.OwnP99 > 0 { // a network could meet the bounds by refusing the load
		j.breach("%s refused in a run without faults: want none", report.Count(f.Refused, "transaction"))
	}
}

// backlog checks that the network had committed all acknowledged transactions when the run's time was up.
func (j *judge) backlog() {
	if j.o.Backlog > 0 {
		j.breach("the run ended at %v with a backlog of %s, still pending and not lost: "+
			"want a lower load, or a longer run (checks.reach, duration)",
			j.o.End.Round(time.Second/10), report.Count(j.o.Backlog, "acknowledged transaction"))
	}
}
