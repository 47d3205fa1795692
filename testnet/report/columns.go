package report

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"grapevine/internal/text/amount"
)

// line is a row of the report's table: the figures of a block, or the totals.
type line struct {
	Block
	head, id, peers string // the cells that differ between a block and the totals
}

// latency formats a percentile. It returns unknown when there are no latencies.
func (l line) latency(ms float64) string {
	if !l.hasLatencies() {
		return unknown
	}
	return Figure(ms).duration()
}

// columns are the columns of the report's table.
var columns = []Column[line]{
	{Head: "height", Cell: func(l line) string { return l.head }},
	{Head: "id", Cell: func(l line) string { return l.id }, Spare: 4},
	{Head: "txs", Cell: func(l line) string { return strconv.Itoa(l.Txs) }},
	{Head: "bytes", Cell: func(l line) string { return Size(l.Bytes) }, Spare: 5},
	{Head: "peers", Cell: func(l line) string { return l.peers }},
	{Head: "p50", Cell: func(l line) string { return l.latency(l.P50) }},
	{Head: "p95", Cell: func(l line) string { return l.latency(l.P95) }, Spare: 1},
	{Head: "max", Cell: func(l line) string { return l.latency(l.Max) }},
	{Head: "hops", Cell: func(l line) string { return strconv.Itoa(l.HopMax) }, Spare: 2},
	{Head: "push", Cell: func(l line) string { return strconv.Itoa(l.Push) }},
	{Head: "shards", Cell: func(l line) string { return strconv.Itoa(l.Shards) }},
	{Head: "pull", Cell: func(l line) string { return strconv.Itoa(l.Pull) }},
	{Head: "catch-up", Cell: func(l line) string { return strconv.Itoa(l.Catchup) }},
	{Head: "waste", Cell: func(l line) string { return Figure(l.Waste).Times() }, Spare: 3},
	{Head: "shards in", Cell: func(l line) string { return strconv.Itoa(l.ShardsIn) }, Spare: 6},
	{Head: "from", Cell: func(l line) string { return Figure(l.ShardsFrom).Show("%.1f", 1) }, Spare: 6},
	{Head: "surplus", Cell: func(l line) string { return Size(l.ShardsVain) }, Spare: 6},
}

// shardColumns are the columns that a table omits when no peer received shards, as with small blocks.
var shardColumns = []string{"shards", "shards in", "from", "surplus"}

// WriteTable writes the report as a text table: a row for each block, the totals, and whether the
// ledgers agree. It omits columns that exceed the width in characters, and lists them below the table. A
// width of 0 means no limit.
func (r Report) WriteTable(w io.Writer, width int, t Total) error {
	if err := r.WriteBlocks(w, width, t); err != nil {
		return err
	}
	_, err := fmt.Fprintln(w, r.verdict())
	return err
}

// WriteBlocks is WriteTable without the line about the ledgers.
func (r Report) WriteBlocks(w io.Writer, width int, t Total) error {
	var lines []line
	for _, b := range r.Blocks {
		lines = append(lines, line{b, strconv.FormatUint(b.Height, 10), b.ID.Short(), r.reach(b)})
	}
	lines = append(lines, line{t.Block, "total", Count(t.Blocks, "block"), ""})
	shown := columns
	if t.ShardsIn == 0 && t.Shards == 0 {
		shown = slices.DeleteFunc(slices.Clone(columns), func(c Column[line]) bool { return slices.Contains(shardColumns, c.Head) })
	}
	return WriteAligned(w, width, shown, lines)
}

// reach says how many of those who were members when a block was made have accepted it.
func (r Report) reach(b Block) string {
	if b.Members == 0 {
		return fmt.Sprintf("%d/%d", b.Peers, r.Peers)
	}
	return fmt.Sprintf("%d/%d", b.Peers-b.Newcomers, b.Members)
}

