package genesis

import (
	"regexp"
	"strings"

	"grapevine/block"
	"grapevine/internal/keytext"
)

// ParsePublicKey parses a public key in any form that people have: a peer ID, 64 hexadecimal digits as blocks show a sender, a PEM
// block, or a line of OpenSSH. A genesis file has only peer IDs, which PeerID returns.
func ParsePublicKey(text string) (block.PublicKey, error) {
	key, recognized, err := keytext.Public(text)
	if !recognized {
		return ParsePeerID(text)
	}
	if err == nil && keytext.IsSSH(text) {
		for _, other := range otherKey.FindAllString(text, -1) {
			if other != PeerID(key) && !strings.EqualFold(other, key.String()) {
				return block.PublicKey{}, keytext.ErrNextKey
			}
		}
	}
	return key, err
}

// otherKey matches a whole peer ID or a hexadecimal key in the comment of an OpenSSH key.
var otherKey = regexp.MustCompile(`12D3KooW[[:alnum:]]{44}|[[:xdigit:]]{64}`)
