package main

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"grapevine/cmd/internal/cli"
	"grapevine/cmd/internal/cli/clitest"
	"grapevine/testnet/local"
)

// unpackRelease4 unpacks an archive of release 0.4.0, and returns a function that gives the paths of its files.
func unpackRelease4(t *testing.T, archive, root string) (path func(string) string) {
	dir := t.TempDir()
	unpack(t, filepath.Join(clitest.Releases, "4-22b5d6b", archive), dir)
	return func(name string) string { return filepath.Join(dir, root, name) }
}

// All that release 0.4.0 stores opens, and its networks continue: see network.md beside the archive.
func TestLargeReleasedBFTNetwork(t *testing.T) {
	path := unpackRelease4(t, "network.tar.gz", "home-22b5d6b")
	releasedNetworksContinue(t, path, "gateway")
}

// releasedNetworksContinue checks what the archives of all releases since 0.4.0 have in common. Secured is the name of
// the home with TLS and tokens.
func releasedNetworksContinue(t *testing.T, path func(string) string, secured string) {
	for name, test := range map[string]func(*testing.T){
		"files":           func(t *testing.T) { releasedFilesOpen(t, path, secured) },
		"testnet":         func(t *testing.T) { releasedBFTContinues(t, path) },
		"credentials":     func(t *testing.T) { releasedCredentialsWork(t, path, secured) },
		"other protocols": func(t *testing.T) { releasedOrderersContinue(t, path) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t)
		})
	}
}

func releasedFilesOpen(t *testing.T, path func(string) string, secured string) {
	genesis := path("testnet/peer-0/" + genesisFile)
	wantHeight(t, 8, path("archive"), "--genesis", genesis)
	peer(t, "proof", "verify", path("proof.pem"), "--genesis", genesis).Want(t, cli.ExitOK)
	peer(t, "proof", "verify", path("proof-switched.pem"), "--genesis", path("switched/peer-0/"+genesisFile)).Want(t, cli.ExitOK)
	for backup, height := range map[string]uint64{"backup": 52, "backup-" + secured: 48} {
		peer(t, "restore", path(backup), "--home", path("restored-"+backup)).Want(t, cli.ExitOK)
		wantHeight(t, height, "--home", path("restored-"+backup))
	}
	peer(t, "init", "--home", path("unused"), "--genesis", genesis).Want(t, cli.ExitOK)
	peer(t, "provision", "home", path("provisioned"), "--index", "0", "--home", path("provisioned-0"), "--host", "peer-{index}").Want(t, cli.ExitOK)
}

// The orderers decide the block that two of them had prepared. The application replays the chain, and agrees with the stored results.
func releasedBFTContinues(t *testing.T, path func(string) string) {
	wantHeight(t, 52, "--home", path("testnet/peer-1"))
	nodes := launchRecorded(t, path("testnet"), func() []string {
		ports, err := local.FreePorts(1)
		if err != nil {
			t.Fatal(err)
		}
		address := fmt.Sprint("tcp://127.0.0.1:", ports[0])
		app := exec.Command(kvstore.Path(t), address)
		if err := app.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { app.Process.Kill(); app.Wait() })
		return []string{"--app", address}
	}, 0, 1, 2, 3, 4)
	awaitEmptyPools(t, nodes, 52)
	at := []string{"--api", nodes[4].api}
	peer(t, append([]string{"tx", "submit", "set continues yes", "--wait", "--key", path("testnet/client.key")}, at...)...).Want(t, cli.ExitOK)
	for _, id := range strings.Fields(clitest.Read(t, path("pending.txt"))) {
		clitest.Eventually(t, func() bool {
			return strings.Contains(peer(t, append([]string{"tx", "get", id}, at...)...).Out, "committed")
		}, "%s is not committed", id)
	}
	peer(t, append([]string{"chain", "sign", path("change-unsigned.pem"), "--key", path("testnet/administrator.key")}, at...)...).Want(t, cli.ExitOK)
	peer(t, append([]string{"chain", "submit", path("change-signed.pem")}, at...)...).Want(t, cli.ExitOK)
	stopAll(t, nodes)
}

