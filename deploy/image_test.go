//go:build linux

package deploy

import (
	"debug/elf"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"grapevine/internal/test/testkit"
)

func TestImageHasOneStaticProgram(t *testing.T) {
	i := loadImage(t)
	t.Logf("the image has\n%s", read(t, filepath.Join(prepared(t), "files")))
	if programs := strings.Fields(run(t, "find", i.root, "-type", "f", "-perm", "/111", "-printf", "/%P\n")); len(programs) != 1 {
		t.Errorf("the programs are %q, want one", programs)
	}
	program, err := elf.Open(filepath.Join(i.root, "usr/bin/peer"))
	must(t, err)
	defer program.Close()
	if libraries, err := program.ImportedLibraries(); err != nil || len(libraries) > 0 {
		t.Errorf("the program needs the libraries %q, %v", libraries, err)
	}
	revision := run(t, "git", "rev-parse", "HEAD")[:12]
	if version := (container{image: i}).run(t, "version"); !strings.Contains(version, revision) {
		t.Errorf("the version is %q, want one with %s", version, revision)
	}
}

// The commands of docs/containers.md for one peer.
func TestImageRunsAPeer(t *testing.T) {
	i := loadImage(t)
	c := container{image: i, host: newLAN(t).add(t, "alice"), mounts: []string{i.newVolume(t) + ":" + i.WorkingDir}}
	health := func() error {
		_, err := try(c.command(i.Healthcheck.Test[1:]...))
		return err
	}
	c.run(t, "init", "--alone", "--fixed-rules")
	if health() == nil {
		t.Error("the health check passes without a peer")
	}
	p := c.start(t)
	testkit.WaitNoError(t, "the health check passes", health)
	checkConfined(t, p)
	if out := c.run(t, "tx", "submit", "hello, world", "--wait"); !strings.Contains(out, "block 1") {
		t.Errorf("the transaction is in no block: %s", out)
	}
	checkStopsSoon(t, p)
	c.mounts = append(c.mounts, i.newVolume(t)+":/tmp")
	c.run(t, "ledger", "verify")
}

// checkConfined checks that a process is not root's, has no capabilities, and cannot write its root.
func checkConfined(t *testing.T, p *process) {
	t.Helper()
	proc := fmt.Sprintf("/proc/%d/", p.cmd.Process.Pid)
	status := read(t, proc+"status")
	for _, want := range []string{"Uid:\t65532\t65532\t65532", "CapEff:\t0000000000000000", "NoNewPrivs:\t1"} {
		if !strings.Contains(status, want) {
			t.Errorf("the process has no %q:\n%s", want, status)
		}
	}
	if err := os.WriteFile(proc+"root/written", nil, 0o644); err == nil {
		t.Error("the root can be written")
	}
}

func checkStopsSoon(t *testing.T, p *process) {
	t.Helper()
	took := p.stop(t)
	t.Logf("the peer has stopped after %v", took.Round(time.Millisecond))
	if took > time.Second {
		t.Errorf("the peer stops after %v, want a second at most", took)
	}
}
