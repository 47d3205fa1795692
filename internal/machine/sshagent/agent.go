// Package sshagent signs with an Ed25519 key that ssh-agent holds, and so with any HSM that the agent reaches. An Agent makes single
// attempts, for commands. A Signer is for a peer, which cannot continue without a signature.
//
// This package is for contributors.
package sshagent

import (
	"bytes"
	"cmp"
	"context"
	"crypto/ed25519"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"syscall"
	"time"

	"golang.org/x/crypto/ssh"
	"golang.org/x/crypto/ssh/agent"

	"grapevine/block"
)

// MaxMessage is the size of the largest message that an Agent passes on. OpenSSH's agent exits on a request of more than 256 KiB.
const MaxMessage = 255 << 10

// ErrNoDescriptor is the cause of a failure for which the agent is not to blame.
var ErrNoDescriptor = errors.New("this process has no free file descriptor for a connection to ssh-agent")

// Agent is one key in the agent that listens at a socket.
type Agent struct {
	Socket  string
	Public  block.PublicKey
	Timeout time.Duration // of a request; zero: none, since the agent may ask its user for a confirmation
}

// PublicLine returns a public key as OpenSSH writes it into a file.
func PublicLine(public block.PublicKey) []byte { return ssh.MarshalAuthorizedKey(sshKey(public)) }

func sshKey(public block.PublicKey) ssh.PublicKey {
	key, _ := ssh.NewPublicKey(ed25519.PublicKey(public[:])) // fails only for another type or size
	return key
}

// Fingerprint returns the name by which ssh-add -l lists the key.
func (a Agent) Fingerprint() string { return ssh.FingerprintSHA256(sshKey(a.Public)) }

// OfUser returns the agent that SSH_AUTH_SOCK names, if it lists the key.
func OfUser(ctx context.Context, public block.PublicKey) (*Agent, error) {
	a := &Agent{Socket: os.Getenv("SSH_AUTH_SOCK"), Public: public}
	if a.Socket == "" {
		return nil, errors.New("SSH_AUTH_SOCK is not set: start ssh-agent, and add the key with ssh-add")
	}
	return a, a.checkListed(ctx)
}

func (a Agent) checkListed(ctx context.Context) error {
	client, hangUp, err := a.dial(ctx)
	if err != nil {
		return err
	}
	defer hangUp()

	keys, err := client.List()
	if err != nil {
		return fmt.Errorf("ssh-agent at %s: %v", a.Socket, cmp.Or(context.Cause(ctx), err))
	}
	isOurs := func(k *agent.Key) bool { return bytes.Equal(k.Marshal(), sshKey(a.Public).Marshal()) }
	if !slices.ContainsFunc(keys, isOurs) {
		return fmt.Errorf("ssh-agent does not have the key %s, or is locked: add the key with ssh-add", a.Fingerprint())
	}
	return nil
}

// Sign returns the verified signature of a message. Each call has a connection of its own, so it does not notice a restart of the agent.
func (a Agent) Sign(message []byte) (block.Signature, error) {
	return a.SignContext(context.Background(), message)
}

// SignContext is like Sign, but gives up when ctx is done.
func (a Agent) SignContext(ctx context.Context, message []byte) (block.Signature, error) {
	client, hangUp, err := a.dial(ctx)
	if err != nil {
		return block.Signature{}, err
	}
	defer hangUp()
	return a.signWith(ctx, client, message)
}

// signWith returns the verified signature of a message. If ctx is done, its cause is that of a failure.
func (a Agent) signWith(ctx context.Context, client agent.Agent, message []byte) (block.Signature, error) {
	if len(message) > MaxMessage {
		return block.Signature{}, fmt.Errorf("ssh-agent signs at most %d bytes, and these are %d: sign less, or with a key file", MaxMessage, len(message))
	}

	signature, err := client.Sign(sshKey(a.Public), message)
	if err != nil {
		return block.Signature{}, fmt.Errorf("ssh-agent has not signed with %s: %v", a.Fingerprint(), cmp.Or(context.Cause(ctx), err))
	}
	if !ed25519.Verify(a.Public[:], message, signature.Blob) {
		return block.Signature{}, fmt.Errorf("ssh-agent has returned an invalid signature for %s", a.Fingerprint())
	}
	return block.Signature(signature.Blob), nil
}

// dial connects to the agent until ctx is done, or hangUp is called.
func (a Agent) dial(ctx context.Context) (_ agent.Agent, hangUp func(), _ error) {
	conn, err := a.connect()
	if err != nil {
		return nil, nil, err
	}
	a.setDeadline(conn)

	stopWatching := context.AfterFunc(ctx, func() { conn.Close() })
	return agent.NewClient(conn), func() {
		stopWatching()
		conn.Close()
	}, nil
}

// connect opens a connection. Like all errors of an Agent, its error wraps none of the network: callers would take it for that of an
// unreachable node.
func (a Agent) connect() (net.Conn, error) {
	conn, err := net.DialTimeout("unix", a.Socket, a.Timeout)
	switch {
	case errors.Is(err, syscall.EMFILE), errors.Is(err, syscall.ENFILE):
		return nil, fmt.Errorf("%w: %v", ErrNoDescriptor, err)
	case err != nil:
		return nil, fmt.Errorf("no ssh-agent answers at %s: start one, and add the key with ssh-add: %v", a.Socket, err)
	}
	return conn, nil
}

// setDeadline limits the time of the next request.
func (a Agent) setDeadline(conn net.Conn) {
	if a.Timeout > 0 {
		conn.SetDeadline(time.Now().Add(a.Timeout))
	}
}
