//go:build linux

package deploy

import (
	"debug/elf"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"grapevine/internal/test/testkit"
)

func TestImageHasOneStaticProgram(t *testing.T) {
	useDocker(t)
	files := imageFiles(t)
	t.Logf("the image has\n%s", run(t, "find", files, "-type", "f", "!", "-empty", "-printf", "%M %U:%G %9s /%P\n"))

	// Docker adds empty files to a container.
	if programs := strings.Fields(run(t, "find", files, "-type", "f", "!", "-empty", "-perm", "/111", "-printf", "/%P\n")); len(programs) != 1 {
		t.Errorf("the programs are %q, want one", programs)
	}
	program, err := elf.Open(filepath.Join(files, "usr/bin/peer"))
	must(t, err)
	defer program.Close()
	if libraries, err := program.ImportedLibraries(); err != nil || len(libraries) > 0 {
		t.Errorf("the program needs the libraries %q, %v", libraries, err)
	}

	revision := run(t, "git", "-C", checkout(t), "rev-parse", "HEAD")[:12]
	wantTexts(t, docker(t, "run", "--rm", "grapevine", "version"), revision)
	wantTexts(t, read(t, files+"/usr/share/doc/grapevine/LICENSES-of-modules.txt"), "== github.com/libp2p/go-libp2p@")
}

func TestImageRunsAPeerAsThePageSays(t *testing.T) {
	useDocker(t)
	out := shell(t, checkout(t), commands(t, onePeerBlock))
	wantTexts(t, out, "block 1", "peer start")
	if strings.Contains(out, "systemctl") {
		t.Errorf("the advice is for a machine with systemd:\n%s", out)
	}

	const alice container = "alice"
	alice.awaitHealth(t)
	alice.checkConfined(t)
	wantTexts(t, docker(t, "exec", "alice", "peer", "status"), "memory limit", "512 MiB")
	alice.checkStopsSoon(t)

	stopped := []string{"run", "--rm", "--read-only", "--volumes-from", "alice"}
	docker(t, slices.Concat(stopped, options(t, "--tmpfs"), []string{"grapevine", "ledger", "verify"})...)

	check := decode[[]string](t, alice.inspect(t, "{{json .Config.Healthcheck.Test}}"))
	withoutPeer := exec.Command("docker", slices.Concat(stopped, []string{"--entrypoint", check[1], "grapevine"}, check[2:])...)
	if _, err := try(withoutPeer); withoutPeer.ProcessState.ExitCode() != 1 {
		t.Errorf("without a peer the health check ends with %v, want the code 1", err)
	}
}

// A container joins a peer on the host. Clients and further peers reach it through the ports that the page publishes.
func TestImageJoinsWithPublishedPorts(t *testing.T) {
	useDocker(t)
	const (
		hostIP    = "10.96.0.1"
		onHost    = "/ip4/" + hostIP
		published = "127.0.0.1:9700"
	)
	run(t, "ip", "address", "add", hostIP, "dev", "lo")
	t.Cleanup(func() { run(t, "ip", "address", "delete", hostIP+"/32", "dev", "lo") })

	founder := startOnHost(t, "9800", onHost+"/udp/9801/quic-v1", "--fixed-rules")
	genesis := filepath.Join(founder.home, "genesis.json")
	run(t, "chmod", "a+r", genesis)

	const volume = "--volume=bob:/var/lib/grapevine"
	addrs := []string{onHost + "/udp/9701/quic-v1", onHost + "/tcp/9701"}
	docker(t, "run", "--rm", volume, "--volume="+genesis+":/genesis.json:ro", "grapevine", "init", "--genesis", "/genesis.json",
		"--bootstrap", onHost+"/udp/9801/quic-v1/p2p/"+statusOf(t, founder.api).PeerID, "--advertise", strings.Join(addrs, ","))
	docker(t, slices.Concat([]string{"run", "--detach", "--read-only", volume},
		options(t, "-p 9701"), options(t, "-e GRAPEVINE_API"), options(t, "--stop-timeout"), []string{"grapevine"})...)
	awaitAnswer(t, "http://"+published+"/readyz")
	wantTexts(t, run(t, "peer", "tx", "submit", "x", "--wait", "--api", published, "--key", t.TempDir()+"/key"), "block 1")

	// Each newcomer knows only one of the container's addresses.
	bob := "/p2p/" + statusOf(t, published).PeerID
	byQUIC := startOnHost(t, "9810", onHost+"/udp/9811/quic-v1", "--genesis", genesis, "--bootstrap", addrs[0]+bob)
	byTCP := startOnHost(t, "9820", onHost+"/tcp/9821", "--genesis", genesis, "--bootstrap", addrs[1]+bob)
	for _, newcomer := range []hostPeer{byQUIC, byTCP} {
		testkit.Wait(t, "the newcomer at "+newcomer.api+" has the block", func() bool { return statusOf(t, newcomer.api).Height > 0 })
	}
}

// hostPeer is a peer outside any container.
type hostPeer struct{ home, api string }

// startOnHost starts a peer with further flags of peer init, and waits until its API answers.
func startOnHost(t *testing.T, apiPort, listen string, flags ...string) hostPeer {
	t.Helper()
	p := hostPeer{home: filepath.Join(t.TempDir(), "home"), api: "127.0.0.1:" + apiPort}
	run(t, "peer", append([]string{"init", "--home", p.home, "--api", p.api, "--listen", listen}, flags...)...)
	serve(t, "peer", "start", "--home", p.home)
	awaitAnswer(t, "http://"+p.api+"/healthz")
	return p
}

type status struct {
	PeerID string `json:"peer_id"`
	Height int
}

func statusOf(t *testing.T, api string) status {
	t.Helper()
	return decode[status](t, run(t, "peer", "status", "--output", "json", "--api", api))
}
