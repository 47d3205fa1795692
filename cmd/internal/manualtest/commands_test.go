package manualtest

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"grapevine/cmd/internal/cli/clitest"
	"grapevine/internal/files/dirglob"
	"grapevine/internal/test/testkit"
	"grapevine/testnet/local"
)

// scripts returns the absolute paths of the scripts that run blocks of the manual.
func scripts(t *testing.T) []string {
	t.Helper()
	files, err := dirglob.Match(absolute(t, "testdata"), "*.sh")
	if err != nil || len(files) == 0 {
		t.Fatalf("found %d scripts, %v", len(files), err)
	}
	return files
}

func absolute(t *testing.T, path string) string {
	t.Helper()
	path, err := filepath.Abs(path)
	if err != nil {
		t.Fatal(err)
	}
	return path
}

var (
	peer = clitest.Program{Name: "peer", Package: "../../peer"}
	lab  = clitest.Program{Name: "lab", Package: "../../lab"}
)

// writeBlocks writes each shell block of the manual into a file with its name, and returns their directory.
func writeBlocks(t *testing.T) string {
	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, "docs"), 0o755); err != nil {
		t.Fatal(err)
	}
	for _, s := range readManual(t) {
		for i, commands := range s.blocks {
			clitest.Write(t, commands, dir, s.blockName(i))
			clitest.Write(t, s.outputs[i], dir, s.blockName(i)+".out")
		}
	}
	return dir
}

// thirdPartyScripts download and build the programs of other projects.
var thirdPartyScripts = []string{"abci.sh", "cosmos-sdk.sh"}

var withThirdParty = flag.Bool("third-party", false, "also run the scripts that build the programs of other projects")

// shellFor returns the command that runs a script. One that mounts a disk gets a mount namespace of its own.
func shellFor(t *testing.T, script string) []string {
	if !strings.Contains(clitest.Read(t, script), "\nmount ") {
		return []string{"bash"}
	}
	if err := exec.Command("unshare", "-m", "true").Run(); err != nil {
		t.Skipf("mounting a file system takes root and a mount namespace: %v", err)
	}
	return []string{"unshare", "-m", "bash"}
}

// TestSoakCommands runs the manual's commands with real peers. Each script starts in an empty directory, with the functions of prelude.bash.
func TestSoakCommands(t *testing.T) {
	for _, program := range []string{"curl", "jq", "python3"} {
		_, err := exec.LookPath(program)
		if err != nil && !*withThirdParty {
			t.Skipf("%s is not installed", program)
		}
	}

	blocks := writeBlocks(t)
	path := strings.Join([]string{filepath.Dir(peer.Path(t)), filepath.Dir(lab.Path(t)), os.Getenv("PATH")}, string(filepath.ListSeparator))
	inherited := slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "GRAPEVINE_") })
	for _, script := range scripts(t) {
		t.Run(filepath.Base(script), func(t *testing.T) {
			if slices.Contains(thirdPartyScripts, filepath.Base(script)) && !*withThirdParty {
				t.Skip("scripts/soak.sh --manual runs it")
			}
			if filepath.Base(script) == "hsm.sh" && os.Getenv("PKCS11_LIBRARY") == "" {
				t.Skip("scripts/soak.sh --keys runs it")
			}

			ports, err := local.FreePorts(16)
			if err != nil {
				t.Fatal(err)
			}
			ctx, cancel := context.WithTimeout(t.Context(), 20*time.Minute) // one builds a Cosmos SDK chain
			defer cancel()
			args := append(shellFor(t, script), "-c", `source "$1"; source "$2"`, "bash", absolute(t, "testdata/prelude.bash"), script)
			cmd := exec.CommandContext(ctx, args[0], args[1:]...)
			cmd.Dir = t.TempDir()
			cmd.Env = append(inherited, "PATH="+path, "ROOT="+absolute(t, root), "BLOCKS="+blocks, "PORTS="+strings.Trim(fmt.Sprint(ports), "[]"))
			cmd.Env = append(cmd.Env, fmt.Sprint("DEADLINE=", testkit.Deadline().Seconds()))
			cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) } // so that the script stops its peers
			cmd.WaitDelay = time.Minute
			out, err := cmd.CombinedOutput()
			if err != nil {
				t.Errorf("%v; the output ends with:\n%s", err, lastSection(string(out)))
			}
			t.Logf("the whole output:\n%s", out)
		})
	}
}

// lastSection returns the end of a script's output, from the last "== PAGE#SECTION N" heading on. A script exits at its first
// error, so this part has the error message.
func lastSection(out string) string {
	heading := strings.LastIndex(out, "\n== ")
	return out[heading+1:]
}
