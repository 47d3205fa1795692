package main

import (
	"strings"

	"grapevine/cmd/internal/cli"
)

// maxCellWidth is the width of a table's second column that fits into 100 columns.
const maxCellWidth = 84

// shortLines formats a node's explanation for the second column of a table. Nodes separate the cause and each remedy by
// semicolons. Each of these parts begins a line, and a long one continues with an indent.
func shortLines(text string) string {
	var lines []string
	for part := range strings.SplitSeq(cli.EscapeLine(text), "; ") {
		words := strings.Split(part, " ")
		line := words[0]
		for _, word := range words[1:] {
			if len(line)+1+len(word) > maxCellWidth {
				lines = append(lines, line)
				line = " "
			}
			line += " " + word
		}
		lines = append(lines, line)
	}
	return strings.Join(lines, "\n\t")
}
