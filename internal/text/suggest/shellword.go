package suggest

import "strings"

// Quote quotes a word for a shell, if necessary.
func Quote(word string) string {
	needsQuotes := func(r rune) bool {
		letterOrDigit := r >= '0' && r <= '9' || r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z'
		return !letterOrDigit && !strings.ContainsRune("-_./=:,+@%", r)
	}
	if word != "" && !strings.ContainsFunc(word, needsQuotes) {
		return word
	}
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
}
