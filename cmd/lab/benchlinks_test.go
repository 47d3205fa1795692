package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"grapevine/cmd/internal/cli"
	"grapevine/cmd/lab/internal/linkbench"
	"grapevine/internal/lab/tunnet"
	"grapevine/internal/test/testkit"
)

// smallLinkBenchmark returns the arguments for two peers, or skips the test if this machine cannot run them.
func smallLinkBenchmark(t *testing.T, more ...string) []string {
	testkit.Slow(t)
	if err := tunnet.Check("reno"); err != nil {
		t.Skip(err)
	}
	args := strings.Fields("bench links --protocol grapevine -n 2 --orderers 1 --origins 1 --loads 2% --congestion reno")
	args = append(args, "--peer-binary", built.Path(t), "--timeout", testkit.Deadline().String())
	return append(args, more...)
}

func TestBenchLinksCarriesBothTransports(t *testing.T) {
	for _, transport := range []string{"quic", "tcp"} {
		picture := filepath.Join(t.TempDir(), "curves.svg")
		out := lab(t, smallLinkBenchmark(t, "--transport", transport, "--duration", "1s", "--plot", picture, "-o", "json")...).Want(t, cli.ExitOK).Out
		var result linkbench.Result
		testkit.NoError(t, json.Unmarshal([]byte(out), &result))

		p := result.Curves[0].Points[0]
		if p.Payloads != 7 || p.Failed > 0 || p.P50 < 2*result.Delay {
			t.Errorf("want 7 commits that take a round trip: %s", out)
		}
		usesOther := transport == "tcp" && p.TCP < 0.5 || transport == "quic" && p.TCP > 0.5
		if usesOther {
			t.Errorf("want %s: %s", transport, out)
		}
		if svg := string(testkit.Must(os.ReadFile(picture))); !strings.Contains(svg, "2 nodes as processes") {
			t.Errorf("the plot does not describe the network: %s", svg)
		}
	}
}

func TestBenchLinksCleansUpAfterAnInterrupt(t *testing.T) {
	cmd := program.Command(t, smallLinkBenchmark(t, "--duration", "1h")...)
	dir := t.TempDir()
	cmd.Env = append(cmd.Environ(), "TMPDIR="+dir)
	testkit.NoError(t, cmd.Start())
	testkit.Wait(t, "both peers run", func() bool { return countProcesses("start\x00--home\x00"+dir) >= 2 })

	testkit.NoError(t, cmd.Process.Signal(os.Interrupt))
	if cmd.Wait() == nil {
		t.Error("the interrupted command has succeeded")
	}
	if files, processes := testkit.Must(os.ReadDir(dir)), countProcesses(dir); len(files)+processes > 0 {
		t.Errorf("%d processes and the files %v are left", processes, files)
	}
}

// countProcesses returns the number of processes whose arguments contain a text.
func countProcesses(text string) (count int) {
	for _, process := range testkit.Must(os.ReadDir("/proc")) {
		if args, err := os.ReadFile(filepath.Join("/proc", process.Name(), "cmdline")); err == nil && strings.Contains(string(args), text) {
			count++
		}
	}
	return count
}

func TestBenchLinksSaysWhatItNeeds(t *testing.T) {
	for _, flag := range []string{"--orderers=8", "--origins=8", "--loss=100%", "--queue=-1s", "--tx-size=1B", "--duration=1000h", "--loads=0%", "--plot=a.txt", "--runs=0"} {
		name, _, _ := strings.Cut(flag, "=")
		lab(t, "bench", "links", flag).Want(t, cli.ExitUsage, name)
	}

	cmd := program.Command(t, "bench", "links")
	cmd.Env = append(cmd.Environ(), "PATH="+t.TempDir())
	out, _ := cmd.CombinedOutput()
	if cmd.ProcessState.ExitCode() != cli.ExitRefused || !strings.Contains(string(out), "need Linux, root") {
		t.Errorf("without the program ip: %v: %s", cmd.ProcessState, out)
	}
}
