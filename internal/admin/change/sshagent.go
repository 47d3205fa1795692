package change

import (
	"bytes"
	"crypto/ed25519"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"

	"golang.org/x/crypto/ssh"
	"golang.org/x/crypto/ssh/agent"

	"grapevine/block"
)

// maxAgentMessage is the size of the largest message that Sign passes on. OpenSSH's agent exits on a request of more than 256 KiB.
const maxAgentMessage = 255 << 10

// agentSigner signs with an Ed25519 key that ssh-agent holds.
type agentSigner struct {
	socket string
	public block.PublicKey
	key    ssh.PublicKey
}

// findAgentSigner returns the signer for a key of the agent that SSH_AUTH_SOCK names.
func findAgentSigner(public block.PublicKey) (*agentSigner, error) {
	key, err := ssh.NewPublicKey(ed25519.PublicKey(public[:]))
	if err != nil {
		return nil, err
	}
	s := &agentSigner{socket: os.Getenv("SSH_AUTH_SOCK"), public: public, key: key}
	if s.socket == "" {
		return nil, errors.New("SSH_AUTH_SOCK is not set: start ssh-agent, and add the key with ssh-add")
	}
	conn, err := s.dial()
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	keys, err := agent.NewClient(conn).List()
	if err != nil {
		return nil, fmt.Errorf("ssh-agent at %s: %w", s.socket, err)
	}
	if !slices.ContainsFunc(keys, func(k *agent.Key) bool { return bytes.Equal(k.Marshal(), key.Marshal()) }) {
		return nil, fmt.Errorf("ssh-agent does not have the key %s, or is locked: add the key with ssh-add", ssh.FingerprintSHA256(key))
	}
	return s, nil
}

func (s *agentSigner) dial() (net.Conn, error) {
	conn, err := net.Dial("unix", s.socket)
	if err != nil {
		// Not wrapped: callers take a failed dial for an unreachable node.
		return nil, fmt.Errorf("no ssh-agent answers at SSH_AUTH_SOCK: start one, and add the key with ssh-add: %v", err)
	}
	return conn, nil
}

// Sign returns the verified Ed25519 signature of a message. It has no time-out, since the agent may ask its user for a confirmation.
func (s *agentSigner) Sign(message []byte) (block.Signature, error) {
	if len(message) > maxAgentMessage {
		return block.Signature{}, fmt.Errorf("ssh-agent signs at most %d bytes, and these are %d: split the change, or sign with a key file", maxAgentMessage, len(message))
	}
	conn, err := s.dial()
	if err != nil {
		return block.Signature{}, err
	}
	defer conn.Close()
	signature, err := agent.NewClient(conn).Sign(s.key, message)
	if err != nil {
		return block.Signature{}, fmt.Errorf("ssh-agent has not signed with %s: confirm the request, and add the key without a destination constraint: %v", ssh.FingerprintSHA256(s.key), err)
	}
	if !ed25519.Verify(s.public[:], message, signature.Blob) {
		return block.Signature{}, fmt.Errorf("ssh-agent has returned an invalid signature for %s", ssh.FingerprintSHA256(s.key))
	}
	return block.Signature(signature.Blob), nil
}
