package main

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"grapevine/cmd/internal/cli"
	"grapevine/cmd/internal/cli/clitest"
	"grapevine/internal/test/testkit"
	"grapevine/testnet/local"
)

// memoryGroup creates a cgroup with a memory limit, and returns its directory. It skips the test if this user cannot.
func memoryGroup(t *testing.T, limit int) string {
	parent, limitFile := "/sys/fs/cgroup", "memory.max"
	if _, rest, isVersion1 := strings.Cut(clitest.Read(t, "/proc/self/cgroup"), ":memory:"); isVersion1 {
		own, _, _ := strings.Cut(rest, "\n")
		parent, limitFile = filepath.Join(parent, "memory", own), "memory.limit_in_bytes"
	}

	group, err := os.MkdirTemp(parent, "grapevine-test-")
	if err != nil {
		t.Skip("creating a cgroup takes root:", err)
	}
	t.Cleanup(func() { os.Remove(group) })
	if err := os.WriteFile(filepath.Join(group, limitFile), fmt.Append(nil, limit), 0o644); err != nil {
		t.Skip("the cgroup has no memory controller:", err)
	}
	return group
}

// launchIn starts the node's process in a cgroup, with further environment variables, and waits until it answers.
func (n *runningNode) launchIn(t *testing.T, group string, env []string, args ...string) {
	const enter = `echo $$ >"$0/cgroup.procs" && exec "$@"`
	cmd := exec.Command("sh", append([]string{"-c", enter, group, program.Path(t), "start", "--home", n.home}, args...)...)
	n.cmd, n.log = cmd, &testkit.Buffer{}
	cmd.Stderr, cmd.Env = n.log, append(os.Environ(), env...)
	testkit.PrintOnFailure(t, n.home, n.log.String)

	testkit.NoError(t, cmd.Start())
	t.Cleanup(func() { cmd.Process.Kill(); cmd.Wait() })
	n.until(t, "the node answers", func(bool, string) bool { return true })
}

func TestLargeBacklogFitsTheLeastMemory(t *testing.T) {
	group := memoryGroup(t, 256<<20)
	net := newTestnet(t, 2)
	stopped := testkit.Must(local.Open(net.dir)).Peers[1]
	member := &runningNode{home: stopped.Home, api: stopped.API}
	net.do(t, "stop", "1").Want(t, cli.ExitOK)
	member.launchIn(t, group, nil)
	member.until(t, "the member is ready", func(ready bool, _ string) bool { return ready })

	wantTexts(t, peer(t, "status", "--api", member.api).Out, "memory limit", "256 MiB")
	wantTexts(t, peer(t, "check", "--home", member.home).Out, "of 256 MiB of memory")

	// Before the member has noticed the outage, it may refuse for other reasons.
	net.do(t, "kill", "0").Want(t, cli.ExitOK)
	dir := t.TempDir()
	clitest.Write(t, strings.Repeat(strings.Repeat("x", 60_000)+"\n", 200), dir, "lines")
	acknowledged := 0
	submitUntil := func(key, refusal string) {
		clitest.Eventually(t, func() bool {
			r := peerIn(t, dir, "tx submit --file lines --key "+key+" --timeout 2s -o json --api "+member.api)
			var tally struct{ Accepted int }
			testkit.NoError(t, json.Unmarshal([]byte(r.Out), &tally))
			acknowledged += tally.Accepted
			return strings.Contains(r.Out+r.Err, refusal+": this peer's memory is limited to 256 MiB")
		}, "no refusal has named the memory")
	}
	submitUntil("first.key", "the sender has too many transactions in the pool")
	submitUntil("second.key", "busy")

	member.cmd.Process.Kill()
	member.cmd.Wait()
	member.launchIn(t, group, nil)
	wantTexts(t, peer(t, "status", "--api", member.api).Out, fmt.Sprint(acknowledged, " transactions"))

	net.do(t, "start", "0").Want(t, cli.ExitOK)
	hasBacklog := regexp.MustCompile(`"pool_txs": ?[1-9]`)
	member.until(t, "the backlog is committed", func(_ bool, status string) bool { return !hasBacklog.MatchString(status) })
}

func TestLargeMemoryLimitLeavesExplicitValuesAlone(t *testing.T) {
	group := memoryGroup(t, 512<<20)
	n := started(t)
	n.stop(t)
	softLimit := func() string {
		res := testkit.Must(http.Get("http://" + n.api + "/metrics"))
		defer res.Body.Close()
		out := testkit.Must(io.ReadAll(res.Body))
		return regexp.MustCompile(`(?m)^go_gc_gomemlimit_bytes .*`).FindString(string(out))
	}

	n.launchIn(t, group, []string{"GOMEMLIMIT="})
	wantTexts(t, softLimit(), " 4.8318")
	n.stop(t)
	if strings.Contains(n.log.String(), "out of memory") {
		t.Errorf("the defaults cause a warning: %s", n.log)
	}

	n.launchIn(t, group, []string{"GOMEMLIMIT=300000000"}, "--pool-max-bytes", "1GiB")
	wantTexts(t, softLimit(), " 3e+08")
	n.stop(t)
	wantTexts(t, n.log.String(), "may run out of memory", "pool_max_bytes = 1073741824")
}
