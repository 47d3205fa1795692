package bench

import (
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"

	"grapevine/testnet/report"
)

// generated matches a generated table of a document, below the comment with its name.
var generated = regexp.MustCompile(`(?m)^<!-- lab bench: (.+) -->\n\n(?:\|.*\n)*`)

// pageTables has the generated tables by their names.
var pageTables = map[string]func(io.Writer, []result) error{
	"transactions": writeTransactions,
	"blocks":       writeOverview,
	"published":    writePublished,
}

// updatePages rewrites the generated tables in Markdown files.
func updatePages(files []string, runs []result) error {
	for _, file := range files {
		old, err := os.ReadFile(file)
		var text string
		if err == nil {
			text, err = withTables(string(old), runs)
		}
		if err == nil && text != string(old) {
			err = os.WriteFile(file, []byte(text), 0o644)
		}
		if err != nil {
			return fmt.Errorf("writing the tables into %s: %w", file, err)
		}
	}
	return nil
}

// withTables returns a document with the tables of the given results.
func withTables(page string, runs []result) (_ string, err error) {
	runs = slices.DeleteFunc(slices.Clone(runs), func(r result) bool { return r.Unlisted })
	page = generated.ReplaceAllStringFunc(page, func(old string) string {
		name := generated.FindStringSubmatch(old)[1]
		write := pageTables[name]
		if write == nil {
			err = fmt.Errorf("there is no table %q", name)
			return old
		}
		var table strings.Builder
		_ = write(&table, runs) // a Builder never fails
		return fmt.Sprintf("<!-- lab bench: %s -->\n\n%s", name, &table)
	})
	return page, err
}

func writeTransactions(w io.Writer, runs []result) error {
	return report.WriteMarkdown(w, txColumns, 3, linesOf(runs, func(r result) bool { return r.Transactions }))
}

func writePublished(w io.Writer, runs []result) error {
	return report.WriteMarkdown(w, comparedColumns, 2, linesOf(runs, func(r result) bool { return r.Published != nil }))
}

// overviewProtocols are the columns of the overview.
var overviewProtocols = []string{"grapevine", "gossipsub-chunked", "gossipsub", "fabric-enhanced", "fabric"}

// writeOverview writes a table of blocks alone, with a row for each title and number of peers, and a column for each protocol. A figure is that
// of whole nodes where there is one.
func writeOverview(w io.Writer, runs []result) error {
	type cell struct{ head, protocol string }
	cells, heads := map[cell]line{}, []string(nil)
	for _, l := range linesOf(runs, func(r result) bool { return !r.Transactions && r.Published == nil }) {
		head := strings.TrimPrefix(l.of.Title, "Fabric's push: ")
		if growing, is := strings.CutPrefix(head, "growth: "); is {
			head = fmt.Sprintf("%s, %d peers", growing, l.Peers)
		}
		if !slices.Contains(heads, head) {
			heads = append(heads, head)
		}
		if at := (cell{head, l.Protocol}); cells[at].World != packets {
			cells[at] = l
		}
	}
	show := func(head, protocol string, format func(line) string) string {
		if l, ok := cells[cell{head, protocol}]; ok {
			return format(l)
		}
		return "–"
	}
	columns := []report.Column[string]{{Head: "block", Cell: func(head string) string { return head }}}
	for _, protocol := range overviewProtocols {
		columns = append(columns, report.Column[string]{Head: protocol, Cell: func(head string) string {
			return show(head, protocol, func(l line) string { return fmt.Sprintf("%s, %.1f ×", l.p99(), l.Redundancy) })
		}})
	}
	columns = append(columns, report.Column[string]{Head: "seeds", Cell: func(head string) string {
		var seeds []string
		for _, protocol := range overviewProtocols {
			seeds = append(seeds, show(head, protocol, line.seeds))
		}
		return strings.Join(seeds, " ")
	}})
	return report.WriteMarkdown(w, columns, 1, heads)
}
