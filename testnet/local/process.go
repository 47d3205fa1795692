package local

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	"grapevine/api"
	"grapevine/internal/p2p/emulation"
	"grapevine/p2p/membership"
)

// Process identifies a process, even after its ID was reused. The zero value identifies no process.
type Process struct {
	PID int `json:"pid"`
	// Started is the start time in the system's own format. It is only compared.
	Started string `json:"started"`
}

// identify returns the process that has a process ID now. It returns the zero value when there is
// none, or only a zombie.
func identify(pid int) (Process, error) {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err == nil {
		return fromStat(pid, stat)
	}
	if _, noProc := os.Stat("/proc/self/stat"); noProc != nil {
		return fromPS(pid)
	}
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ESRCH) {
		return Process{}, nil
	}
	return Process{}, fmt.Errorf("looking at process %d: %w", pid, err)
}

// fromStat parses Linux's /proc/PID/stat: the process ID, the name in parentheses, which may have any
// characters, the state, as the 20th field the number of threads, and as the 22nd field the start time in ticks since boot.
func fromStat(pid int, stat []byte) (Process, error) {
	fields := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:])) // from the third field, the state
	if len(fields) < 20 {
		return Process{}, fmt.Errorf("looking at process %d: /proc/%d/stat is %q", pid, pid, stat)
	}
	// The state is that of the first thread. The process keeps its files and locks until the others have ended too.
	if threads := fields[17]; fields[0] == "Z" && (threads == "1" || threads == "0") || fields[0] == "X" {
		return Process{}, nil
	}
	boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return Process{}, fmt.Errorf("looking at process %d: %w", pid, err)
	}
	return Process{pid, fields[19] + " ticks after boot " + strings.TrimSpace(string(boot))}, nil
}

// isSuspended says whether a signal has suspended the process.
func (p Process) isSuspended() bool {
	running, _ := p.Running()
	if !running {
		return false
	}

	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", p.PID))
	if err != nil {
		return isSuspendedByPS(p.PID)
	}
	afterName := stat[bytes.LastIndexByte(stat, ')')+1:]
	return bytes.HasPrefix(afterName, []byte(" T"))
}

// Running says whether the process still runs, or is paused.
func (p Process) Running() (bool, error) {
	if p.PID == 0 {
		return false, nil
	}
	now, err := identify(p.PID)
	if err != nil {
		return false, err
	}
	return now == p || isLocalFormOf(p.Started, now.Started), nil
}

// signal sends a signal, unless the process has ended. It opens the handle first and checks the
// process's identity afterwards. So on Linux, where the handle is a pidfd, the signal cannot reach
// another process that has reused the ID.
func (p Process) signal(s syscall.Signal) error {
	if p.PID == 0 {
		return nil
	}
	handle, err := os.FindProcess(p.PID)
	if err != nil {
		return fmt.Errorf("process %d: %w", p.PID, err)
	}
	defer handle.Release()
	if running, err := p.Running(); !running || err != nil {
		return err
	}
	if err := handle.Signal(s); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return fmt.Errorf("process %d: sending %v: %w", p.PID, s, err)
	}
	return nil
}

// pollEvery is how often the end of a process, or the readiness of a peer, is checked. Reading /proc
// takes some microseconds.
const pollEvery = 20 * time.Millisecond

// await waits until the process has ended, and returns false if it still runs when patience ends.
func (p Process) await(patience time.Duration) (bool, error) {
	for deadline := time.Now().Add(patience); ; time.Sleep(pollEvery) {
		running, err := p.Running()
		if !running || err != nil {
			return err == nil, err
		}
		if time.Now().After(deadline) {
			return false, nil
		}
	}
}

// environment returns this process's environment without the GRAPEVINE_ variables. They must not override the settings
// in the config.toml of a testnet's peers.
func environment() []string {
	return slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "GRAPEVINE_") })
}

