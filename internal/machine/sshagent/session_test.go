package sshagent

import (
	"crypto/ed25519"
	"errors"
	"net"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"golang.org/x/crypto/ssh/agent"

	"grapevine/block"
	"grapevine/internal/test/testkit"
)

// newSession returns a session with an agent in this process, and the agent's ends of its connections.
func newSession(t *testing.T) (*Session, <-chan net.Conn) {
	dir := testkit.Must(os.MkdirTemp("", "")) // the path of a socket must be short
	t.Cleanup(func() { os.RemoveAll(dir) })
	listener := testkit.Must(net.Listen("unix", filepath.Join(dir, "s")))
	t.Cleanup(func() { listener.Close() })

	public, private, _ := ed25519.GenerateKey(nil)
	keys := agent.NewKeyring()
	testkit.NoError(t, keys.Add(agent.AddedKey{PrivateKey: private}))

	accepted := make(chan net.Conn, 10)
	go func() {
		for {
			conn, err := listener.Accept()
			if errors.Is(err, net.ErrClosed) {
				return
			}
			if err == nil { // otherwise the test has left no descriptor
				accepted <- conn
				go agent.ServeAgent(keys, conn)
			}
		}
	}()
	return &Session{Agent: Agent{Socket: listener.Addr().String(), Public: block.PublicKey(public), Timeout: testkit.Deadline()}}, accepted
}

// withoutDescriptors calls a function while the process can open no file.
func withoutDescriptors(t *testing.T, do func()) {
	var limit syscall.Rlimit
	testkit.NoError(t, syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit))
	testkit.NoError(t, syscall.Setrlimit(syscall.RLIMIT_NOFILE, &syscall.Rlimit{Max: limit.Max}))
	defer syscall.Setrlimit(syscall.RLIMIT_NOFILE, &limit)
	do()
}

func TestSessionSignsWithoutAFreeDescriptorOrNamesTheLack(t *testing.T) {
	s, accepted := newSession(t)
	sign := func() error { _, err := s.Sign([]byte(DomainTest)); return err }

	testkit.NoError(t, sign())
	withoutDescriptors(t, func() {
		testkit.NoError(t, sign())

		(<-accepted).Close() // as in a restart of the agent
		if sign() == nil {
			t.Error("a closed connection has signed")
		}
		if err := sign(); !errors.Is(err, ErrNoDescriptor) {
			t.Errorf("got %v, want %v", err, ErrNoDescriptor)
		}
	})
	testkit.NoError(t, sign())
}
