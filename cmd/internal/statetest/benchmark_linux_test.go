package statetest

import (
	"context"
	"flag"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"grapevine/api/apipb"
	"grapevine/cmd/internal/cli/clitest"
	"grapevine/internal/files/dirglob"
	"grapevine/internal/files/homefile"
	"grapevine/internal/test/testkit"
)

var (
	gigabytes = flag.Float64("gigabytes", 0, "size of the benchmark's state")
	megabits  = flag.Int("megabits", 200, "rate of the benchmark's link, in Mbit/s")
)

// The bounds of the benchmark.
const (
	maxExtraMiB  = 150
	maxJoinRatio = 1.5
)

const (
	// warmUp is the time from the network's creation to its snapshot.
	warmUp       = 20 * time.Second
	loadInterval = 200 * time.Millisecond
)

func TestSoakState(t *testing.T) {
	if *gigabytes == 0 {
		t.Skip("scripts/soak.sh --state runs it")
	}
	size := int64(*gigabytes * 1e9)
	needDisk(t, 5*size+1e9)
	shapeLoopback(t)
	transfer := plainTransfer(t, size)
	peerProgram.Path(t)

	// Periods count from 1970. With this interval one ends after the warm-up, and the next in decades.
	due := time.Now().Add(warmUp)
	n := newNetwork(t, setup{orderers: 4, ballast: size, interval: time.Duration(due.UnixNano() / 2), patience: 20*transfer + 5*time.Minute})
	orderers := n.peers
	stopLoad := orderers[0].startLoad()
	if time.Until(due) < 5*time.Second {
		t.Fatalf("the network has not started well within %v: use a quiet machine", warmUp)
	}
	time.Sleep(time.Until(due) - time.Second)

	// All peers are compared with the smallest one, since the newcomer has no time without a snapshot.
	firstHeight, usual := orderers[0].awaitReady().Height, orderers[0].memory("VmRSS")
	for _, p := range orderers {
		usual = min(usual, p.memory("VmRSS"))
		p.resetPeak()
	}
	for _, p := range orderers {
		p.await("the snapshot is certified", func(s *status) bool { return s.App.Snapshots.GetHeight() > 0 })
	}
	t.Logf("%g GB are taken and certified in %.1f s; a peer had %d MiB before", *gigabytes, time.Since(due).Seconds(), usual)
	reportMemory(t, "taking", usual, orderers...)

	newcomer, begun := n.newPeer(), time.Now()
	newcomer.join()
	newcomer.await("it has downloaded the snapshot", func(s *status) bool { return s.Ready || exists(newcomer.appDir, stateFile) })
	downloaded := time.Since(begun)
	newcomer.wantValue("k", "right")
	join := time.Since(begun)
	n.wantText(newcomer.app.log.String(), "restoring k = right")
	reportMemory(t, "serving", usual, orderers...)
	reportMemory(t, "restoring", usual, newcomer)
	stopLoad()
	orderers[0].reportLeaders(firstHeight)

	restore := newcomer.plainRestore()
	t.Logf("the join takes %.1f s, of which %.1f s precede the restore", join.Seconds(), downloaded.Seconds())
	t.Logf("plain TCP takes %.1f s at %d Mbit/s, and the application's own restore %.1f s", transfer.Seconds(), *megabits, restore.Seconds())
	ratio := float64(join) / float64(transfer+restore)
	report(t, ratio <= maxJoinRatio, "join: %.2f times their sum (bound %v)", ratio, maxJoinRatio)
}

func report(t *testing.T, isWithinBound bool, format string, args ...any) {
	t.Helper()
	if isWithinBound {
		t.Logf(format, args...)
	} else {
		t.Errorf(format+": EXCEEDED", args...)
	}
}

func needDisk(t *testing.T, bytes int64) {
	var disk syscall.Statfs_t
	must(t, syscall.Statfs(os.TempDir(), &disk))
	if free := float64(disk.Bavail) * float64(disk.Bsize); free < float64(bytes) {
		t.Fatalf("%s has %.1f GB free, and five peers need %.1f: set TMPDIR", os.TempDir(), free/1e9, float64(bytes)/1e9)
	}
}

