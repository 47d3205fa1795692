package leaderfaults

import (
	"fmt"
	"io"
	"slices"
	"strconv"
	"time"

	"grapevine/testnet/report"
)

// MaxWait bounds the slowest transaction of 99 in 100 faults.
const MaxWait = 5 * time.Second

// maxNextBlock bounds the median of Fault.NextBlock.
var maxNextBlock = map[Kind]time.Duration{Killed: 1500 * time.Millisecond, Stopped: 300 * time.Millisecond}

// Result is the result of a run.
type Result struct {
	Faults []Fault
	// Waits has the time from each transaction's first submission until it was at all peers that are no orderers, ascending.
	Waits []time.Duration
	// Problems has the violations of safety: lost transactions, ledgers that differ, a history that is not linearizable.
	Problems   []string
	Blocks     uint64
	Operations int           // of the history; zero: it was not checked
	Checked    time.Duration // how long that took
}

// addLatencies sets Waits, and the slowest transaction of each fault.
func (r *Result) addLatencies(waits []wait) {
	for _, w := range waits {
		r.Waits = append(r.Waits, w.to-w.from)
		for i := range r.Faults {
			f, isLast := &r.Faults[i], i == len(r.Faults)-1
			if w.to > f.began && (isLast || w.from < r.Faults[i+1].began) {
				f.Slowest = max(f.Slowest, w.to-w.from)
			}
		}
	}
	slices.Sort(r.Waits)
}

// Percentile returns the least value of an ascending list that p in 100 values do not exceed, or zero.
func Percentile(sorted []time.Duration, p int) time.Duration {
	if len(sorted) == 0 {
		return 0
	}
	return sorted[(len(sorted)*p+99)/100-1]
}

// row has the figures of one kind of fault, ascending.
type row struct {
	kind               Kind
	nextBlock, slowest []time.Duration
	late, missed       int
}

func (r *Result) rows() (rows []row) {
	for _, kind := range Kinds() {
		x := row{kind: kind}
		for _, f := range r.Faults {
			if f.Kind != kind {
				continue
			}
			x.nextBlock, x.slowest = append(x.nextBlock, f.NextBlock), append(x.slowest, f.Slowest)
			if f.Slowest > MaxWait {
				x.late++
			}
			if f.Missed {
				x.missed++
			}
		}
		if len(x.slowest) > 0 {
			slices.Sort(x.nextBlock)
			slices.Sort(x.slowest)
			rows = append(rows, x)
		}
	}
	return rows
}

// Breaches returns the Problems, and the bounds of time that the run has exceeded.
func (r *Result) Breaches() []string {
	breaches, late := slices.Clone(r.Problems), 0
	for _, x := range r.rows() {
		late += x.late
		if most, ok := maxNextBlock[x.kind]; ok && Percentile(x.nextBlock, 50) > most {
			breaches = append(breaches, fmt.Sprintf("%s: the next block took %s in the median, want at most %v", x.kind, seconds(x.nextBlock, 50), most))
		}
		if 2*x.missed > len(x.slowest) {
			breaches = append(breaches, fmt.Sprintf("%s: the fault did not take effect in %d of %d cases, so they show nothing", x.kind, x.missed, len(x.slowest)))
		}
	}
	if 100*late > len(r.Faults) {
		breaches = append(breaches, fmt.Sprintf("in %d of %d cases a transaction took more than %v, want at most 1 in 100", late, len(r.Faults), MaxWait))
	}
	return breaches
}

func seconds(sorted []time.Duration, percentile int) string {
	return fmt.Sprintf("%.2f s", Percentile(sorted, percentile).Seconds())
}

var columns = []report.Column[row]{
	{Head: "the leader is", Left: true, Cell: func(x row) string { return string(x.kind) }},
	{Head: "cases", Cell: func(x row) string { return strconv.Itoa(len(x.slowest)) }},
	{Head: "next block, median", Cell: func(x row) string { return seconds(x.nextBlock, 50) }},
	{Head: "at most", Cell: func(x row) string { return seconds(x.nextBlock, 100) }},
	{Head: "slowest transaction, median", Cell: func(x row) string { return seconds(x.slowest, 50) }},
	{Head: "at most", Cell: func(x row) string { return seconds(x.slowest, 100) }},
	{Head: "cases over 5 s", Cell: func(x row) string { return strconv.Itoa(x.late) }},
}

// Write writes the figures, with a table in Markdown.
func (r *Result) Write(w io.Writer) error {
	rows, missed := r.rows(), 0
	for _, x := range rows {
		missed += x.missed
	}
	if err := report.WriteMarkdown(w, columns, 1, rows); err != nil {
		return err
	}
	_, err := fmt.Fprintf(w, "\n%d transactions in %d blocks took %s (median), %s (99 of 100), %s (longest).\n"+
		"Faults that did not take effect: %d.\nPorcupine checked %d operations in %.1f s. Violations of safety: %d.\n",
		len(r.Waits), r.Blocks, seconds(r.Waits, 50), seconds(r.Waits, 99), seconds(r.Waits, 100), missed, r.Operations, r.Checked.Seconds(), len(r.Problems))
	return err
}
