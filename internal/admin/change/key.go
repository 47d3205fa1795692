package change

import (
	"context"
	"errors"
	"fmt"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/internal/machine/sshagent"
	"grapevine/internal/text/errkind"
	"grapevine/internal/text/keytext"
)

// Key signs for an administrator, with a private key or through ssh-agent.
type Key struct {
	Key   sig.Key // zero if the agent signs
	Path  string  // of the file with the private or the public key
	agent *sshagent.Agent
}

// LoadKey reads an administrator's key file. If the file has only the public key, or needs a passphrase, ssh-agent must have the key.
func LoadKey(path string) (Key, error) {
	key, err := sig.LoadKey(path)
	noSecret, ok := errors.AsType[*keytext.NoSecret](err)
	if !ok {
		return Key{Key: key, Path: path}, err
	}
	agent, err := sshagent.OfUser(context.Background(), noSecret.Public)
	if err != nil {
		return Key{}, errkind.Refusedf("key %s is a public key or has a passphrase, so ssh-agent must sign: %w", path, err)
	}
	return Key{Path: path, agent: agent}, nil
}

// Public returns the public key.
func (k Key) Public() block.PublicKey {
	if k.agent != nil {
		return k.agent.Public
	}
	return k.Key.Public()
}

// Sign signs content for one purpose in one network.
func (k Key) Sign(d block.Domain, network block.ID, content []byte) (block.Signature, error) {
	if k.agent == nil {
		return k.Key.Sign(d, network, content), nil
	}
	signature, err := k.agent.Sign(block.SigningBytes(nil, d, network, content))
	if err != nil {
		return signature, fmt.Errorf("key %s: %w: confirm the request, and add the key without a destination constraint", k.Path, err)
	}
	return signature, nil
}

// AddSignature signs as Sign does, and adds the signature to a map, which it creates if necessary.
func (k Key) AddSignature(to *map[block.PublicKey]block.Signature, d block.Domain, network block.ID, content []byte) error {
	signature, err := k.Sign(d, network, content)
	if err != nil {
		return err
	}
	if *to == nil {
		*to = map[block.PublicKey]block.Signature{}
	}
	(*to)[k.Public()] = signature
	return nil
}

// SignBy adds an administrator's signature to the change.
func (c *File) SignBy(k Key) error {
	return k.AddSignature(&c.Signatures, block.DomainChange, c.Network, c.Change.Bytes())
}
