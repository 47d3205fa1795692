//go:build linux

package deploy

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
)

// image is the root file system and the configuration of the image that the Dockerfile builds.
type image struct {
	root            string
	User            string
	WorkingDir      string
	Env             []string
	Entrypoint, Cmd []string
	Healthcheck     struct{ Test []string }
}

func loadImage(t *testing.T) image {
	t.Helper()
	dir := prepared(t)
	i := decode[struct{ Docker struct{ Config image } }](t, read(t, filepath.Join(dir, "image.json"))).Docker.Config
	i.root = filepath.Join(dir, "root")
	return i
}

// newVolume returns a volume as Docker makes it for the home: with the owner and the mode of the image's directory.
func (i image) newVolume(t *testing.T) string {
	t.Helper()
	volume := filepath.Join(t.TempDir(), "volume")
	run(t, "cp", "-a", filepath.Join(i.root, i.WorkingDir), volume)
	return volume
}

// container says how an image is run: in namespaces of its own, as the image's user, without capabilities, with a read-only root.
type container struct {
	image  image
	host   *host    // nil: no network
	mounts []string // SOURCE:TARGET, or SOURCE:TARGET:ro
	env    []string // besides the image's
}

// enter makes the container's mounts in a new mount namespace, and becomes the program. Its arguments are the root, the working
// directory, the user, the mounts, "--", the environment and the program's words.
const enter = `
root=$1 directory=$2 user=$3; shift 3
mount --bind "$root" "$root"
for ((; $#; )); do
	IFS=: read -r source target mode <<<"$1"; shift
	[[ $source != -- ]] || break
	if [[ -d $source ]]; then mkdir -p "$root$target"; else mkdir -p "$root${target%/*}" && touch "$root$target"; fi
	mount --bind -o "${mode:-rw}" "$source" "$root$target"
done
mkdir -p "$root/proc" && mount -t proc proc "$root/proc"
mount -o remount,bind,ro "$root"
variables=()
while [[ $1 == *=* ]]; do variables+=("$1"); shift; done
exec setpriv --no-new-privs --clear-groups env -i "${variables[@]}" "$(type -P unshare)" --root="$root" --wd="$directory" --setuid="${user%:*}" --setgid="${user#*:}" "$@"`

// command returns a command whose process is the first one of the container.
func (c container) command(words ...string) *exec.Cmd {
	mounts, flags := append([]string{"/dev/null:/dev/null"}, c.mounts...), uintptr(syscall.CLONE_NEWNS|syscall.CLONE_NEWPID)
	if c.host != nil {
		mounts = append(mounts, c.host.lan.hostsFile+":/etc/hosts:ro")
	}
	args := slices.Concat([]string{"bash", "-euc", enter, "enter", c.image.root, c.image.WorkingDir, c.image.User}, mounts, []string{"--"}, c.image.Env, c.env, words)
	if c.host != nil {
		args = append([]string{"nsenter", "--net=/run/netns/" + c.host.namespace}, args...)
	} else {
		flags |= syscall.CLONE_NEWNET
	}
	cmd := exec.Command(args[0], args[1:]...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: flags}
	return cmd
}

// entry returns the command of the image's entry point, with arguments or else with the image's.
func (c container) entry(args ...string) *exec.Cmd {
	if len(args) == 0 {
		args = c.image.Cmd
	}
	return c.command(slices.Concat(c.image.Entrypoint, args)...)
}

// run runs the entry point, which must succeed, and returns its standard output.
func (c container) run(t *testing.T, args ...string) string {
	t.Helper()
	out, err := try(c.entry(args...))
	if err != nil {
		t.Fatalf("%v%s", err, out)
	}
	return out
}

// process is a container that runs.
type process struct {
	cmd   *exec.Cmd
	log   string        // path of its output
	ended chan struct{} // closed when cmd has its ProcessState
}

// start starts the entry point.
func (c container) start(t *testing.T, args ...string) *process {
	t.Helper()
	p := &process{cmd: c.entry(args...), log: filepath.Join(t.TempDir(), "log"), ended: make(chan struct{})}
	log, err := os.Create(p.log)
	must(t, err)
	defer log.Close()
	p.cmd.Stdout, p.cmd.Stderr = log, log
	must(t, p.cmd.Start())
	go func() {
		p.cmd.Wait()
		close(p.ended)
	}()
	t.Cleanup(func() {
		p.cmd.Process.Kill()
		<-p.ended
		if t.Failed() {
			t.Logf("the log of %q ends with\n%s", c.env, lastLines(read(t, p.log), 3))
		}
	})
	return p
}

// stop sends SIGTERM, and returns how long the process took to end. It must end without an error.
func (p *process) stop(t *testing.T) time.Duration {
	t.Helper()
	begun := time.Now()
	must(t, p.cmd.Process.Signal(syscall.SIGTERM))
	select {
	case <-p.ended:
	case <-time.After(hang):
		t.Fatal("the container does not stop")
	}
	if !p.cmd.ProcessState.Success() {
		t.Errorf("the container ends with %v", p.cmd.ProcessState)
	}
	return time.Since(begun)
}

// lan is a bridge in the tests' own network namespace, with a file of host names in place of a DNS server.
type lan struct {
	hostsFile string
	hosts     []*host
	made      int // number of hosts so far
}

// host is a network namespace with an address in a lan.
type host struct {
	lan       *lan
	namespace string
	ip        string
	name      string
}

func newLAN(t *testing.T) *lan {
	t.Helper()
	l := &lan{hostsFile: filepath.Join(t.TempDir(), "hosts")}
	must(t, os.WriteFile(l.hostsFile, nil, 0o644))
	run(t, "sh", "-c", "ip link add lan type bridge && ip address add 10.97.0.1/24 dev lan && ip link set lan up")
	t.Cleanup(func() {
		for len(l.hosts) > 0 {
			l.hosts[0].remove(t)
		}
		run(t, "ip", "link", "delete", "lan")
	})
	return l
}

// add adds a host with an address that no host has had before.
func (l *lan) add(t *testing.T, name string) *host {
	t.Helper()
	l.made++
	h := &host{lan: l, namespace: fmt.Sprintf("host%d", l.made), ip: fmt.Sprintf("10.97.0.%d", l.made+1), name: name}
	run(t, "sh", "-euc", `ip netns add $0
		ip link add $0 type veth peer name eth0 netns $0 && ip link set $0 master lan up
		ip -n $0 address add $1/24 dev eth0 && ip -n $0 link set eth0 up && ip -n $0 link set lo up`, h.namespace, h.ip)
	l.hosts = append(l.hosts, h)
	l.writeNames(t)
	return h
}

func (h *host) remove(t *testing.T) {
	t.Helper()
	run(t, "sh", "-euc", "ip link delete $0 && ip netns delete $0", h.namespace)
	h.lan.hosts = slices.DeleteFunc(h.lan.hosts, func(other *host) bool { return other == h })
	h.lan.writeNames(t)
}

func (l *lan) writeNames(t *testing.T) {
	t.Helper()
	var text strings.Builder
	for _, h := range l.hosts {
		fmt.Fprintln(&text, h.ip, h.name)
	}
	must(t, os.WriteFile(l.hostsFile, []byte(text.String()), 0o644))
}

// api returns the address of the API of the host's peer.
func (h *host) api() string { return h.ip + ":9700" }