func releasedCredentialsWork(t *testing.T, path func(string) string, secured string) {
	api, settings := loopback(t)
	n := &runningNode{home: path(secured)}
	wantHeight(t, 52, "--home", n.home)
	clitest.Write(t, "", n.home, "neighbours")
	n.launch(t, append(settings, "--bootstrap", "")...)
	status := func(credentials ...string) clitest.Result {
		return peer(t, append([]string{"status", "--api", "https://" + api, "--tls-ca", path(secured + "/api.crt")}, credentials...)...)
	}
	clitest.Eventually(t, func() bool { return status("--token-file", path("read.token")).Code == cli.ExitOK }, "the token is not accepted:\n%s", n.log)
	status("--tls-cert", path("billing.crt"), "--tls-key", path("billing.key")).Want(t, cli.ExitOK)
	if r := status("--token-file", path("revoked.token")); r.Code == cli.ExitOK {
		t.Error("a revoked token is accepted")
	}
	stopAll(t, []*runningNode{n})
}

func releasedOrderersContinue(t *testing.T, path func(string) string) {
	for _, dir := range []string{"switched", "raft"} {
		nodes := launchRecorded(t, path(dir), nil, 0, 1)
		awaitEmptyPools(t, nodes, 0)
		peer(t, "tx", "submit", "continues", "--wait", "--key", path(dir+"/client.key"), "--api", nodes[1].api).Want(t, cli.ExitOK)
		if dir == "switched" {
			printed(t, peer(t, "chain", "recover", "--file", path("recovery.json"), "--api", nodes[0].api+","+nodes[1].api), "block 4")
		}
		stopAll(t, nodes)
	}
	api, settings := loopback(t)
	solo := &runningNode{home: path("solo"), api: api}
	solo.start(t, settings...)
	peer(t, "tx", "submit", "continues", "--wait", "--key", path("solo-client.key"), "--api", api).Want(t, cli.ExitOK)
	stopAll(t, []*runningNode{solo})
}

// The orderers of release 0.4.0 have signed a block that nobody can append: see network.md beside the archive. They name its producer, and
// the administrator replaces it, although it runs.
func TestLargeStuckNetworkIsRecovered(t *testing.T) {
	t.Parallel()
	path := unpackRelease4(t, "stuck.tar.gz", "stuck")
	faulty := recordedID(t, path("peer-0"))
	nodes := launchRecorded(t, path(""), nil, 1, 2, 3, 4, 0)
	var apis []string
	for _, n := range nodes[:3] {
		n.until(t, "the orderer names the remedy", func(ready bool, status string) bool {
			return !ready && strings.Contains(status, "peer chain recover --remove-orderer "+faulty)
		})
	}
	for _, n := range nodes {
		n.until(t, "the node has the chain", func(_ bool, status string) bool { return strings.Contains(status, `"height":1,`) })
		apis = append(apis, n.api)
	}
	args := []string{"chain", "recover", "--api", strings.Join(apis, ","), "--key", path("administrator.key"), "--file", path("recovery.json")}
	peer(t, args...).Want(t, cli.ExitRefused, "4 of 4 orderers answer", "--remove-orderer")
	peer(t, append(args, "--remove-orderer", faulty)...).Want(t, cli.ExitOK)
	peer(t, "tx", "submit", "continues", "--wait", "--key", path("client.key"), "--api", nodes[3].api).Want(t, cli.ExitOK)
	awaitEmptyPools(t, nodes, 2)
	stopAll(t, nodes)
	if log := nodes[0].log.String(); !strings.Contains(log, `invalid block" height=2 orderer=`+faulty) {
		t.Errorf("the log does not name the block's producer:\n%s", log)
	}
}