// peerEnvironment returns the environment of one of n peers. It sets GOMAXPROCS to the peer's share of
// the processors, unless GOMAXPROCS is already set. Without that, 20 peers on two processors spend
// half of the processor time on waking threads: the measured 95th percentile of a block's latency is
// 160 ms, instead of 25 ms.
func peerEnvironment(n int) []string {
	env := environment()
	if os.Getenv("GOMAXPROCS") != "" {
		return env
	}
	return append(env, fmt.Sprintf("GOMAXPROCS=%d", max(1, runtime.GOMAXPROCS(0)/max(1, n))))
}

// launch starts a process that continues to run after this process has ended. It returns a channel that is
// closed when the started process ends.
func launch(binary string, args, env []string, log string) (Process, <-chan struct{}, error) {
	out, err := os.OpenFile(log, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644)
	if err != nil {
		return Process{}, nil, fmt.Errorf("opening log: %w", err)
	}
	defer out.Close()
	cmd := exec.Command(binary, args...)
	cmd.Env = env
	cmd.Stdout, cmd.Stderr = out, out
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := cmd.Start(); err != nil {
		return Process{}, nil, fmt.Errorf("starting %s: %w", binary, err)
	}
	p, err := identify(cmd.Process.Pid)
	if err != nil {
		cmd.Process.Kill()
		cmd.Wait()
		return Process{}, nil, err
	}
	ended := make(chan struct{})
	go func() {
		cmd.Wait()
		close(ended)
	}()
	return p, ended, nil
}

// Memory returns the process's resident memory in bytes, or 0 on systems without /proc.
func (p Process) Memory() int {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/statm", p.PID))
	if err != nil {
		return 0
	}
	var size, resident int // in pages
	if _, err := fmt.Sscan(string(text), &size, &resident); err != nil {
		return 0
	}
	return resident * os.Getpagesize()
}

// Started is a peer that this process has started.
type Started struct {
	Peer  Peer            // a copy from the time of the start
	Ended <-chan struct{} // closed when the peer's process has ended
	log   int64           // size of the peer's log before the start, in bytes
	app   startedApp      // zero: no application was started with it

	minHeight uint64 // the peer counts as ready only from this height on
	links     emulation.Dir
}

// start launches peer i's process, with additional flags for peer start, and its application. If the peer runs, it launches only
// the application.
func (n *Network) start(i int, flags ...string) (*Started, error) {
	p := &n.Peers[i]
	size := fileSize(p.Log())
	app, err := n.startApp(i)
	if err != nil {
		return nil, fmt.Errorf("the application of %s: %w", p.Name(), err)
	}
	if running, _ := p.Process.Running(); running && n.AppCommand != "" {
		return &Started{Peer: *p, log: size, app: app, links: emulation.Dir(n.dir)}, nil
	}
	process, ended, err := launch(n.Binary, append([]string{"start", "--home", p.Home}, flags...), peerEnvironment(len(n.Peers)), p.Log())
	if err != nil {
		return nil, fmt.Errorf("%s: %w", p.Name(), err)
	}
	p.Process = process
	return &Started{Peer: *p, Ended: ended, log: size, app: app, links: emulation.Dir(n.dir)}, nil
}

// fileSize returns the size of a file, or 0 if there is none.
func fileSize(path string) int64 {
	info, err := os.Stat(path)
	if err != nil {
		return 0
	}
	return info.Size()
}

// askTimeout is how long a starting peer may take to answer one request.
const askTimeout = 2 * time.Second

// await returns when the peer is ready and knows a number of living members, itself included. When the peer's process
// or ctx ends earlier, the error has the end of the peer's log.
func (s *Started) await(ctx context.Context, living func() int) error {
	client := api.Dial(s.Peer.API)
	defer client.Close()
	state := "it has not answered yet"
	for {
		ready, now := s.ask(ctx, client, living())
		if ready {
			return nil
		}
		state = cmp.Or(now, state)
		select {
		case <-s.Ended:
			return fmt.Errorf("%s exited before it was ready; the end of %s:\n%s", s.Peer.Name(), s.Peer.Log(), s.Tail())
		case <-s.app.ended:
			return fmt.Errorf("the application of %s exited; it must run in the foreground, and listen on %s; the end of %s:\n%s",
				s.Peer.Name(), addressPlaceholder, s.Peer.App.Log(), tail(s.Peer.App.Log(), s.app.log))
		case <-ctx.Done():
			if errors.Is(context.Cause(ctx), context.Canceled) {
				return fmt.Errorf("%s was not ready: %w", s.Peer.Name(), context.Cause(ctx)) // without the log: the cancellation has no cause in the peer
			}
			return fmt.Errorf("%s was not ready: %s: %w; the end of %s:\n%s", s.Peer.Name(), state, context.Cause(ctx), s.Peer.Log(), s.Tail())
		case <-time.After(pollEvery):
		}
	}
}

