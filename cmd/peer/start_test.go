package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"grapevine/api"
	"grapevine/api/codec"
	"grapevine/block/sig"
	"grapevine/cmd/internal/cli"
	"grapevine/cmd/internal/cli/clitest"
	"grapevine/genesis"
	"grapevine/internal/files/dirglob"
	"grapevine/internal/test/testkit"
	"grapevine/testnet/local"
)

// node is a peer start that runs.
type runningNode struct {
	home, api string
	cmd       *exec.Cmd
	log       *testkit.Buffer
}

// loopback returns the settings of a node that listens on free ports.
func loopback(t *testing.T) (api string, args []string) {
	t.Helper()
	ports, err := local.FreePorts(2)
	if err != nil {
		t.Fatal(err)
	}
	api = fmt.Sprintf("127.0.0.1:%d", ports[0])
	return api, []string{"--api", api, "--listen", fmt.Sprintf("/ip4/127.0.0.1/udp/%d/quic-v1", ports[1])}
}

// started makes a home for a network of one, starts it, and waits until it answers.
func started(t *testing.T, args ...string) *runningNode {
	t.Helper()
	home := filepath.Join(t.TempDir(), "alice")
	api, settings := loopback(t)
	inited(t, append(append([]string{"--home", home, "--alone"}, settings...), args...)...)
	n := &runningNode{home: home, api: api}
	n.start(t)
	return n
}

func (n *runningNode) start(t *testing.T, args ...string) {
	t.Helper()
	n.launch(t, args...)
	n.until(t, "the node is ready", func(ready bool, _ string) bool { return ready })
}

// launch starts the node's process.
func (n *runningNode) launch(t *testing.T, args ...string) {
	t.Helper()
	n.cmd, n.log = program.Command(t, append([]string{"start", "--home", n.home}, args...)...), &testkit.Buffer{}
	n.cmd.Stderr = n.log
	testkit.PrintOnFailure(t, n.home, n.log.String)
	if err := n.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { n.cmd.Process.Kill(); n.cmd.Wait() })
}

// until waits until the node's status meets a condition. What describes the condition.
func (n *runningNode) until(t *testing.T, what string, condition func(ready bool, status string) bool) {
	t.Helper()
	client := api.Dial(n.api) // not by peer status: starting a process for each request would keep a processor busy
	defer client.Close()
	testkit.WaitNoError(t, what, func() error {
		s, err := client.Status(t.Context())
		if err != nil {
			return err
		}
		if status := testkit.Must(codec.Line(s)); !condition(s.Ready, string(status)) {
			return fmt.Errorf("the status is %s", status)
		}
		return nil
	})
}

// awaitAgreement waits until all nodes have the same tip and members.
func awaitAgreement(t *testing.T, nodes ...*runningNode) {
	t.Helper()
	testkit.WaitForAgreement(t, nodes, func(n *runningNode) (testkit.View, error) {
		client := api.Dial(n.api)
		defer client.Close()
		status, statusErr := client.Status(t.Context())
		list, listErr := client.Members(t.Context())

		view := testkit.View{Self: status.GetPeerId(), Tip: status.GetTipId()}
		for _, m := range list.GetMembers() {
			if m.State == "alive" {
				view.Members = append(view.Members, m.PeerId)
			}
		}
		return view, errors.Join(statusErr, listErr)
	})
}

// stop ends the node by SIGTERM and returns its exit code.
func (n *runningNode) stop(t *testing.T) int {
	t.Helper()
	if err := n.cmd.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	n.cmd.Wait()
	return n.cmd.ProcessState.ExitCode()
}

// Programs that forward signals, such as timeout(1), send each signal twice: to the process, and to its group.
func TestSignalThatComesTwiceIsOne(t *testing.T) {
	n := started(t)
	for range 10 { // the system merges signals that are still pending
		if err := n.cmd.Process.Signal(syscall.SIGTERM); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Millisecond)
	}
	if n.cmd.Wait(); n.cmd.ProcessState.ExitCode() != 0 || !strings.Contains(n.log.String(), "msg=stopped") {
		t.Errorf("it ended with %v\n%s", n.cmd.ProcessState, n.log)
	}
}

