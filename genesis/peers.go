package genesis

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"grapevine/block"
	"grapevine/internal/text/keytext"
	"grapevine/internal/text/pemfile"
	"grapevine/internal/text/textfile"
)

// ParsePeers parses a file that lists public keys in the forms of ParsePublicKey, and returns their peer IDs. The keys are separated by
// spaces or line ends. ParsePeers ignores empty lines and comments after "#". It also accepts quotes, commas and semicolons, which other
// programs write in lists. It refuses a file that could be a private key, since the list will be public.
func ParsePeers(file []byte) ([]string, error) {
	if len(file) > textfile.MaxSmall {
		return nil, fmt.Errorf("it has %d bytes, want at most %d", len(file), textfile.MaxSmall)
	}
	text, err := textfile.DecodeLines(file)
	if err != nil {
		return nil, cmp.Or(pemfile.CheckDER(file), err)
	}
	if keytext.IsHex(text) {
		return nil, errors.New("it has only 64 hexadecimal digits, as the file of a private key has: list the peer ID that peer key show prints, or add a comment line if the digits are a public key")
	}
	if keytext.IsPrivate(text) {
		return nil, errors.New("it has a private key: list the peer ID that peer key show --file prints")
	}
	var peers []string
	lines := map[block.PublicKey]int{}
	for number, entry := range keytext.Entries(string(text)) {
		key, err := ParsePublicKey(entry)
		if err != nil {
			line := strings.Split(string(text), "\n")[number-1]
			return nil, fmt.Errorf("line %d: %w; a line has public keys, and a # before any other text", number, cmp.Or(keytext.CheckFormat(line), err))
		}
		if at, duplicate := lines[key]; duplicate {
			return nil, fmt.Errorf("line %d: %s is in line %d already", number, PeerID(key), at)
		}
		lines[key] = number
		peers = append(peers, PeerID(key))
	}
	if len(peers) == 0 {
		return nil, errors.New("there is no peer ID in it")
	}
	return slices.Clip(peers), nil
}
