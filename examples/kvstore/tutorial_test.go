package main

import (
	"os"
	"strings"
	"testing"
)

// scripts/soak.sh --manual runs the tutorial's commands.
func TestTutorialHasThisProgram(t *testing.T) {
	program, err := os.ReadFile("main.go")
	if err != nil {
		t.Fatal(err)
	}
	page, err := os.ReadFile("../../docs/tutorial.md")
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(string(page), "```go\n"+string(program)+"```\n") {
		t.Error("docs/tutorial.md differs from main.go: copy the program into its Go block")
	}
	if lines := strings.Count(string(program), "\n"); lines > 150 {
		t.Errorf("the program has %d lines: want at most 150", lines)
	}
}
