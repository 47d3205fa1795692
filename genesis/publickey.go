package genesis

import (
	"grapevine/block"
	"grapevine/internal/text/keytext"
)

// ParsePublicKey parses a public key in any form that people have: a peer ID, 64 hexadecimal digits as blocks show a sender, a PEM
// block, or a line of OpenSSH. A genesis file has only peer IDs, which PeerID returns.
func ParsePublicKey(text string) (block.PublicKey, error) {
	if key, recognized, err := keytext.Public(text); recognized {
		return key, err
	}
	return ParsePeerID(text)
}
