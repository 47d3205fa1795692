package main

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"grapevine/cmd/internal/cli"
	"grapevine/cmd/internal/cli/clitest"
	"grapevine/internal/test/testkit"
)

func TestComparisonFailsForASlowerProgram(t *testing.T) {
	testkit.Slow(t)
	dir, this := t.TempDir(), program.Path(t)
	clitest.Write(t, "peers = 3\n[load]\ntx_rate = 50\nevery = \"1s\"\n", dir, "tiny.toml")
	clitest.Write(t, "tiny.toml --blocks 1\n", dir, "list")

	slower := filepath.Join(dir, "slower")
	testkit.NoError(t, os.WriteFile(slower, []byte("#!/bin/sh\nexec "+cli.ShellQuoted(this)+" \"$@\" --latency 100ms\n"), 0o755))

	for _, c := range []struct {
		args []string
		code int
		want string
	}{
		{nil, cli.ExitOK, `^compared 1 of 1 scenario: 0 worse, 0 better, 0 undecided\n$`},
		{[]string{"--candidate", slower}, cli.ExitFailed, `WORSE +tiny +all p50 `},
		{[]string{"--candidate", "false"}, cli.ExitFailed, `tiny: the new program FAILED`},
		{[]string{"--candidate", filepath.Join(dir, "missing")}, cli.ExitNotFound, `^$`},
		{[]string{"--only", ""}, cli.ExitUsage, `^$`},
		{[]string{"--only", "huge"}, cli.ExitUsage, `^$`},
	} {
		args := append([]string{"bench", "--file", filepath.Join(dir, "list"), "--against", this}, c.args...)
		r := lab(t, args...).Want(t, c.code)
		if !regexp.MustCompile(c.want).MatchString(r.Out) {
			t.Errorf("%q: want %s in:\n%s", c.args, c.want, r.Out)
		}
	}
}
