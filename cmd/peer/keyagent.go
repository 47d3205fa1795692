package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"grapevine/block/sig"
	"grapevine/cmd/internal/cli"
	"grapevine/cmd/peer/internal/systemd"
	"grapevine/internal/api/access"
	"grapevine/internal/api/starting"
	"grapevine/internal/files/homelock"
	"grapevine/internal/home/identity"
	"grapevine/internal/machine/signer"
	"grapevine/internal/machine/sshagent"
	"grapevine/internal/text/keytext"
	"grapevine/ledger"
	"grapevine/node"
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

// useAgent lets a node sign through its agent, if it has one. It returns when the agent signs, or ctx is done. If the agent fails later,
// the node logs why, and the process exits.
func (s *settings) useAgent(ctx context.Context, cfg *node.Config, supervisor *systemd.Notifier, flushLog func(failure error)) error {
	agent, err := s.agentOf(cfg.Dir, cfg.Key, filepath.Join(cfg.Dir, keyFile))
	if agent == nil {
		return err
	}

	log := cfg.Logger.With("key_agent", agent.Socket, "key", agent.Fingerprint())
	session := &sshagent.Session{Agent: *agent}
	through := &sshagent.Signer{Attempt: session.Sign, Fail: func(err error) {
		log.Error("the key's agent does not sign, and the node ends", "err", err, "after", sshagent.Patience, "remedy", agentRemedy(err))
		flushLog(err)
		os.Exit(cli.ExitFailed)
	}}
	cfg.Key = sig.Key(signer.External(agent.Public, through.Sign))

	release, err := holdWhileWaiting(cfg)
	if err != nil {
		return err
	}
	defer release()

	waiting := func(err error) {
		log.Warn("waiting for the key's agent", "err", err)
		supervisor.Status("waiting for the key's agent: " + err.Error())
	}
	if isStopped := through.Await(ctx, waiting) != nil; isStopped {
		return nil
	}

	log.Info("the key's agent signs")
	go through.Watch(ctx)
	return nil
}

// agentRemedy returns the advice for a failed signature.
func agentRemedy(err error) string {
	if errors.Is(err, sshagent.ErrNoDescriptor) {
		return "raise the limit of open files, and start the peer"
	}
	return "restart the agent, add the key with ssh-add, and start the peer"
}

// holdWhileWaiting stands in for the node until release is called. It holds the home, whose files have been read and must stay
// the same, and it answers health checks.
func holdWhileWaiting(cfg *node.Config) (release func(), err error) {
	if homelock.IsHeld(cfg.Dir) {
		return nil, fmt.Errorf("home %s is %w: a peer runs in it, or waits for its agent", cfg.Dir, ledger.ErrHeld)
	}
	unlock, err := homelock.Hold(cfg.Dir)
	if err != nil {
		return nil, err
	}

	stopAnswering, err := starting.Step{
		API: cfg.API, Access: access.Settings(cfg.APIAccess), Dir: cfg.Dir, Logger: cfg.Logger,
		Doing: func(bool) string { return "it waits for its key's agent" },
	}.Answer()
	if err != nil {
		return nil, errors.Join(err, unlock())
	}
	return func() {
		stopAnswering()
		unlock()
	}, nil
}

// explainPassphrase replaces the advice for a key file with a passphrase, if an agent is to sign.
func (s *settings) explainPassphrase(err error, path string) error {
	noSecret, ok := errors.AsType[*keytext.NoSecret](err)
	if !ok || !noSecret.Encrypted || s.KeyAgent == "" {
		return err
	}
	return fmt.Errorf("%s is a private key with a passphrase: with key_agent, name the file of its public key, such as %[1]s.pub", path)
}
