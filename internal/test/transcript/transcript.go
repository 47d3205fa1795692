// Package transcript runs transcript tests. A transcript is a text file with commands to the cores of a protocol, and with the
// output of each command. It makes the behaviour of a protocol readable, and shows each change of the behaviour as a difference
// of the text.
//
// This package is for contributors.
package transcript

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"grapevine/internal/files/dirglob"
	"grapevine/internal/test/testkit"
)

var rewrite = flag.Bool("rewrite", false, "replace the outputs in transcripts by the current ones")

// Test runs all transcripts in testdata. For each transcript it calls start, which must return a function that executes a command
// and returns the output of the command.
//
// In a transcript each command is followed by a line with "----", the output of the command, and an empty line. Lines that begin
// with # are comments. After a change of the protocol, run the test with -rewrite, and review the difference.
func Test(t *testing.T, start func(*testing.T) func(command []string) string) {
	files, err := dirglob.Match("testdata", "*.txt")
	if err != nil || len(files) == 0 {
		t.Fatalf("no transcripts: %v", err)
	}
	for _, f := range files {
		t.Run(strings.TrimSuffix(filepath.Base(f), ".txt"), func(t *testing.T) {
			text, err := os.ReadFile(f)
			testkit.NoError(t, err)
			got := run(string(text), start(t))
			if *rewrite {
				testkit.NoError(t, os.WriteFile(f, []byte(got), 0o644))
			} else if got != string(text) {
				t.Errorf("the transcript is now:\n%s", got)
			}
		})
	}
}

// run executes the commands of a transcript, and returns the transcript with their current output.
func run(text string, execute func(command []string) string) string {
	var out strings.Builder
	for paragraph := range strings.SplitSeq(strings.TrimSpace(text), "\n\n") {
		for line := range strings.Lines(paragraph) {
			line = strings.TrimSuffix(line, "\n")
			if line == "----" {
				break
			}
			fmt.Fprintln(&out, line)
			if !strings.HasPrefix(line, "#") {
				fmt.Fprintf(&out, "----\n%s", execute(strings.Fields(line)))
			}
		}
		fmt.Fprintln(&out)
	}
	return strings.TrimSuffix(out.String(), "\n")
}
