package keytext

import (
	"iter"
	"strings"
	"unicode"
)

// Entries yields the text of each key in a list, with the number of its first line.
func Entries(text string) iter.Seq2[int, string] {
	return func(yield func(int, string) bool) {
		lines := strings.Split(text, "\n")
		for i := range lines {
			lines[i], _, _ = strings.Cut(lines[i], "#")
		}
		for i := 0; i < len(lines); i++ {
			number, line := i+1, lines[i]
			entries := strings.FieldsFunc(line, func(r rune) bool { return unicode.IsSpace(r) || strings.ContainsRune(",;\"'\uFEFF", r) })
			if IsSSH(line) {
				entries = []string{line}
			} else if strings.HasPrefix(strings.TrimSpace(line), "-----BEGIN") {
				for i+1 < len(lines) && !strings.Contains(lines[i], "-----END") {
					i++
				}
				entries = []string{strings.TrimSpace(strings.Join(lines[number-1:i+1], "\n"))}
			}
			for _, entry := range entries {
				if !yield(number, entry) {
					return
				}
			}
		}
	}
}
