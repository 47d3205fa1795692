package main

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"grapevine/cmd/internal/cli"
	"grapevine/cmd/internal/cli/clitest"
	"grapevine/internal/files/homefile"
	"grapevine/internal/test/testkit"
)

// All that release 0.5.0 stores opens, and its networks continue: see network.md beside the archive.
func TestLargeReleasedFormatsOpenAndContinue(t *testing.T) {
	testkit.Slow(t)
	dir := t.TempDir()
	unpack(t, filepath.Join(clitest.Releases, "5-e2f535d", "network.tar.gz"), dir)
	path := func(name string) string { return filepath.Join(dir, "home-e2f535d", name) }
	releasedFormatsContinue(t, path)
}

// releasedFormatsContinue checks what the archives of all releases since 0.5.0 have in common.
func releasedFormatsContinue(t *testing.T, path func(string) string) {
	releasedNetworksContinue(t, path, "secured")
	for name, test := range map[string]func(*testing.T, func(string) string){
		"files of ABCI": releasedABCIFilesOpen,
		"ABCI":          releasedABCIContinues,
		"skipping":      releasedSkippingReplays,
		"restored":      releasedRestoresContinue,
		"halted":        releasedHaltLasts,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, path)
		})
	}
}

// launchMoved starts a recorded home without the ports of the recording. It returns the node, and its address for
// other peers.
func launchMoved(t *testing.T, home string, flags ...string) (*runningNode, string) {
	t.Helper()
	clitest.Write(t, "", home, configFile)
	clitest.Write(t, "", home, homefile.Neighbours)

	api, settings := loopback(t)
	listen := settings[len(settings)-1]
	n := &runningNode{home: home, api: api}
	n.launch(t, append(settings, flags...)...)
	return n, listen + "/p2p/" + recordedID(t, home)
}

// recordedApp is a process of the archive's ABCI application.
type recordedApp struct {
	address string
	cmd     *exec.Cmd
}

// startRecordedApp starts the application with the state in a directory.
func startRecordedApp(t *testing.T, path func(string) string, stateDir string, args ...string) *recordedApp {
	t.Helper()
	python := interpreter(t, "-c", "import sys; assert sys.version_info >= (3, 9)", "/usr/bin/python3", "python3")
	hostPort, _ := loopback(t)
	for hostPort == "127.0.0.1:26312" { // peer 2 would take a new socket at its recorded address for a restart
		hostPort, _ = loopback(t)
	}

	app := &recordedApp{address: "tcp://" + hostPort}
	command := []string{python, path("abci-app.py"), app.address, path(stateDir)}
	app.start(t, append(command, args...)...)
	t.Cleanup(app.kill)
	return app
}

// start runs a command, and waits until it listens.
func (a *recordedApp) start(t *testing.T, command ...string) {
	t.Helper()
	a.cmd = exec.Command(command[0], command[1:]...)
	testkit.NoError(t, a.cmd.Start())

	clitest.Eventually(t, func() bool {
		conn, err := net.Dial("tcp", strings.TrimPrefix(a.address, "tcp://"))
		return err == nil && conn.Close() == nil
	}, "the application does not listen at %s", a.address)
}

func (a *recordedApp) kill() {
	a.cmd.Process.Kill()
	a.cmd.Wait()
}

func (n *runningNode) awaitReady(t *testing.T) {
	t.Helper()
	n.until(t, "the node is ready", func(ready bool, _ string) bool { return ready })
}

// awaitProblem waits until the node is not ready, and its status has a text.
func (n *runningNode) awaitProblem(t *testing.T, text string) {
	t.Helper()
	n.until(t, "the status has "+text, func(ready bool, status string) bool {
		return !ready && strings.Contains(status, text)
	})
}

// recordedTip is the last block of a recorded chain.
type recordedTip struct {
	Height  uint64
	AppHash string `json:"app_hash"`
}

func readTip(t *testing.T, file string) (tip recordedTip) {
	testkit.NoError(t, json.Unmarshal([]byte(clitest.Read(t, file)), &tip))
	return tip
}

func releasedABCIFilesOpen(t *testing.T, path func(string) string) {
	tip := readTip(t, path("abci-tip.json"))
	genesis := path("abci/peer-0/" + genesisFile)
	wantHeight(t, tip.Height, path("archive-abci"), "--genesis", genesis)
	peer(t, "proof", "verify", path("proof-abci.pem"), "--genesis", genesis).Want(t, cli.ExitOK)

	home := path("restored-abci")
	peer(t, "restore", path("backup-abci"), "--home", home).Want(t, cli.ExitOK)
	wantHeight(t, tip.Height-1, "--home", home)
	for _, name := range []string{"app-genesis.json", "gateway.key"} {
		if clitest.Read(t, home, name) != clitest.Read(t, path("abci/peer-1"), name) {
			t.Errorf("the restored home has another %s", name)
		}
	}
}

