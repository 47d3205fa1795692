package statetest

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"grapevine/cmd/internal/cli"
	"grapevine/cmd/internal/cli/clitest"
	"grapevine/internal/test/testkit"
)

const diskVariable = "STATETEST_DISK"

// onOwnDisk runs the test again in a mount namespace, where new networks are on a tmpfs. It returns that file system's path
// there, and "" in the first process.
func onOwnDisk(t *testing.T) string {
	if dir := os.Getenv(diskVariable); dir != "" {
		peerProgram.Path(t) // so that they are not built on that disk
		kvstore.Path(t)
		must(t, syscall.Mount("tmpfs", dir, "tmpfs", 0, "size=1g"))
		t.Setenv("TMPDIR", dir)
		return dir
	}
	if exec.Command("unshare", "-m", "true").Run() != nil {
		t.Skip("mounting a file system takes root")
	}

	dir := testkit.Must(os.MkdirTemp("", "")) // t.TempDir is too long for a socket
	defer os.Remove(dir)
	cmd := exec.CommandContext(t.Context(), "unshare", "-m", os.Args[0], "-test.run=^"+t.Name()+"$")
	cmd.Env = append(os.Environ(), diskVariable+"="+dir)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v:\n%s", err, out)
	}
	return ""
}

// resize changes the size of a tmpfs, so that some bytes are free.
func resize(t *testing.T, dir string, free uint64) {
	var fs syscall.Statfs_t
	must(t, syscall.Statfs(dir, &fs))
	used := (fs.Blocks - fs.Bfree) * uint64(fs.Bsize)
	must(t, syscall.Mount("", dir, "", syscall.MS_REMOUNT, fmt.Sprint("size=", used+free)))
}

// The procedure "Disk full" of the manual.
func TestLargeFullDiskIsPrunedAtTheStart(t *testing.T) {
	dir := onOwnDisk(t)
	if dir == "" {
		return
	}

	for name, inMemory := range map[string]bool{"in memory, with snapshots": true, "durable, without snapshots": false} {
		t.Run(name, func(t *testing.T) {
			resize(t, dir, 1<<30)
			p := newNetwork(t, setup{orderers: 1, inMemory: inMemory}).peers[0]
			line := "set filler " + strings.Repeat("x", 32<<10) + "\n"
			clitest.Write(t, strings.Repeat(line, 128), p.dir, "lines")
			for range 10 {
				p.do("tx", "submit", "--file", "lines", "--wait", "--timeout", testkit.Deadline().String(), "--api", p.client.Addr())
			}
			p.stop() // a start begins a new file of the ledger
			p.start()
			p.snapshot()
			p.snapshot()
			p.stop()

			resize(t, dir, 56<<20)
			p.wantText(p.run("check", "--home", p.home).Out, "the next snapshot needs")
			p.wantText(p.run("start", "--home", p.home, "--alone").Want(t, cli.ExitFailed).Err, "make room")

			flags := []string{"--keep", "2"}
			if inMemory {
				p.resetApp()
			} else {
				flags = append(flags, "--snapshot-interval", "0")
			}
			p.start(flags...)
			p.wantWorking()
		})
	}
}
