package bench

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"grapevine/testnet/outcome"
	"grapevine/testnet/report"
)

// line is a row with its run.
type line struct {
	of *result
	row
}

// linesOf returns the rows of the runs that a function selects.
func linesOf(runs []result, selects func(result) bool) []line {
	var lines []line
	for i, r := range runs {
		for _, x := range r.Rows {
			if selects(r) {
				lines = append(lines, line{&runs[i], x})
			}
		}
	}
	return lines
}

// seconds formats a latency in milliseconds.
func seconds(f outcome.Figure) string { return f.Show("%.2f s", 0.001) }

// span formats the range of a figure, multiplied by a factor. It returns "" if the row has none.
func (r row) span(name string, factor float64) string {
	v, ok := r.Ranges[name]
	if !ok {
		return ""
	}
	return fmt.Sprintf(" (%s–%s)", v[0].Show("%.2f", factor), v[1].Show("%.2f", factor))
}

func (r row) p99() string        { return seconds(r.P99) + r.span("p99_ms", 0.001) }
func (r row) redundancy() string { return r.Redundancy.Times() + r.span("redundancy", 1) }

// seeds formats the number of seeds. A dagger marks seeds that were used for tuning.
func (r row) seeds() string {
	if r.Seed <= lastTuningSeed {
		return fmt.Sprint(r.Seeds, "†")
	}
	return fmt.Sprint(r.Seeds)
}

var (
	worldColumn = report.Column[line]{Head: "world", Cell: func(l line) string { return l.of.World }}
	seedsColumn = report.Column[line]{Head: "seeds", Cell: line.seeds}
)

// txColumns are the columns of a table of users' transactions.
var txColumns = []report.Column[line]{
	{Head: "network and load", Cell: func(l line) string { return l.of.Title }},
	{Head: "protocol", Cell: func(l line) string { return l.Protocol }},
	worldColumn,
	{Head: "own peer, p50", Cell: func(l line) string { return seconds(txsOf(l.Row).OwnP50) }},
	{Head: "all peers, p50", Cell: func(l line) string { return seconds(txsOf(l.Row).AllP50) + l.span("all_p50_ms", 0.001) }},
	{Head: "all peers, p99", Cell: func(l line) string { return seconds(txsOf(l.Row).AllP99) + l.span("all_p99_ms", 0.001) }},
	{Head: "drift", Cell: func(l line) string { return txsOf(l.Row).Drift.Times() + l.span("tx_drift", 1) }},
	{Head: "copies", Cell: func(l line) string { return txsOf(l.Row).Copies.Times() + l.span("copies", 1) }},
	seedsColumn,
}

// comparedColumns are the columns of a table with published figures.
var comparedColumns = []report.Column[line]{
	{Head: "network", Cell: func(l line) string { return l.of.Published.Network }},
	worldColumn,
	{Head: "p50", Cell: func(l line) string { return seconds(l.P50) }},
	{Head: "p99", Cell: line.p99},
	{Head: "copies", Cell: line.redundancy},
	seedsColumn,
	{Head: "published p99", Cell: func(l line) string { return seconds(l.of.Published.P99) }},
	{Head: "published copies", Cell: func(l line) string { return l.of.Published.Redundancy.Times() }},
	{Head: "lower bound", Cell: func(l line) string { return seconds(l.of.Published.Bound) }},
}

// blockColumns returns the columns of a table with all figures of blocks.
func blockColumns() []report.Column[line] {
	var columns []report.Column[line]
	for _, c := range outcome.Columns {
		columns = append(columns, report.Column[line]{Head: c.Head, Cell: func(l line) string { return c.Cell(l.Row) }})
	}
	return append(columns, seedsColumn)
}

// writeTables writes a Markdown table for each title, below the commands that produce its rows.
func writeTables(w io.Writer, runs []result) error {
	for len(runs) > 0 {
		first := runs[0]
		n := slices.IndexFunc(runs, func(r result) bool { return r.Title != first.Title })
		if n < 0 {
			n = len(runs)
		}
		fmt.Fprintf(w, "\n**%s**\n\n", first.Title)
		for _, r := range runs[:n] {
			fmt.Fprintf(w, "    lab %s%s\n", r.commandLine(), seedFlag(r))
		}
		fmt.Fprintln(w)
		columns, left := blockColumns(), 2
		if first.Transactions {
			columns = txColumns[1:]
		} else if first.Published != nil {
			columns = comparedColumns
		}
		if err := report.WriteMarkdown(w, columns, left, withParts(linesOf(runs[:n], func(result) bool { return true }))); err != nil {
			return err
		}
		runs = runs[n:]
	}
	return nil
}

// seedFlag returns the seeds of a run's rows, for its command line.
func seedFlag(r result) string {
	var spans []string
	for _, x := range r.Rows {
		span := fmt.Sprint(x.Seed)
		if x.Seeds > 1 {
			span += fmt.Sprintf(" (to %d)", x.Seed+uint64(x.Seeds)-1)
		}
		if !slices.Contains(spans, span) {
			spans = append(spans, span)
		}
	}
	if len(spans) == 0 {
		return ""
	}
	return " --seed " + strings.Join(spans, " or ")
}

// withParts returns each line of blocks alone followed by its parts.
func withParts(lines []line) []line {
	var out []line
	for _, l := range lines {
		out = append(out, l)
		for _, part := range l.Parts {
			if !l.of.Transactions && l.of.Published == nil {
				out = append(out, line{l.of, row{Row: part, Seeds: l.Seeds}})
			}
		}
	}
	return out
}