// verdict says whether the compared ledgers agree, and lists the peers whose ledgers were not compared.
func (r Report) verdict() string {
	if r.Asked == 0 && len(r.Down) > 0 {
		return fmt.Sprintf("%s, height %d in the logs: the testnet is stopped, so no ledger was compared", Count(r.Peers, "peer"), r.Height)
	}

	peers, article, unasked := Count(r.Peers, "peer"), "the", ""
	if len(r.Down) > 0 {
		peers, article, unasked = fmt.Sprintf("%d of %s", r.Asked, peers), "their", " ("+subject(r.Down, "was", "were")+" not asked)"
	}
	result := article + " ledgers agree"
	switch {
	case r.Fork > 0:
		result = strings.ToUpper(fmt.Sprintf("%s ledgers have forked at height %d", article, r.Fork))
	case len(r.Behind) > 0:
		result = subject(r.Behind, "is", "are") + " behind, on the same chain"
	case !r.Agree:
		result = strings.ToUpper(article + " ledgers do not agree")
	case r.Asked == 1:
		result = "its ledger was compared with no other"
	}
	return fmt.Sprintf("%s, height %d: %s%s", peers, r.Height, result, unasked)
}

// subject lists peers, followed by the fitting form of a verb: "peers 1, 2 and 5 were".
func subject(peers []int, singular, plural string) string {
	last := len(peers) - 1
	if last == 0 {
		return fmt.Sprintf("peer %d %s", peers[0], singular)
	}
	var others []string
	for _, p := range peers[:last] {
		others = append(others, strconv.Itoa(p))
	}
	return fmt.Sprintf("peers %s and %d %s", strings.Join(others, ", "), peers[last], plural)
}

// Count returns a number with a noun, which gets a plural s if necessary: 1 peer, 2 peers.
func Count(n int, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return fmt.Sprintf("%d %s", n, noun)
}

// Size formats a number of bytes with a binary unit: 12.3 KiB.
func Size(n int) string {
	switch {
	case n >= 1<<30:
		return fmt.Sprintf("%.1f GiB", float64(n)/(1<<30))
	case n >= 1<<20:
		return fmt.Sprintf("%.1f MiB", float64(n)/(1<<20))
	case n >= 1<<10:
		return fmt.Sprintf("%.1f KiB", float64(n)/(1<<10))
	}
	return fmt.Sprintf("%d B", n)
}

// Column is a column of a table whose rows have the type T.
type Column[T any] struct {
	Head string             // the heading
	Cell func(row T) string // returns the cell of a row
	Left bool               // aligned left; otherwise right
	// Spare determines which columns are omitted when the table is too wide: those with the highest
	// number first. Columns with 0 are never omitted.
	Spare int
}

// gap separates two columns.
const gap = "  "

// WriteAligned writes a text table with aligned columns. While the table exceeds the width in characters,
// it omits columns in the order of Column.Spare. It lists the omitted columns below the table. A width of
// 0 means no limit.
func WriteAligned[T any](w io.Writer, width int, columns []Column[T], rows []T) error {
	shown, omitted := slices.Clone(columns), []string(nil)
	lines, widths := layout(shown, rows)
	for width > 0 && total(widths) > width {
		next := slices.MaxFunc(shown, func(a, b Column[T]) int { return cmp.Compare(a.Spare, b.Spare) })
		if next.Spare == 0 {
			break
		}
		shown = slices.DeleteFunc(shown, func(c Column[T]) bool { return c.Spare == next.Spare })
		lines, widths = layout(shown, rows)
	}
	for _, c := range columns {
		if !slices.ContainsFunc(shown, func(s Column[T]) bool { return s.Head == c.Head }) {
			omitted = append(omitted, c.Head)
		}
	}
	var b strings.Builder
	for _, cells := range lines {
		for i, c := range shown {
			pad := strings.Repeat(" ", widths[i]-utf8.RuneCountInString(cells[i]))
			if c.Left {
				cells[i] += pad
			} else {
				cells[i] = pad + cells[i]
			}
		}
		b.WriteString(strings.TrimRight(strings.Join(cells, gap), " ") + "\n")
	}
	if len(omitted) > 0 {
		fmt.Fprintf(&b, "(in %d columns without %s)\n", width, strings.Join(omitted, ", "))
	}
	_, err := io.WriteString(w, b.String())
	return err
}

