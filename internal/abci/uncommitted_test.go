package abci

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"google.golang.org/protobuf/encoding/protowire"

	"grapevine/internal/diskwatch"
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
			c, _ := connect(t, f.dial, home)
			close(resume)
			synctest.Wait()
			_, err := c.Execute(t.Context(), blockOf(1, "1"))
			wantError(t, err, "already")
			if state, err := c.Info(t.Context(), network); err != nil || state.Height != 1 {
				t.Fatalf("the state is %+v, %v", state, err)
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
	f, home := &fake{early: true}, t.TempDir()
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
	c, _ = connect(t, f.dial, home)
	if executeAndCommit(t, c, blockOf(3, "3")); strings.Join(f.written, "") != "123" {
		t.Errorf("it has written %v after %s", f.written, f.take())
	}
}
