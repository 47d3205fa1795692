package abci

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"grapevine/internal/files/diskwatch"
)

// The application reads the last request of a killed peer only after it has answered the Info of the next run.
func TestRequestOfAKilledPeerIsOvertaken(t *testing.T) {
	for late, early := range map[protowire.Number]bool{20: true, 11: false} { // FinalizeBlock, Commit
		synctest.Test(t, func(t *testing.T) {
			home, hold, resume := t.TempDir(), true, make(chan struct{})
			f := &fake{early: early, intercept: func(kind protowire.Number, _ net.Conn) bool {
				if kind == late && hold {
					hold = false
					<-resume
				}
				return false
			}}
			killed, _ := connect(t, f.dial, home)
			go func() {
				if _, err := killed.Execute(t.Context(), blockOf(1, "1")); err == nil {
					killed.Commit(t.Context())
				}
			}()
			synctest.Wait()
			killed.Close()
			c := newClient(t, f.dial, home)
			_, err := c.Info(t.Context(), network)
			wantError(t, err, "may hold block 1")
			close(resume)
			synctest.Wait()
			if wantRestart(t, c, f); early { // the restart has discarded the block
				f.take()
				executeAndCommit(t, c, blockOf(1, "1"))
			}
			executeAndCommit(t, c, blockOf(2, "2"))
			if calls := f.take(); strings.Join(f.written, "") != "12" || strings.Count(calls, "Finalize(1)") != 1 || strings.Count(calls, "Commit") != 2 {
				t.Errorf("it has written %v after %s", f.written, calls)
			}
		})
	}
}

// The peer loses power before a Commit, and the application on another machine does not.
func TestPowerLossAtThePeerAlone(t *testing.T) {
	for _, early := range []bool{true, false} {
		losePower(t, &fake{early: early}, t.TempDir())
	}
}

func losePower(t *testing.T, f *fake, home string) {
	path := filepath.Join(home, "notes")
	var synced []byte
	diskwatch.Hook.Store(new(func(string) { synced, _ = os.ReadFile(path) }))
	defer diskwatch.Hook.Store(nil)
	c, _ := connect(t, f.dial, home)
	executeAndCommit(t, c, blockOf(1, "1"))
	execute(t, c, blockOf(2, "2"))
	c.Close()
	if err := os.WriteFile(path, synced, 0o600); err != nil {
		t.Fatal(err)
	}
	c = newClient(t, f.dial, home)
	wantRestart(t, c, f)
	executeAndCommit(t, c, blockOf(2, "2"))
	if executeAndCommit(t, c, blockOf(3, "3")); strings.Join(f.written, "") != "123" {
		t.Errorf("it has written %v after %s", f.written, f.take())
	}
}

// The application restarts while the peer is down, and reports the height that it reported before.
func TestRestartIsRecognizedByTheListener(t *testing.T) {
	for _, address := range []string{"unix://" + filepath.Join(t.TempDir(), "s"), "tcp://127.0.0.1:0"} {
		kind, addr, _ := ParseAddress(address)
		if kind == "tcp" && runtime.GOOS != "linux" {
			continue
		}
		f, path := &fake{}, filepath.Join(t.TempDir(), "notes")
		listen := func() net.Listener {
			l, err := net.Listen(kind, addr)
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { l.Close() })
			addr = l.Addr().String()
			go func() {
				for socket, err := l.Accept(); err == nil; socket, err = l.Accept() {
					go f.serve(socket)
				}
			}()
			return l
		}
		run := func() error {
			c, _ := NewClient(kind+"://"+addr, path)
			defer c.Close()
			_, err := c.Info(t.Context(), network)
			if err == nil {
				execute(t, c, blockOf(1, "a"))
			}
			return err
		}
		l := listen()
		if kind == "unix" { // no process restarts within the resolution of a file's time
			os.Chtimes(addr, time.Time{}, time.Now().Add(-time.Minute))
		}
		if err := run(); err != nil {
			t.Fatal(err)
		}
		wantError(t, run(), "may hold block 1")
		l.Close()
		listen()
		if err := run(); err != nil {
			t.Errorf("%s: after a restart: %v", kind, err)
		}
		if err := errors.Join(Restarted(path), run()); err != nil {
			t.Errorf("%s: after the notice of a restart: %v", kind, err)
		}
	}
}

// An application without a disk restarts on another machine while the peer is down.
func TestRestartIsRecognizedByALowerHeight(t *testing.T) {
	f, home := &fake{}, t.TempDir()
	c, _ := connect(t, f.dial, home)
	executeAndCommit(t, c, blockOf(1, "a"))
	c.Info(t.Context(), network)
	execute(t, c, blockOf(2, "b"))
	c.Close()
	f.kill()
	f.start()
	connect(t, f.dial, home)
}

// Only the end of the sentinel shows a restart: a panic closes one connection, and a partition all.
func TestLostConnectionIsNoRestart(t *testing.T) {
	for _, lose := range []func(*session, *fake){
		func(_ *session, f *fake) { f.sockets[0].Close() },
		func(s *session, _ *fake) { s.end(syscall.ETIMEDOUT) },
	} {
		f := &fake{}
		c, _ := connect(t, f.dial, t.TempDir())
		execute(t, c, blockOf(1, "a"))
		s := c.session.Load()
		lose(s, f)
		<-s.consensus.ctx.Done()
		wantRestart(t, c, f)
	}
}

// vanishing is a connection whose keep-alive fails when gone is closed.
type vanishing struct {
	net.Conn
	gone chan struct{}
}

func (v vanishing) Read([]byte) (int, error) {
	<-v.gone
	return 0, &net.OpError{Op: "read", Err: syscall.ETIMEDOUT}
}

// Keep-alive probes only idle connections. A request that waits on another one fails with them.
func TestSilentMachineEndsAllCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, gone := &fake{}, make(chan struct{})
		f.intercept = func(kind protowire.Number, _ net.Conn) bool {
			if kind == 20 {
				<-gone
				synctest.Wait()
			}
			return kind == 20
		}
		dials := 0
		c, _ := connect(t, func(ctx context.Context) (net.Conn, error) {
			socket, err := f.dial(ctx)
			if dials++; dials == 2 {
				socket = vanishing{socket, gone}
			}
			return socket, err
		}, t.TempDir())
		time.AfterFunc(time.Second, func() { close(gone) })
		_, err := c.Execute(t.Context(), blockOf(1, "a"))
		wantError(t, err, "timed out")
	})
}

// Earlier releases have written only the first heights.
func TestShortNotes(t *testing.T) {
	path := filepath.Join(t.TempDir(), "notes")
	os.WriteFile(path, []byte{7: 3, 15: 2}, 0o600)
	if m, err := notes(path).read(); err != nil || m != (memo{Uncommitted: 3, Retained: 2, Begun: 3}) {
		t.Errorf("the notes are %+v, %v", m, err)
	}
}
