package main

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"grapevine/cmd/internal/cli"
	"grapevine/cmd/internal/cli/clitest"
	"grapevine/internal/test/testkit"
)

// Strace makes the calls fail as FAT does, and then as some file systems in user space do.
func TestFilesAreCreatedWithoutHardLinksAndReplaceNone(t *testing.T) {
	testkit.Slow(t)
	if err := tool(t, "strace", "-o", os.DevNull, "true").Run(); err != nil {
		t.Skipf("strace cannot trace here: %v", err)
	}
	n := started(t)
	submitted := peerIn(t, t.TempDir(), "tx submit hello --wait --api "+n.api).Want(t, cli.ExitOK)
	tx := strings.Fields(submitted.Out)[0]

	for _, errno := range []string{"EPERM", "ENOSYS"} {
		dir := t.TempDir()
		run := func(command string, faults ...string) clitest.Result {
			t.Helper()
			flags := fmt.Sprintf("-f --seccomp-bpf -o %s -e trace=linkat,fchmod,?renameat,renameat2 -e inject=linkat,fchmod:error=%s", os.DevNull, errno)
			cmd := tool(t, "strace", slices.Concat(strings.Fields(flags), faults, []string{program.Path(t)}, strings.Fields(command))...)
			cmd.Dir = dir
			return clitest.Run(t, cmd)
		}

		commands := []string{"key new", "chain propose --set max_block_txs=500 --api " + n.api, "tx prove " + tx + " --api " + n.api}
		for i, command := range commands {
			name := fmt.Sprint("file", i)
			run(command+" --file "+name).Want(t, cli.ExitOK)
			if clitest.Read(t, dir, name) == "" {
				t.Errorf("peer %s has written an empty file", command)
			}

			clitest.Write(t, "precious", dir, name)
			run(command+" --file "+name).Want(t, cli.ExitRefused, "exists")
			if got := clitest.Read(t, dir, name); got != "precious" {
				t.Errorf("peer %s has replaced a file by %q", command, got)
			}
		}

		run("key new --file failed", "-e", "inject=?renameat,renameat2:error=EIO").Want(t, cli.ExitFailed, "input/output error")
		if files := testkit.Must(os.ReadDir(dir)); len(files) != len(commands) {
			t.Errorf("the commands have left %v", files)
		}
		run("init --home home").Want(t, cli.ExitOK)
	}
}
