package main

import (
	"context"
	"fmt"
	"log/slog"
	"path/filepath"

	"grapevine/block/sig"
	"grapevine/cmd/internal/cli"
	"grapevine/internal/home/identity"
	"grapevine/internal/machine/signer"
	"grapevine/internal/machine/sshagent"
)

// agentOf returns the agent that has the secret of a home's key, or nil if the key file has it. It returns an error if the setting
// key_agent and the file contradict each other. The error calls the file by a name.
func (s *settings) agentOf(home string, key sig.Key, name string) (*sshagent.Agent, error) {
	switch isExternal := identity.IsExternal(key); {
	case isExternal && s.KeyAgent == "":
		return nil, fmt.Errorf("%s is a public key: set key_agent to the socket of the ssh-agent that has the private key, or use the file with the private key", name)
	case !isExternal && s.KeyAgent != "":
		return nil, cli.Usagef("key_agent is set, but %s is a private key: use its public key in OpenSSH's form, or remove the setting", name)
	case !isExternal:
		return nil, nil
	}

	socket := s.KeyAgent
	if !filepath.IsAbs(socket) {
		socket = filepath.Join(home, socket)
	}
	return &sshagent.Agent{Socket: socket, Public: key.Public(), Timeout: sshagent.AttemptTimeout}, nil
}

// awaitAgent returns a key that signs through an agent, as soon as the agent signs. If the agent fails later, the key logs why, and
// calls exit.
func awaitAgent(ctx context.Context, agent *sshagent.Agent, log *slog.Logger, exit func()) (sig.Key, error) {
	log = log.With("key_agent", agent.Socket, "key", agent.Fingerprint())
	s := &sshagent.Signer{Attempt: agent.Sign, Fail: func(err error) {
		log.Error("the key's agent does not sign, and the node ends", "err", err, "after", sshagent.Patience,
			"remedy", "restart the agent, add the key with ssh-add, and start the peer")
		exit()
	}}

	err := s.Await(ctx, func(err error) { log.Warn("waiting for the key's agent", "err", err) })
	if err != nil {
		return sig.Key{}, fmt.Errorf("waiting for the agent at %s: %w", agent.Socket, err)
	}
	log.Info("the key's agent signs")
	return sig.Key(signer.External(agent.Public, s.Sign)), nil
}
