//go:build linux

package deploy

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"grapevine/internal/test/testkit"
)

// docker runs a command of Docker's client, which must succeed, and returns its standard output without the last newline.
func docker(t *testing.T, args ...string) string {
	t.Helper()
	return strings.TrimSpace(run(t, "docker", args...))
}

var building sync.Once

// useDocker builds the image grapevine, unless a test has done so, and puts its program into PATH. When the test ends, it removes
// all containers, volumes and networks.
func useDocker(t *testing.T) {
	t.Helper()
	files := imageFiles(t)
	building.Do(func() {
		docker(t, "build", "--quiet", "--tag", "grapevine", checkout(t))
		run(t, "bash", "-o", "pipefail", "-euc", `mkdir "$0" && docker export "$(docker create grapevine)" | tar -C "$0" -x`, files)
	})
	if _, err := os.Stat(files); err != nil {
		t.Fatal("an earlier test has failed to build the image")
	}
	t.Setenv("PATH", files+"/usr/bin:"+os.Getenv("PATH"))

	t.Cleanup(func() {
		for _, name := range strings.Fields(docker(t, "ps", "--all", "--format", "{{.Names}}")) {
			if t.Failed() {
				t.Logf("the log of %s ends with\n%s", name, container(name).endOfLog())
			}
			docker(t, "rm", "--force", name)
		}
		run(t, "sh", "-euc", "docker volume ls --quiet | xargs -r docker volume rm && docker network prune --force")
	})
}

// imageFiles returns the directory into which useDocker copies the image's files.
func imageFiles(t *testing.T) string {
	t.Helper()
	return filepath.Join(prepared(t), "image")
}

// container is the name or the ID of a container.
type container string

// inspect returns the value of a template for docker inspect.
func (c container) inspect(t *testing.T, template string) string {
	t.Helper()
	return docker(t, "inspect", "--type", "container", "--format", template, string(c))
}

// proc returns the directory of the container's first process in /proc.
func (c container) proc(t *testing.T) string {
	t.Helper()
	return "/proc/" + c.inspect(t, "{{.State.Pid}}")
}

func (c container) endOfLog() string {
	out, _ := exec.Command("docker", "logs", "--tail", "5", string(c)).CombinedOutput() // an error's text serves as well
	return string(out)
}

// awaitHealth waits until Docker has seen the health check pass.
func (c container) awaitHealth(t *testing.T) {
	t.Helper()
	testkit.WaitNoError(t, string(c)+" is healthy", func() error {
		if health := c.inspect(t, "{{json .State.Health}}"); !strings.Contains(health, `"Status":"healthy"`) {
			return fmt.Errorf("its health is %s", health)
		}
		return nil
	})
}

// stop sends SIGTERM, and returns how long the process took to end, without Docker's own work. It must end without an error.
func (c container) stop(t *testing.T) time.Duration {
	t.Helper()
	proc := c.proc(t)
	docker(t, "kill", "--signal", "TERM", string(c))
	took := testkit.Wait(t, "the container's process has ended", func() bool { return hasEnded(proc) })

	if code := docker(t, "wait", string(c)); code != "0" {
		t.Errorf("the container ends with the code %s:\n%s", code, c.endOfLog())
	}
	return took
}

func hasEnded(proc string) bool {
	_, err := os.Stat(proc)
	return err != nil
}

func (c container) checkStopsSoon(t *testing.T) {
	t.Helper()
	took := c.stop(t)
	t.Logf("the peer has stopped after %v", took.Round(time.Millisecond))
	if took > time.Second {
		t.Errorf("the peer stops after %v, want a second at most", took)
	}
}

// checkConfined checks that the process is not root's, has no capabilities, and cannot write its root. More are further lines
// of its status.
func (c container) checkConfined(t *testing.T, more ...string) {
	t.Helper()
	proc := c.proc(t)
	wantTexts(t, read(t, proc+"/status"), append(more, "Uid:\t65532\t65532\t65532", "CapEff:\t0000000000000000")...)
	if err := os.WriteFile(proc+"/root/written", nil, 0o644); err == nil {
		t.Errorf("the root of %s can be written", c)
	}
}

// noNewPrivileges is the line in the status of a process that cannot gain privileges.
const noNewPrivileges = "NoNewPrivs:\t1"
