package main

import (
	"encoding/json"
	"fmt"
	"io"
	stdnet "net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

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

// peerInGroup returns a command that runs the program in a cgroup.
func peerInGroup(t *testing.T, group string, args ...string) *exec.Cmd {
	const enter = `echo $$ >"$0/cgroup.procs" && exec "$@"`
	return exec.Command("sh", append([]string{"-c", enter, group, program.Path(t)}, args...)...)
}

// launchIn starts the node's process in a cgroup, with further environment variables, and waits until it answers.
func (n *runningNode) launchIn(t *testing.T, group string, env []string, args ...string) {
	cmd := peerInGroup(t, group, append([]string{"start", "--home", n.home}, args...)...)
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

func TestLargeCheckWarnsOfALimitThatThePeerDoesNotFollow(t *testing.T) {
	n := started(t)
	n.stop(t)
	n.launchIn(t, memoryGroup(t, 2<<30), nil)
	wantTexts(t, peer(t, "check", "--home", n.home).Out, "of 2048 MiB of memory")

	smaller := memoryGroup(t, 384<<20)
	clitest.Write(t, fmt.Sprint(n.cmd.Process.Pid), smaller, "cgroup.procs")
	wantTexts(t, peer(t, "check", "--home", n.home).Out, "it follows a memory limit of 2048 MiB, but has a memory limit of 384 MiB")
	n.stop(t)
}

// The kernel ends a command that takes more than half of the least limit, which it may have to share with a peer.
func TestLargeCommandsLeaveRoomForAPeer(t *testing.T) {
	if !strings.Contains(clitest.Read(t, "/proc/cpuinfo"), " avx2") {
		t.Skip("without AVX2 the erasure code needs 64 MiB more")
	}
	group := memoryGroup(t, 128<<20)
	n := started(t)
	dir := t.TempDir()
	run := func(stdin string, args ...string) string {
		t.Helper()
		cmd := peerInGroup(t, group, args...)
		cmd.Dir, cmd.Stdin, cmd.Env = dir, strings.NewReader(stdin), append(os.Environ(), "GOMEMLIMIT=")
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("peer %s: %v: %.500s", strings.Join(args, " "), err, out)
		}
		return string(out)
	}

	lines := strings.Repeat(strings.Repeat("x", 60_000)+"\n", 1200)
	clitest.Write(t, lines, dir, "lines")
	wantTexts(t, run("", "tx", "submit", "--file", "lines", "--key", "key", "--api", n.api), "1200 accepted", "send it through a pipe")
	hasBacklog := regexp.MustCompile(`"pool_txs": ?[1-9]`)
	n.until(t, "the lines are committed", func(_ bool, status string) bool { return !hasBacklog.MatchString(status) })

	genesis := filepath.Join(n.home, "genesis.json")
	run("", "backup", "backup", "--home", n.home)
	run("", "restore", "backup", "--home", "restored")
	run("", "ledger", "export", "archive", "--api", n.api)
	run("", "ledger", "verify", "archive", "--genesis", genesis)
	run("", "init", "--home", "new", "--genesis", genesis)
	run("", "ledger", "import", "archive", "--home", "new")

	wantTexts(t, run(lines, "tx", "submit", "-", "--key", "key", "--api", n.api), "1200 accepted")
}

// A peer with a full pool may leave too little for a command. The kernel then has to end the command.
func TestLargeCommandYieldsToThePeer(t *testing.T) {
	silent := testkit.Must(stdnet.ListenTCP("tcp", &stdnet.TCPAddr{IP: stdnet.IPv4(127, 0, 0, 1)}))
	defer silent.Close()
	silent.SetDeadline(time.Now().Add(testkit.Deadline()))

	cmd := peerInGroup(t, memoryGroup(t, 256<<20), "ledger", "verify", "--api", silent.Addr().String())
	testkit.NoError(t, cmd.Start())
	defer func() { cmd.Process.Kill(); cmd.Wait() }()
	request := testkit.Must(silent.Accept())
	defer request.Close()

	if score := clitest.Read(t, fmt.Sprintf("/proc/%d/oom_score_adj", cmd.Process.Pid)); score != "1000\n" {
		t.Errorf("the command's oom_score_adj is %s", score)
	}
}