// ask says whether the peer is ready, and otherwise why it is not.
func (s *Started) ask(ctx context.Context, client *api.Client, living int) (bool, string) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	status, err := client.Status(ctx)
	switch {
	case err != nil:
		return false, ""
	case status.PeerId != s.Peer.ID:
		return false, fmt.Sprintf("at %s answers %s, another peer", s.Peer.API, status.PeerId)
	case s.links.IsPartitioned(): // the peer may be unable to become ready
		return true, ""
	case !status.Ready:
		return false, "it says: " + status.Reason
	case status.Height < s.minHeight:
		return false, fmt.Sprintf("it is at height %d of %d", status.Height, s.minHeight)
	case living == 1:
		return true, ""
	}
	members, err := client.Members(ctx)
	if err != nil {
		return false, ""
	}
	alive := 0
	for _, m := range members.Members {
		if m.State == membership.Alive.String() {
			alive++
		}
	}
	return alive >= living, fmt.Sprintf("it knows of %d of %d peers", alive, living)
}

// chainHeight returns the greatest height of the ready peers other than peer i. A peer that is not ready may have halted on another branch.
func (n *Network) chainHeight(ctx context.Context, i int) uint64 {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	others := slices.Concat(n.Peers[:i], n.Peers[i+1:])
	heights := make(chan uint64, len(others))
	for _, p := range others {
		go func() { heights <- p.readyHeight(ctx) }()
	}
	var height uint64
	for range others {
		height = max(height, <-heights)
	}
	return height
}

// readyHeight returns the height of a peer's chain, or 0 unless the peer runs, answers and is ready.
func (p Peer) readyHeight(ctx context.Context) uint64 {
	running, _ := p.Process.Running()
	if !running || p.Process.isSuspended() {
		return 0
	}
	client := api.Dial(p.API)
	defer client.Close()
	if status, err := client.Status(ctx); err == nil && status.PeerId == p.ID && status.Ready {
		return status.Height
	}
	return 0
}

// Bounds of what Tail returns: lines, and bytes of the log.
const (
	tailLines = 15
	tailBytes = 16 << 10
)

// Tail returns the last lines that the peer has logged since this start.
func (s *Started) Tail() string { return tail(s.Peer.Log(), s.log) }

// tail returns the last lines of a file, from an offset on.
func tail(path string, from int64) string {
	text, err := readTail(path, from)
	if err != nil {
		return err.Error()
	}
	lines := strings.Split(strings.TrimSpace(string(text)), "\n")
	first := max(0, len(lines)-tailLines)
	shown := lines[first:]
	if cause := slices.IndexFunc(lines[:first], isCause); cause >= 0 {
		shown = append([]string{lines[cause], "…"}, shown...)
	}
	return "  " + strings.Join(shown, "\n  ")
}

// isCause reports whether a line says why a Go program has ended. A long stack or usage text follows such a line.
func isCause(line string) bool {
	return strings.HasPrefix(line, "panic: ") || strings.HasPrefix(line, "fatal error: ") || strings.HasPrefix(line, "Error: ")
}

// readTail returns the end of a file, from an offset on and at most tailBytes bytes.
func readTail(path string, from int64) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	end, err := f.Seek(0, io.SeekEnd)
	if err != nil {
		return nil, err
	}
	text := make([]byte, min(max(end-from, 0), tailBytes))
	if _, err := f.ReadAt(text, end-int64(len(text))); err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	return bytes.ToValidUTF8(text, []byte("?")), nil
}