func TestOneNode(t *testing.T) {
	n := started(t, "--api-hosts=peer0")
	for host, want := range map[string]int{"peer0:9700": http.StatusOK, "peer1:9700": http.StatusForbidden} {
		r, err := http.NewRequest(http.MethodGet, "http://"+n.api+"/healthz", nil)
		if err != nil {
			t.Fatal(err)
		}
		r.Host = host
		res, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		if res.Body.Close(); res.StatusCode != want {
			t.Errorf("asked as %s: %s, want %d", host, res.Status, want)
		}
	}
	at := func(args ...string) []string {
		return append(args, "--api", n.api, "--key", filepath.Join(n.home, "client.key"))
	}
	api := func(args ...string) []string { return append(args, "--api", n.api) }

	var sent submitResult
	r := peer(t, at("tx", "submit", "hello, world", "--wait", "-o", "json")...).Want(t, cli.ExitOK)
	if err := json.Unmarshal([]byte(r.Out), &sent); err != nil || sent.Accepted != 1 || sent.Txs[0].Status != "committed" || sent.Txs[0].Height != 1 {
		t.Fatalf("submitting printed %s, %v: want one transaction, committed at height 1", r.Out, err)
	}
	id := sent.Txs[0].ID
	if r = peer(t, api("tx", "get", id)...).Want(t, cli.ExitOK); !strings.Contains(r.Out, `"hello, world"`) || !strings.Contains(r.Out, "committed in block 1, at index 0") {
		t.Errorf("tx get printed %s", r.Out)
	}
	if short := peer(t, api("tx", "get", id[:8])...).Want(t, cli.ExitOK); short.Out != r.Out {
		t.Errorf("by a short ID tx get printed %s", short.Out)
	}
	peer(t, api("tx", "get", "abababab")...).Want(t, cli.ExitNotFound, "begins with abababab")
	peer(t, api("tx", "get", strings.Repeat("ab", 32))...).Want(t, cli.ExitNotFound, "neither in the chain nor in the pool")
	if r = peer(t, api("block", "get", "1")...).Want(t, cli.ExitOK); !strings.Contains(r.Out, id) || !strings.Contains(r.Out, "via own") {
		t.Errorf("block get printed %s", r.Out)
	}
	if tip := peer(t, api("block", "get", "tip")...).Want(t, cli.ExitOK); tip.Out != r.Out {
		t.Errorf("block get tip printed %s", tip.Out)
	}
	var first struct{ Header struct{ ID string } }
	if err := json.Unmarshal([]byte(peer(t, api("block", "get", "1", "-o", "json")...).Want(t, cli.ExitOK).Out), &first); err != nil {
		t.Fatal(err)
	}
	if short := peer(t, api("block", "get", first.Header.ID[:8])...).Want(t, cli.ExitOK); short.Out != r.Out {
		t.Errorf("by the short ID %s block get printed %s", first.Header.ID[:8], short.Out)
	}
	peer(t, api("block", "get", "2")...).Want(t, cli.ExitNotFound)
	peer(t, api("block", "get", strings.Repeat("ab", 32))...).Want(t, cli.ExitNotFound)

	missing := filepath.Join(n.home, "none.txt")
	peer(t, at("tx", "submit", "--file", missing)...).Want(t, cli.ExitNotFound, missing)

	cmd := program.Command(t, at("tx", "submit", "-", "--wait")...)
	cmd.Stdin = strings.NewReader("one\n\ntwo\r\nthree")
	if r = clitest.Run(t, cmd).Want(t, cli.ExitOK); !strings.Contains(r.Out, "3 accepted, 0 known already, 0 refused") || strings.Count(r.Out, "  block ") != 3 {
		t.Errorf("submitting three lines printed %q", r.Out)
	}
	peer(t, at("tx", "submit", strings.Repeat("x", 70_000))...).Want(t, cli.ExitRefused, "70000 bytes", "at most")
	clitest.Write(t, "short\n"+strings.Repeat("x", 70_000), n.home, "long.txt")
	peer(t, at("tx", "submit", "--file", filepath.Join(n.home, "long.txt"))...).Want(t, cli.ExitFailed, "line 2")

	r = peer(t, api("block", "watch", "--from", "1", "--count", "2", "--txs", "full", "-o", "json")...).Want(t, cli.ExitOK)
	if lines := strings.Count(r.Out, "\n"); lines != 2 || !strings.Contains(r.Out, `"height":2`) {
		t.Errorf("watching two blocks printed %d lines: %s", lines, r.Out)
	}
	if r = peer(t, api("members", "-o", "json")...).Want(t, cli.ExitOK); !strings.Contains(r.Out, `"members":[`) {
		t.Errorf("members printed %s", r.Out)
	}
	if r = peer(t, api("members")...).Want(t, cli.ExitOK); strings.Count(r.Out, "itself") != 1 {
		t.Errorf("members printed %s", r.Out)
	}
	checkTagCommands(t, api)
	printed(t, peer(t, api("status")...), "bottleneck", "next block")
	peer(t, api("step-down")...).Want(t, cli.ExitRefused, "not one of several orderers")
	if r = peer(t, api("ledger", "verify")...).Want(t, cli.ExitOK); !strings.Contains(r.Out, "no damage found") {
		t.Errorf("verifying a running node printed %s", r.Out)
	}
	peer(t, "ledger", "verify", "--home", n.home).Want(t, cli.ExitRefused, "--api")
	peer(t, "start", "--home", n.home, "--api", "off").Want(t, cli.ExitFailed, filepath.Join(n.home, "ledger"))

	if code := n.stop(t); code != cli.ExitOK {
		t.Errorf("SIGTERM ended the node with %d:\n%s", code, n.log)
	}
	var v verifyResult
	r = peer(t, "ledger", "verify", "--home", n.home, "-o", "json").Want(t, cli.ExitOK)
	if err := json.Unmarshal([]byte(r.Out), &v); err != nil || !v.OK || v.Txs != 4 {
		t.Errorf("verifying printed %s, %v: want 4 transactions, all well", r.Out, err)
	}
}

