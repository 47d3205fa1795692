// Package suggest writes what error messages suggest: corrections of misspelt keys, flags and names, and commands to paste into a shell.
//
// This package is for contributors.
package suggest

import (
	"fmt"
	"strings"
)

// DidYouMean returns a text that suggests the known word that is most similar to word. If none is similar, the text lists all
// known words.
func DidYouMean(word string, known []string) string {
	if nearest, ok := Nearest(word, known); ok {
		return fmt.Sprintf("did you mean %q?", nearest)
	}
	return "want one of " + strings.Join(known, ", ")
}

// Nearest returns the known word that is most similar to word. ok is false if none is similar.
func Nearest(word string, known []string) (nearest string, ok bool) {
	maxDistance := max(2, len(word)/3) // a word with a larger distance is not similar
	best := maxDistance + 1
	for _, k := range known {
		if d := distance(strings.ToLower(word), k); d < best {
			nearest, best, ok = k, d, true
		}
	}
	return nearest, ok
}

// distance returns the Levenshtein distance of two words: the minimum number of bytes to insert, remove or replace.
func distance(a, b string) int {
	row := make([]int, len(b)+1) // row[j] is the distance of the prefix of a so far and of b[:j]
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		diagonal := row[0] // row[j] of the previous prefix of a
		row[0] = i + 1
		for j := range len(b) {
			cost := diagonal
			if a[i] != b[j] {
				cost++
			}
			diagonal = row[j+1]
			row[j+1] = min(cost, diagonal+1, row[j]+1)
		}
	}
	return row[len(b)]
}
