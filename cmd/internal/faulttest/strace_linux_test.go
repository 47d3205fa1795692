package faulttest

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"grapevine/internal/test/testkit"
)

// fileCalls are the calls that are traced. A question mark lets strace ignore a call that the architecture lacks.
const fileCalls = "openat,close,read,pread64,write,pwrite64,lseek,fstat,?newfstatat,statfs,fstatfs,getdents64,readlinkat,mkdirat,unlinkat," +
	"?renameat,renameat2,linkat,fchmod,fchmodat,flock,ftruncate,fallocate,fsync,fdatasync,mmap,msync,copy_file_range"

// kill is the fault that ends the process before the call.
const kill = "KILL"

var errnos = map[string]syscall.Errno{"EIO": syscall.EIO, "ENOSPC": syscall.ENOSPC, "EMFILE": syscall.EMFILE, "ENOMEM": syscall.ENOMEM}

// faultsOf returns the ways in which a call fails.
func faultsOf(call string) []string {
	switch call {
	case "openat":
		return []string{"EMFILE"}
	case "mmap":
		return []string{"ENOMEM"}
	case "write", "pwrite64", "fallocate", "mkdirat":
		return []string{"ENOSPC", kill}
	case "ftruncate", "unlinkat", "renameat", "renameat2", "linkat", "fsync", "fdatasync", "msync":
		return []string{"EIO", kill}
	}
	return []string{"EIO"}
}

// site is a call on a file, whose path begins in the network's directory. Without a file it is that call on any file.
type site struct{ call, file string }

// injection makes the nth call at a site fail. The zero value only records all calls.
type injection struct {
	site
	nth   int
	fault string
}

// tracer applies an injection to the files in a directory.
type tracer struct {
	injection
	dir, output string
}

func (tr tracer) arguments() []string {
	args := []string{"-f", "-y", "-s0", "-e", "signal=none", "-o", tr.output, "-e", "trace=" + cmp.Or(tr.call, fileCalls)}
	if tr.call == "" {
		return args
	}

	effect := "error=" + tr.fault
	if tr.fault == kill {
		effect = "signal=KILL"
	}
	args = append(args, "-e", fmt.Sprintf("inject=%s:%s:when=%d", tr.call, effect, tr.nth))
	if tr.file != "" {
		args = append(args, "-P", filepath.Join(tr.dir, tr.file))
	}
	return args
}

// prefix returns the words before a command that is traced from its start. The command remains the caller's child.
func (tr tracer) prefix() []string {
	words := append([]string{"strace", "-D", "-qq"}, tr.arguments()...)
	if tr.fault != kill { // strace delivers no signal at the stops of this faster mode
		words = append(words, "--seccomp-bpf")
	}
	return words
}

// attach traces a running process until detach is called.
func (tr tracer) attach(t *testing.T, p *process) (detach func()) {
	t.Helper()
	strace := launch(t, append([]string{"strace", "-p", strconv.Itoa(p.cmd.Process.Pid)}, tr.arguments()...)...)
	isAttached := func() bool { return strings.Contains(strace.log.String(), " attached") }
	testkit.Wait(t, "strace attaches", func() bool { return isAttached() || strace.hasExited() })
	if !isAttached() {
		t.Fatalf("strace cannot attach: %s", strace.log)
	}
	return func() { strace.end(t, syscall.SIGTERM) }
}

func (tr tracer) trace() string {
	raw, _ := os.ReadFile(tr.output) // strace may not have begun
	return string(raw)
}

func (tr tracer) hasInjected() bool { return strings.Contains(tr.trace(), "(INJECTED)") }

var callLine = regexp.MustCompile(`(?m)^\d+ +(\w+)\((.*)$`)

// calls returns how often the trace has each site.
func (tr tracer) calls() map[site]int {
	path := regexp.MustCompile(`[<"]` + regexp.QuoteMeta(tr.dir) + `/([^>"]+)`)
	counts := map[site]int{}
	for _, line := range callLine.FindAllStringSubmatch(tr.trace(), -1) {
		call := line[1]
		arguments, _, _ := strings.Cut(line[2], ") = ")
		if paths := path.FindAllStringSubmatch(arguments, -1); paths != nil {
			counts[site{call, paths[len(paths)-1][1]}]++ // of a renamed file, the new name is the same in each trial
		} else if call == "msync" { // it has only an address
			counts[site{call: call}]++
		}
	}
	return counts
}

func needStrace(t *testing.T) {
	t.Helper()
	if _, err := exec.LookPath("strace"); err != nil {
		t.Skip("strace is not installed")
	}
}