func TestStartRefuses(t *testing.T) {
	dir := t.TempDir()
	home := filepath.Join(dir, "alice")
	_, settings := loopback(t)
	inited(t, append([]string{"--home", home}, settings...)...)
	start := func(args ...string) clitest.Result {
		t.Helper()
		return peer(t, append([]string{"start", "--home", home}, args...)...)
	}

	peer(t, "start", "--home", filepath.Join(dir, "none")).Want(t, cli.ExitNotFound, "none", "peer init")
	start("--api", "0.0.0.0:0").Want(t, cli.ExitUsage, "0.0.0.0:0", "--api-public")
	start("--listen", "nonsense").Want(t, cli.ExitUsage, "nonsense")
	start("--bootstrap", "/ip4/127.0.0.1/tcp/1").Want(t, cli.ExitUsage, "/ip4/127.0.0.1/tcp/1", "/p2p/")

	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	port := taken.Addr().(*net.TCPAddr).Port
	start("--api", taken.Addr().String()).Want(t, cli.ExitFailed, taken.Addr().String(), "in use", configFile)
	start("--listen", fmt.Sprintf("/ip4/127.0.0.1/tcp/%d", port)).Want(t, cli.ExitFailed, fmt.Sprint(port), "in use", configFile)
	start("--listen", "/ip4/192.0.2.1/udp/0/quic-v1").Want(t, cli.ExitFailed, "192.0.2.1", "advertise", configFile)

	config := clitest.Read(t, home, configFile)
	clitest.Write(t, config+"\nfanuot = 3\n", home, configFile)
	start().Want(t, cli.ExitUsage, configFile, `unknown key "fanuot"`)
	if err := os.Remove(filepath.Join(home, configFile)); err != nil {
		t.Fatal(err)
	}
	start().Want(t, cli.ExitNotFound, configFile, "an empty file")
	clitest.Write(t, config, home, configFile)

	key := filepath.Join(home, keyFile)
	if err := os.Chmod(key, 0o644); err != nil {
		t.Fatal(err)
	}
	start().Want(t, cli.ExitFailed, key, "0644", "chmod 600")
	if err := os.Chmod(key, 0o600); err != nil {
		t.Fatal(err)
	}
}

func TestOrderersLock(t *testing.T) {
	n := started(t)
	peer(t, "tx", "submit", "hello", "--wait", "--api", n.api, "--key", filepath.Join(n.home, "client.key")).Want(t, cli.ExitOK)
	n.stop(t)
	lock := filepath.Join(n.home, lockFile)
	peer(t, "start", "--home", n.home, "--new-chain").Want(t, cli.ExitRefused, lock, "without --new-chain")

	if err := os.Remove(lock); err != nil {
		t.Fatal(err)
	}
	n.launch(t) // runs without ordering, and reports the reason
	n.until(t, "the status names the lock", func(ready bool, status string) bool {
		return !ready && strings.Contains(status, lock) && strings.Contains(status, "--new-chain")
	})
	peer(t, "tx", "submit", "for later", "--wait", "--timeout", "100ms", "--api", n.api, "--key", filepath.Join(n.home, "client.key")).
		Want(t, cli.ExitTimeout, "in no block after 100ms (--timeout); peer tx get")
	n.stop(t)

	peer(t, "start", "--home", n.home, "--new-chain").Want(t, cli.ExitRefused, "1 blocks", "--reset-lock")
	n.start(t, "--reset-lock") // allowed, because the ledger has all signed blocks
	peer(t, "tx", "submit", "hello again", "--wait", "--api", n.api, "--key", filepath.Join(n.home, "client.key")).Want(t, cli.ExitOK)
	n.stop(t)

	bob := filepath.Join(t.TempDir(), "bob")
	inited(t, "--home", bob, "--genesis", filepath.Join(n.home, genesisFile))
	for _, flag := range []string{"--new-chain", "--reset-lock"} {
		peer(t, "start", "--home", bob, flag).Want(t, cli.ExitRefused, "is not the orderer")
	}
	if _, err := os.Stat(filepath.Join(bob, lockFile)); err == nil {
		t.Error("a peer that is not the orderer got a lock")
	}
}

