package access

import (
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"strings"

	"grapevine/internal/text/errkind"
	"grapevine/internal/text/textfile"
)

// ClientToken is what a client's token file has for an address.
type ClientToken struct {
	Token       string // "": the file does not list the address
	Fingerprint string // of this node alone; may be ""
	ForAny      bool   // the token has no address
}

// loneToken matches a token with what people copy along: quotes, the name of its variable, or the beginning of its HTTP header.
var loneToken = regexp.MustCompile(`^(?:(?:export\s+)?GRAPEVINE_TOKEN=|(?i:token:|(?:authorization:\s*)?bearer)\s+)?["']?([^\s"']+)["']?$`)

// ReadClientToken returns the entry for an address from a file, which has one token, or lines with an address, a token and an optional
// fingerprint. If it does not list the address, there is no token: the nodes of other operators must not get each other's. Its errors quote
// nothing of the file.
func ReadClientToken(path, addr string) (ClientToken, error) {
	file, err := textfile.Read(path, textfile.MaxSmall)
	if err != nil {
		return ClientToken{}, fmt.Errorf("reading the token: %w", err)
	}
	text, err := textfile.DecodeLines(file)
	if err != nil {
		return ClientToken{}, fmt.Errorf("token file %s: %w", path, err)
	}
	entry, err := parseClientToken(text, addr)
	if err != nil {
		return ClientToken{}, errkind.Usagef("token file %s: %w", path, err)
	}
	return entry, nil
}

func parseClientToken(text []byte, addr string) (entry ClientToken, err error) {
	var created struct{ Token string } // the output of peer token create -o json
	if json.Unmarshal(text, &created) == nil && created.Token != "" {
		return ClientToken{Token: created.Token, ForAny: true}, nil
	}
	const want = "want a token alone, or an address, a token and an optional fingerprint in each line"
	count := 0
	for number, line := range textfile.Lines(text) {
		count++
		fields, lone := strings.Fields(line), loneToken.FindStringSubmatch(line)
		switch {
		case line == tokenFileHeader:
			return entry, errors.New("it is a node's list of tokens, which has only their hashes: want what peer token create has printed")
		case lone != nil && count == 1:
			entry = ClientToken{Token: lone[1], ForAny: true}
		case entry.ForAny:
			return entry, fmt.Errorf("line %d follows a token without an address: %s", number, want)
		case lone != nil || len(fields) > 3 || len(fields) < 2 || IsToken(fields[0]) && !strings.Contains(fields[0], "@"):
			return entry, fmt.Errorf("line %d: %s, and # before a comment", number, want)
		case entry.Token == "" && bareAddress(fields[0]) == bareAddress(addr):
			entry = ClientToken{Token: strings.Trim(fields[1], `"'`), Fingerprint: strings.Join(fields[2:], "")}
		}
	}
	if count == 0 {
		return entry, errors.New("it has no token: " + want)
	}
	return entry, nil
}

func bareAddress(addr string) string {
	return strings.TrimSuffix(strings.TrimPrefix(strings.TrimPrefix(addr, "https://"), "http://"), "/")
}