// layout returns a table's cells by rows, and the widths of its columns in characters.
func layout[T any](columns []Column[T], rows []T) (lines [][]string, widths []int) {
	lines, widths = Cells(columns, rows), make([]int, len(columns))
	for _, cells := range lines {
		for i, cell := range cells {
			widths[i] = max(widths[i], utf8.RuneCountInString(cell))
		}
	}
	return lines, widths
}

// total returns the width of a table from the widths of its columns.
func total(widths []int) int {
	sum := -len(gap)
	for _, w := range widths {
		sum += w + len(gap)
	}
	return sum
}

// WriteMarkdown writes a table in Markdown. The first left columns are aligned left, the others right.
func WriteMarkdown[T any](w io.Writer, columns []Column[T], left int, rows []T) error {
	lines := Cells(columns, rows)
	rule := make([]string, len(columns))
	for i := range rule {
		rule[i] = "---:" // aligned right
		if i < left {
			rule[i] = "---"
		}
	}
	for _, cells := range append([][]string{lines[0], rule}, lines[1:]...) {
		if _, err := fmt.Fprintf(w, "| %s |\n", strings.Join(cells, " | ")); err != nil {
			return err
		}
	}
	return nil
}

// Cells returns a table's cells by rows. The first row has the headings.
func Cells[T any](columns []Column[T], rows []T) [][]string {
	lines := make([][]string, 1+len(rows))
	for _, c := range columns {
		lines[0] = append(lines[0], c.Head)
		for i, row := range rows {
			lines[1+i] = append(lines[1+i], c.Cell(row))
		}
	}
	return lines
}

// Figure is a number, or NaN if the number is unknown. In JSON an unknown figure is null.
type Figure float64

// Ratio returns a/b, rounded to six decimal places; unknown if b is 0. So a coverage with one missed peer
// in a million is still less than 1.
func Ratio(a, b float64) Figure {
	if b == 0 {
		return Figure(math.NaN())
	}
	return Figure(math.Round(a/b*1e6) / 1e6)
}

// Known says whether the figure is a number.
func (f Figure) Known() bool { return !math.IsNaN(float64(f)) }

// String formats the figure without an exponent.
func (f Figure) String() string { return strconv.FormatFloat(float64(f), 'f', -1, 64) }

// MarshalJSON implements json.Marshaler.
func (f Figure) MarshalJSON() ([]byte, error) {
	if !f.Known() {
		return []byte("null"), nil
	}
	return json.Marshal(float64(f))
}

// UnmarshalJSON implements json.Unmarshaler.
func (f *Figure) UnmarshalJSON(text []byte) error {
	if string(text) == "null" {
		*f = Figure(math.NaN())
		return nil
	}
	return json.Unmarshal(text, (*float64)(f))
}

// unknown is the cell of an unknown figure.
const unknown = "–"

// Show multiplies the figure by a factor, and formats the product with a verb of package fmt.
func (f Figure) Show(format string, factor float64) string {
	if !f.Known() {
		return unknown
	}
	return fmt.Sprintf(format, float64(f)*factor)
}

// Millis formats a time in milliseconds.
func (f Figure) Millis() string { return f.Show("%.1f ms", 1) }

// duration formats a number of milliseconds in the unit that fits it.
func (f Figure) duration() string {
	if !f.Known() {
		return unknown
	}
	return amount.FormatMillis(float64(f))
}

// Times formats a ratio.
func (f Figure) Times() string { return f.Show("%.2f", 1) }

// Count formats a whole number.
func (f Figure) Count() string { return f.Show("%.0f", 1) }

// Percent formats a share in per cent. It rounds down, so only the share 1 gives 100 %.
func (f Figure) Percent() string {
	const tolerance = 1e-6 // for rounding errors of the product
	return Figure(math.Floor(float64(f)*1000+tolerance)/1000).Show("%.1f %%", 100)
}

// Size formats a number of bytes with a binary unit.
func (f Figure) Size() string {
	if !f.Known() {
		return unknown
	}
	return Size(int(f))
}