// The network began with one peer, so the backup has the setting alone. Only the flag is the operator's word about the restored home.
func TestRestoredOrdererIgnoresTheSettingAlone(t *testing.T) {
	n, dir := started(t), filepath.Join(t.TempDir(), "backup")
	peer(t, "tx", "submit", "hello", "--wait", "--api", n.api, "--key", filepath.Join(n.home, "client.key")).Want(t, cli.ExitOK)
	n.stop(t)
	peer(t, "backup", dir, "--home", n.home).Want(t, cli.ExitOK)
	n.home = filepath.Join(t.TempDir(), "restored")
	peer(t, "restore", dir, "--home", n.home).Want(t, cli.ExitOK)
	silent, err := net.ListenPacket("udp4", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	other := fmt.Sprintf("/ip4/127.0.0.1/udp/%d/quic-v1/p2p/%s", silent.LocalAddr().(*net.UDPAddr).Port, genesis.PeerID(sig.NewKey([32]byte{1}).Public()))
	wantWait := func(flags ...string) {
		n.launch(t, flags...)
		n.until(t, "it waits for the other peer", func(ready bool, status string) bool {
			return !ready && strings.Contains(status, "no other peer has answered")
		})
		n.stop(t)
	}
	wantWait("--bootstrap", other)
	wantWait()
	n.start(t, "--alone")
	n.stop(t)
	wantWait("--bootstrap", other)
}

// Only the ledger of the backup names the other member.
func TestLargeRestoredOrdererIsNotAloneWithAnAdmittedMember(t *testing.T) {
	n, dir := started(t, "--permissioned"), filepath.Join(t.TempDir(), "backup")
	peer(t, "chain", "propose", "--api", n.api, "--key", n.home+"-administrator.key", "--submit", "--admit", genesis.PeerID(sig.NewKey([32]byte{1}).Public())).Want(t, cli.ExitOK)
	n.stop(t)
	peer(t, "backup", dir, "--home", n.home).Want(t, cli.ExitOK)
	n.home = filepath.Join(t.TempDir(), "restored")
	peer(t, "restore", dir, "--home", n.home).Want(t, cli.ExitOK)
	n.launch(t)
	n.until(t, "it waits for the other peer", func(ready bool, status string) bool {
		if ready {
			t.Fatal("the restored orderer signs alone")
		}
		return strings.Contains(status, "no other peer has answered")
	})
}

func TestNewChain(t *testing.T) {
	n := started(t)
	n.stop(t)
	if err := os.Remove(filepath.Join(n.home, lockFile)); err != nil {
		t.Fatal(err)
	}
	n.start(t, "--new-chain")
	peer(t, "tx", "submit", "hello", "--wait", "--api", n.api, "--key", filepath.Join(n.home, "client.key")).Want(t, cli.ExitOK)
}

func TestAnothersDirectory(t *testing.T) {
	n := started(t)
	n.stop(t)
	other := filepath.Join(t.TempDir(), "other")
	inited(t, "--home", other)
	clitest.Write(t, clitest.Read(t, other, genesisFile), n.home, genesisFile)
	peer(t, "start", "--home", n.home).Want(t, cli.ExitFailed, filepath.Join(n.home, "ledger"), "network")
	peer(t, "ledger", "verify", "--home", n.home).Want(t, cli.ExitCheckFailed, "network")
}

func TestDamagedLedger(t *testing.T) {
	n := started(t)
	for range 3 {
		peer(t, "tx", "submit", strings.Repeat("x", 3000), "--wait", "--api", n.api, "--key", filepath.Join(n.home, "client.key")).Want(t, cli.ExitOK)
	}
	n.stop(t)
	files, err := dirglob.Match(filepath.Join(n.home, "ledger"), "*.vlog")
	if err != nil || len(files) == 0 {
		t.Fatalf("no value log in the ledger, %v", err)
	}
	text := []byte(clitest.Read(t, files[0]))
	at := bytes.Index(text, bytes.Repeat([]byte("x"), 100))
	if at < 0 {
		t.Fatal("no payload in the value log")
	}
	text[at] ^= 1
	clitest.Write(t, string(text), files[0])
	r := peer(t, "ledger", "verify", "--home", n.home, "-o", "json").Want(t, cli.ExitCheckFailed)
	if !strings.Contains(r.Out, `"ok":false`) {
		t.Errorf("verifying a damaged ledger printed %s", r.Out)
	}
}
