package main

import (
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"

	"grapevine/internal/text/amount"
)

// quotedAmount matches a TOML string that begins with a digit.
var quotedAmount = regexp.MustCompile(`["'](\d[^"']*)["']`)

// warnOfAmbiguous warns of the amounts in a valid scenario's file that may have been meant otherwise.
func warnOfAmbiguous(w io.Writer, path string) {
	info, err := os.Stat(path)
	if err != nil || !info.Mode().IsRegular() {
		return // a scenario of the library, or a pipe, which cannot be read again
	}
	text, _ := os.ReadFile(path) // it has just been read

	for i, line := range strings.Split(string(text), "\n") {
		values, _, _ := strings.Cut(line, "#")
		for _, match := range quotedAmount.FindAllStringSubmatch(values, -1) {
			warning := amount.Ambiguity(match[1])
			if warning != "" {
				fmt.Fprintf(w, "warning: %s:%d: %s\n", path, i+1, warning)
			}
		}
	}
}