// Peers 0 and 1 continue from their states, peer 2 repeats its interrupted block, and peers 3 and 4 replay the chain.
func releasedABCIContinues(t *testing.T, path func(string) string) {
	releasedFaultsAreRemembered(t, path)
	testkit.NoError(t, os.RemoveAll(path("abci/app-3")))
	testkit.NoError(t, os.RemoveAll(path("abci/app-4")))

	var apps []*recordedApp
	nodes := launchRecorded(t, path("abci"), func() []string {
		app := startRecordedApp(t, path, fmt.Sprint("abci/app-", len(apps)))
		apps = append(apps, app)
		return []string{"--app", app.address, "--gateway"}
	}, 0, 1, 2, 3, 4)

	// At another address, the peer cannot tell whether this is the process that got the interrupted block.
	tip := readTip(t, path("abci-tip.json"))
	nodes[2].awaitProblem(t, fmt.Sprint("it may hold block ", tip.Height))
	apps[2].kill()
	nodes[2].awaitProblem(t, "connection refused")
	apps[2].start(t, apps[2].cmd.Args...)

	for i, n := range nodes {
		if hash := n.appHashAt(t, tip.Height); hash != tip.AppHash {
			t.Errorf("peer %d has the hash %s, want %s", i, hash, tip.AppHash)
		}
	}

	// Peer 0 has executed nothing since its start, so its answers come from the stored results.
	answers := json.NewDecoder(strings.NewReader(clitest.Read(t, path("abci-answers.json"))))
	for _, request := range strings.Fields(clitest.Read(t, path("abci-requests.txt"))) {
		var want any
		testkit.NoError(t, answers.Decode(&want))
		if got := nodes[0].gatewayResult(t, request); !includesJSON(got, want) {
			t.Errorf("the answer to %s is\n%v, want\n%v", request, got, want)
		}
	}

	nodes[1].gatewayResult(t, "broadcast_tx_sync?tx=%22event5%22")
	for _, n := range nodes {
		n.appHashAt(t, tip.Height+1)
	}
	stopAll(t, nodes)
}

// Each peer runs without neighbours, so that only its files can tell it of the fault.
func releasedFaultsAreRemembered(t *testing.T, path func(string) string) {
	testkit.NoError(t, os.CopyFS(path("copied-app"), os.DirFS(path("abci/app-0"))))
	refused, _ := launchMoved(t, path("abci/peer-3"), "--alone", "--app", startRecordedApp(t, path, "copied-app").address)
	refused.awaitProblem(t, "has contradicted this peer's results")

	diverged, _ := launchMoved(t, path("abci/peer-4"), "--alone", "--app", startRecordedApp(t, path, "abci/app-4").address)
	diverged.awaitProblem(t, "the application has diverged")
	stopAll(t, []*runningNode{refused, diverged})
}

// gatewayResult returns the decoded result of a request to the node's gateway.
func (n *runningNode) gatewayResult(t *testing.T, request string) any {
	t.Helper()
	response, err := http.Get("http://" + n.api + "/" + request)
	testkit.NoError(t, err)
	defer response.Body.Close()

	var answer struct{ Result, Error any }
	testkit.NoError(t, json.NewDecoder(response.Body).Decode(&answer))
	if answer.Error != nil {
		t.Fatalf("%s: %v", request, answer.Error)
	}
	return answer.Result
}

// includesJSON reports whether two decoded values are equal, except that the objects in got may have more fields.
func includesJSON(got, want any) bool {
	switch want := want.(type) {
	case map[string]any:
		object, ok := got.(map[string]any)
		for key, value := range want {
			ok = ok && includesJSON(object[key], value)
		}
		return ok
	case []any:
		list, ok := got.([]any)
		return ok && slices.EqualFunc(list, want, includesJSON)
	}
	return got == want
}

// A new application replays a block that skips by halves, and one that skips by prefix.
func releasedSkippingReplays(t *testing.T, path func(string) string) {
	n, _ := launchMoved(t, path("halves"), "--alone", "--app", startRecordedApp(t, path, "halves-app").address)
	want := strings.TrimSpace(clitest.Read(t, path("halves-hash.txt")))
	if hash := n.appHashAt(t, 3); hash != want {
		t.Errorf("the replay gives the hash %s, want %s", hash, want)
	}

	n.commitOne(t, path("solo-client.key"))
	stopAll(t, []*runningNode{n})
}

// commitOne waits until the node is ready, and has committed a new transaction.
func (n *runningNode) commitOne(t *testing.T, key string) {
	t.Helper()
	n.awaitReady(t)
	peer(t, "tx", "submit", "continues", "--wait", "--key", key, "--api", n.api).Want(t, cli.ExitOK)
}

// The two homes of the restored orderer would fork their chain, so each gets its own copy of the member.
func releasedRestoresContinue(t *testing.T, path func(string) string) {
	peer(t, "restore", path("backup-pair"), "--home", path("restored-pair")).Want(t, cli.ExitOK)
	wantHeight(t, 1, "--home", path("restored-pair"))

	for _, home := range []string{"pair-0", "pair-waiting"} {
		orderer, address := launchMoved(t, path(home))
		if home == "pair-waiting" {
			// Only the file "restored" still names the member. Another peer's answer does not replace its answer.
			joined(t, path("newcomer"), filepath.Join(orderer.home, genesisFile), address)
			orderer.awaitProblem(t, "all peers have to answer")
		}

		memberHome := path(home + "-member")
		testkit.NoError(t, os.CopyFS(memberHome, os.DirFS(path("pair-1"))))
		testkit.NoError(t, os.Chmod(filepath.Join(memberHome, "identity.key"), 0o600))
		member, _ := launchMoved(t, memberHome, "--bootstrap", address)

		orderer.awaitReady(t)
		member.commitOne(t, path("solo-client.key"))
		stopAll(t, []*runningNode{orderer, member})
		wantHeight(t, 2, "--home", orderer.home)
	}
}

// The member stays halted by its stored evidence. Its orderer, which has never seen that evidence, continues.
func releasedHaltLasts(t *testing.T, path func(string) string) {
	member, _ := launchMoved(t, path("halted"))
	member.until(t, "the member is halted", func(ready bool, status string) bool {
		var s struct{ Halted string }
		return !ready && json.Unmarshal([]byte(status), &s) == nil && s.Halted != ""
	})

	orderer, _ := launchMoved(t, path("fixed"), "--alone")
	orderer.commitOne(t, path("solo-client.key"))
	stopAll(t, []*runningNode{member, orderer})
	wantHeight(t, 2, "--home", orderer.home)
}
