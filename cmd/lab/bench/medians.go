package bench

import (
	"math"
	"slices"
	"strings"

	"grapevine/testnet/outcome"
)

// measured is the result of a task.
type measured struct {
	rows     []row
	breaches []string
	seconds  float64 // of processor time for one seed
}

// unknown is a figure that is not known.
var unknown = outcome.Figure(math.NaN())

// txsOf returns the figures of a row's transactions, which are unknown if it has none.
func txsOf(r outcome.Row) outcome.TxFigures {
	if r.Txs == nil {
		return outcome.TxFigures{OwnP50: unknown, OwnP99: unknown, AllP50: unknown, AllP99: unknown, Drift: unknown, Copies: unknown}
	}
	return *r.Txs
}

// figuresOf returns a row's figures by their names.
func figuresOf(r *outcome.Row) map[string]*outcome.Figure {
	all := map[string]*outcome.Figure{
		"coverage": &r.Coverage, "p50_ms": &r.P50, "p90_ms": &r.P90, "p99_ms": &r.P99, "max_ms": &r.Max, "bytes_per_peer": &r.BytesPerPeer,
		"redundancy": &r.Redundancy, "duplicates": &r.Duplicates, "idle_bytes": &r.Idle, "busiest_upload": &r.Busiest, "orderer_upload": &r.Orderer,
		"hop_max": &r.HopMax, "drift": r.Drift, "standstill_ms": r.Standstill, "noticed_ms": r.Noticed, "estimated": r.Estimated,
	}
	if t := r.Txs; t != nil {
		all["own_p50_ms"], all["own_p99_ms"], all["all_p50_ms"], all["all_p99_ms"] = &t.OwnP50, &t.OwnP99, &t.AllP50, &t.AllP99
		all["tx_drift"], all["copies"] = &t.Drift, &t.Copies
		all["committed_bits_per_s"] = &t.CommittedBits
		all["committed_txs_per_s"] = &t.CommittedTxs
		all["committed_share"] = &t.CommittedShare
	}
	return all
}

// ranged are the figures whose ranges are committed.
var ranged = []string{"p99_ms", "redundancy", "all_p50_ms", "all_p99_ms", "tx_drift", "copies"}

// medians combines the samples of consecutive seeds. Each figure is the median of its own; of an even number, the greater one.
func medians(samples []sample, source string) measured {
	var m measured
	for _, s := range samples {
		m.breaches, m.seconds = append(m.breaches, s.Breaches...), m.seconds+s.Seconds/float64(len(samples))
	}
	for i := range samples[0].Rows {
		var rows []outcome.Row
		for _, s := range samples {
			rows = append(rows, s.Rows[i])
		}
		r := medianRow(rows)
		r.Source = source
		m.rows = append(m.rows, r)
	}
	return m
}

// medianRow combines the rows of one protocol. It changes the figures to which the first one points.
func medianRow(rows []outcome.Row) row {
	out := row{Row: rows[0], Seeds: len(rows)}
	if len(rows) == 1 {
		return out
	}
	var traces []string
	values := map[string][]outcome.Figure{}
	for _, r := range rows {
		traces = append(traces, r.Trace)
		for name, f := range figuresOf(&r) {
			if f != nil && f.Known() {
				values[name] = append(values[name], *f)
			}
		}
		out.LeaderChanges = max(out.LeaderChanges, r.LeaderChanges)
		if out.Txs != nil {
			out.Txs.Reordered = max(out.Txs.Reordered, txsOf(r).Reordered)
			out.Txs.Backlog = max(out.Txs.Backlog, txsOf(r).Backlog)
			out.Txs.Refused = max(out.Txs.Refused, txsOf(r).Refused)
		}
	}
	out.Loads = nil
	out.Parts, out.Trace, out.Ranges = nil, strings.TrimSpace(strings.Join(traces, " ")), map[string][2]outcome.Figure{}
	for name, f := range figuresOf(&out.Row) {
		if v := values[name]; f != nil && len(v) > 0 {
			slices.Sort(v)
			if *f = v[len(v)/2]; slices.Contains(ranged, name) {
				out.Ranges[name] = [2]outcome.Figure{v[0], v[len(v)-1]}
			}
		}
	}
	return out
}
