package main

import (
	"os"
	"strings"
	"testing"
)

// scripts/soak.sh --manual runs the tutorial's commands.
func TestTutorialHasThisProgram(t *testing.T) {
	wantInTutorial(t, "main.go")
	wantInTutorial(t, "snapshot.go")
}

func wantInTutorial(t *testing.T, file string) {
	program, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	page, err := os.ReadFile("../../docs/tutorial.md")
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(string(page), "```go\n"+string(program)+"```\n") {
		t.Errorf("docs/tutorial.md differs from %s: copy the file into its Go block", file)
	}
	if lines := strings.Count(string(program), "\n"); lines > 150 {
		t.Errorf("%s has %d lines: want at most 150", file, lines)
	}
}
