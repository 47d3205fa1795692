//go:build linux

package deploy

import (
	"context"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"
)

const page = "../docs/containers.md"

// The shell blocks of the page, in its order.
const (
	onePeerBlock = iota
	composeBlock
	secureBlock
	clientBlock
	blockCount
)

var shellBlock = regexp.MustCompile("(?s)```sh\n(.*?)```")

// checkout returns the copy of the project in which the page's commands run.
func checkout(t *testing.T) string {
	t.Helper()
	return filepath.Join(prepared(t), "checkout")
}

// commands returns a shell block of the page.
func commands(t *testing.T, block int) string {
	t.Helper()
	text := read(t, page)
	blocks := shellBlock.FindAllStringSubmatch(text, -1)
	if len(blocks) != blockCount || strings.Count(text, "```") != 2*blockCount {
		t.Fatalf("%s has other blocks than the %d that the tests run", page, blockCount)
	}
	return blocks[block][1]
}

// options returns the words of the page's inline code that begins with a text.
func options(t *testing.T, beginning string) []string {
	t.Helper()
	code := regexp.MustCompile("`(" + regexp.QuoteMeta(beginning) + "[^`]*)`").FindStringSubmatch(read(t, page))
	if code == nil {
		t.Fatalf("%s has no code that begins with %s", page, beginning)
	}
	return strings.Fields(code[1])
}

// shell runs commands in a directory, and returns all their output. Each must succeed.
func shell(t *testing.T, dir, commands string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), hang)
	defer cancel()
	cmd := exec.CommandContext(ctx, "bash", "-o", "pipefail", "-euc", commands)
	cmd.Dir = dir
	cmd.WaitDelay = time.Minute // the shell's children outlive a time-out

	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v:\n%s\n%s", err, commands, lastLines(string(out), 40))
	}
	return string(out)
}

// This test needs no engine, so CI notices a new block that no test runs.
func TestPageHasTheBlocksThatAreRun(t *testing.T) {
	wantTexts(t, commands(t, onePeerBlock), "docker run")
	wantTexts(t, commands(t, composeBlock), "docker compose up")
	wantTexts(t, commands(t, secureBlock), "secure.yaml")
	wantTexts(t, commands(t, clientBlock), "--token-file")
}
