package cli

import (
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Escape replaces the characters that a terminal would interpret by escapes such as \x1b, except for line ends and tabs.
// Any output may quote an application or another peer. Encoded JSON keeps its meaning, since what remains in it becomes \uXXXX.
func Escape(text string) string {
	var b strings.Builder
	for {
		at := strings.IndexFunc(text, controlsTerminal)
		if at < 0 {
			return b.String() + text
		}

		r, size := utf8.DecodeRuneInString(text[at:])
		b.WriteString(text[:at])
		b.WriteString(strings.Trim(strconv.QuoteRune(r), "'"))
		text = text[at+size:]
	}
}

var layoutEscapes = strings.NewReplacer("\n", `\n`, "\t", `\t`)

// EscapeLine is Escape for a text that must stay in its line and its column.
func EscapeLine(text string) string { return layoutEscapes.Replace(Escape(text)) }

func controlsTerminal(r rune) bool {
	if r < utf8.RuneSelf {
		return r < ' ' && r != '\n' && r != '\t'
	}
	return unicode.IsControl(r) || unicode.Is(unicode.Bidi_Control, r)
}