// shapeLoopback makes the loopback interface one link, which all peers share.
func shapeLoopback(t *testing.T) {
	if testkit.Must(net.InterfaceByName("lo")).Flags&net.FlagUp != 0 {
		t.Fatal("the loopback interface is in use: the benchmark needs a new network namespace")
	}
	for _, line := range []string{
		"ip link set lo mtu 1500 up",
		fmt.Sprintf("tc qdisc add dev lo root tbf rate %dmbit burst 256kb latency 50ms", *megabits),
	} {
		words := strings.Fields(line)
		clitest.Run(t, exec.Command(words[0], words[1:]...)).Want(t, 0)
	}
}

// plainTransfer returns how long one TCP connection takes for some bytes. It extrapolates from five seconds at most.
func plainTransfer(t *testing.T, size int64) time.Duration {
	listener := testkit.Must(net.Listen("tcp", "127.0.0.1:0"))
	defer listener.Close()
	sender := testkit.Must(net.Dial("tcp", listener.Addr().String()))
	receiver := testkit.Must(listener.Accept())
	defer receiver.Close()

	begun := time.Now()
	go func() {
		defer sender.Close()
		for piece := make([]byte, pieceSize); ; {
			if _, err := sender.Write(piece); err != nil {
				return
			}
		}
	}()
	sample := min(size, 5*int64(*megabits)*1e6/8)
	_, err := io.CopyN(io.Discard, receiver, sample)
	must(t, err)
	return time.Duration(float64(time.Since(begun)) * float64(size) / float64(sample))
}

// plainRestore returns how long the application takes to restore the peer's snapshot straight from its files.
func (p *peer) plainRestore() time.Duration {
	dirs := testkit.Must(dirglob.Match(filepath.Join(p.home, homefile.Snapshots), "[0-9]*"))
	var chunks []io.Reader
	for _, path := range testkit.Must(dirglob.Match(dirs[0], "*.chunk")) {
		f := testkit.Must(os.Open(path))
		p.t.Cleanup(func() { f.Close() })
		chunks = append(chunks, f)
	}

	store, begun := &diskStore{log: io.Discard, dir: p.t.TempDir(), ballast: p.ballast}, time.Now()
	must(p.t, store.Restore(p.ctx, io.MultiReader(chunks...)))
	return time.Since(begun)
}

// startLoad submits transactions until stop is called.
func (p *peer) startLoad() (stop func()) {
	ctx, cancel := context.WithCancel(p.ctx)
	var load sync.WaitGroup
	load.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(loadInterval) {
			s, err := p.client.Status(ctx)
			if err == nil {
				_, err = p.client.Submit(ctx, newTx(s, "set load light"))
			}
			if err != nil && ctx.Err() == nil {
				p.t.Errorf("the load: %v", err)
			}
		}
	})

	stop = func() {
		cancel()
		load.Wait()
	}
	p.t.Cleanup(stop)
	return stop
}

// memory returns a field of the process's status, in MiB.
func (p *peer) memory(field string) int {
	_, value, _ := strings.Cut(clitest.Read(p.t, fmt.Sprintf("/proc/%d/status", p.node.cmd.Process.Pid)), field+":")
	var kibibytes int
	testkit.Must(fmt.Sscan(value, &kibibytes))
	return kibibytes >> 10
}

// resetPeak sets the field VmHWM to the present resident size.
func (p *peer) resetPeak() {
	clitest.Write(p.t, "5", fmt.Sprintf("/proc/%d/clear_refs", p.node.cmd.Process.Pid))
}

func reportMemory(t *testing.T, phase string, usual int, peers ...*peer) {
	for _, p := range peers {
		extra := p.memory("VmHWM") - usual
		report(t, extra <= maxExtraMiB, "%s: %s needs %d MiB more (bound %d)", phase, p.name, extra, maxExtraMiB)
		p.resetPeak()
	}
}

// reportLeaders counts how often the producer has changed since a height.
func (p *peer) reportLeaders(from uint64) {
	last := p.awaitReady().Height
	changes, longest := 0, time.Duration(0)
	timeOf := func(h *apipb.Header) time.Time { return testkit.Must(time.Parse(time.RFC3339Nano, h.Time)) }
	var parent *apipb.Header
	for b, err := range p.client.Watch(p.ctx, &apipb.WatchBlocksRequest{From: from}) {
		must(p.t, err)
		if parent != nil {
			longest = max(longest, timeOf(b.Header).Sub(timeOf(parent)))
			if b.Header.Producer != parent.Producer {
				changes++
			}
		}
		parent = b.Header
		if parent.Height == last {
			break
		}
	}
	report(p.t, changes == 0 && last > from, "leader changes: %d (bound 0) in %d blocks, at most %.2f s apart", changes, last-from, longest.Seconds())
}
