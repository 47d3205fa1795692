//go:build linux

package deploy

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"grapevine/internal/test/testkit"
)

// laboratory is a set of Debian machines with systemd and SSH, each in a network namespace.
type laboratory struct {
	dir   string // has the inventory, the output and the key for SSH
	hosts []*host
}

// bootLaboratory boots machines from the Debian that test.sh has made.
func bootLaboratory(t *testing.T, machines int) *laboratory {
	t.Helper()
	base := filepath.Join(prepared(t), "debian")
	l, lan := &laboratory{dir: t.TempDir()}, newLAN(t)
	run(t, "ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", l.dir+"/key")
	hostKey, known := read(t, base+"/etc/ssh/ssh_host_ed25519_key.pub"), ""
	for i := range machines {
		h, root := lan.add(t, fmt.Sprintf("lab%d", i+1)), filepath.Join(t.TempDir(), "root")
		run(t, "cp", "-a", base, root)
		run(t, "install", "-D", "-m", "644", l.dir+"/key.pub", root+"/home/debian/.ssh/authorized_keys")
		boot := exec.Command("systemd-nspawn", "--quiet", "--register=no", "--keep-unit", "--console=passive", "--boot", "--link-journal=no", "--resolv-conf=off",
			"--machine="+h.name, "--directory="+root, "--network-namespace-path=/run/netns/"+h.namespace)
		startMachine(t, boot)
		l.hosts, known = append(l.hosts, h), known+h.ip+" "+hostKey
	}
	must(t, os.WriteFile(l.dir+"/known_hosts", []byte(known), 0o600))
	for _, h := range l.hosts {
		testkit.WaitNoError(t, h.name+" answers by SSH", func() error {
			_, err := l.ssh(h, "true")
			return err
		})
	}
	return l
}

// startMachine starts a machine, and has it halt when the test ends.
func startMachine(t *testing.T, boot *exec.Cmd) {
	t.Helper()
	var stderr strings.Builder
	boot.Stderr = &stderr
	must(t, boot.Start())
	t.Cleanup(func() {
		boot.Process.Signal(os.Interrupt)
		if err := boot.Wait(); err != nil {
			t.Logf("a machine ends with %v: %s", err, &stderr)
		}
	})
}

func (l *laboratory) sshFlags() string {
	return fmt.Sprintf("-F /dev/null -i %[1]s/key -o UserKnownHostsFile=%[1]s/known_hosts -o BatchMode=yes", l.dir)
}

func (l *laboratory) ssh(h *host, command string) (string, error) {
	return try(exec.Command("ssh", append(strings.Fields(l.sshFlags()), "debian@"+h.ip, command)...))
}

// play runs a playbook on the machines, of which four order, and returns its output.
func (l *laboratory) play(t *testing.T, args ...string) string {
	t.Helper()
	inventory := "[orderers]\n"
	for i, h := range l.hosts {
		if i == 4 {
			inventory += "[peers]\n"
		}
		inventory += h.name + " ansible_host=" + h.ip + "\n"
	}
	inventory += fmt.Sprintf("[peers:children]\norderers\n[peers:vars]\nansible_user=debian\nansible_ssh_common_args=%q\n", l.sshFlags())
	must(t, os.WriteFile(l.dir+"/inventory.ini", []byte(inventory), 0o644))
	cmd := exec.Command("ansible-playbook", append([]string{"--inventory", l.dir + "/inventory.ini"}, args...)...)
	cmd.Dir, cmd.Env = "ansible", append(os.Environ(), "ANSIBLE_HOME="+l.dir, "ANSIBLE_SSH_CONTROL_PATH_DIR="+l.dir, "LC_ALL=C.UTF-8")
	begun := time.Now()
	out, err := try(cmd)
	if err != nil {
		t.Fatalf("%v%s", err, lastLines(out, 60))
	}
	if _, shown, found := strings.Cut(out, "Show the end of the report"); found {
		shown, _, _ = strings.Cut(shown, "TASK")
		t.Log(shown)
	}
	t.Logf("%q took %v", args, time.Since(begun).Round(time.Second))
	return out
}

func TestAnsible(t *testing.T) {
	l := bootLaboratory(t, 6)
	l.play(t, "lab.yml", "--extra-vars", "grapevine_rate=120 grapevine_duration=30s grapevine_permissioned=true")
	report := read(t, l.dir+"/output/report.txt")
	for _, want := range []string{"6 of 6 peers were asked. The ledgers agree: yes", "Each has the 3600 acknowledged transactions exactly once: yes"} {
		if !strings.Contains(report, want) {
			t.Errorf("the report lacks %q", want)
		}
	}
	if log := read(t, l.dir+"/output/logs/lab1.log"); !strings.Contains(log, "status=9/KILL") {
		t.Errorf("the first orderer was not killed:\n%s", lastLines(log, 10))
	}
	for _, h := range l.hosts {
		if _, err := l.ssh(h, "! systemctl is-active grapevine && sudo test ! -e /var/lib/grapevine-administrator.key"); err != nil {
			t.Errorf("%s runs a peer, or has the administrator's key: %v", h.name, err)
		}
	}
	read(t, l.dir+"/output/administrator.key")

	l.play(t, "up.yml")
	l.play(t, "up.yml", "--extra-vars", `{"grapevine_settings": {"keep": "50GiB"}}`)
	if status, err := l.ssh(l.hosts[5], "peer status"); err != nil || !strings.Contains(status, "50GiB") {
		t.Errorf("the setting has not arrived: %s, %v", status, err)
	}
	if out := l.play(t, "up.yml", "--extra-vars", `{"grapevine_settings": {"keep": "50GiB"}}`); regexp.MustCompile(`changed=[1-9]`).MatchString(out) {
		t.Errorf("a second run changes something:\n%s", out)
	}
	l.play(t, "down.yml", "--extra-vars", "grapevine_remove=true")
	if _, err := l.ssh(l.hosts[0], "test ! -e /usr/bin/peer && test ! -e /var/lib/grapevine"); err != nil {
		t.Errorf("the peer is not removed: %v", err)
	}
}
