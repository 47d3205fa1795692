package change

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/genesis"
	"grapevine/internal/text/errkind"
	"grapevine/internal/text/keytext"
	"grapevine/internal/text/textfile"
)

// ReadList returns the peer IDs in the file of a flag. The list will be public, and a private key in hexadecimal digits looks like a public
// one. So ReadList refuses digits that it finds in a key file, and writes a warning about all others, and about keys in OpenSSH's comments.
func ReadList(flag, path string, warnings io.Writer) ([]string, error) {
	if path == "" {
		return nil, errkind.Usagef("--%s is empty: want a file with one peer ID per line", flag)
	}
	file, err := readListFile(flag, path)
	if err != nil {
		return nil, err
	}
	return parseList(flag, path, file, warnings)
}

func readListFile(flag, path string) ([]byte, error) {
	file, err := textfile.Read(path, textfile.MaxSmall)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, errkind.NotFoundf("--%s: %w", flag, err)
	case errors.Is(err, textfile.ErrTooLarge):
		return nil, errkind.Usagef("--%s %w", flag, err)
	case err != nil:
		return nil, fmt.Errorf("--%s: %w", flag, err)
	}
	return file, nil
}

func parseList(flag, path string, file []byte, warnings io.Writer) ([]string, error) {
	text, _ := textfile.DecodeLines(file) // ParsePeers returns the error
	if keytext.IsHex(text) {
		text = nil // ParsePeers refuses it too
	}
	warning, err := screenKeys("--"+flag+" "+path, keytext.Entries(string(text)), ".", filepath.Dir(path))
	if err != nil {
		return nil, err
	}
	ids, err := genesis.ParsePeers(file)
	if err != nil {
		return nil, errkind.Usagef("--%s %s: %w", flag, path, err)
	}
	fmt.Fprint(warnings, warning)
	return ids, nil
}

// CheckKeys does for the keys in a place, such as a flag, what ReadList does for those in a file. Whatever turns a user's text into a peer ID
// must call one of them with that text: the ID contains the digits, and causes no later warning.
func CheckKeys(place string, keys []string, warnings io.Writer) error {
	warning, err := screenKeys(place, func(yield func(int, string) bool) {
		for _, key := range keys {
			if !yield(0, key) {
				return
			}
		}
	}, ".")
	fmt.Fprint(warnings, warning)
	return err
}

// screenKeys refuses keys that are the secrets of key files in some directories. It returns the lines that warn of keys which may be
// misunderstood. Each key has the number of its line, or 0 if the place has no lines.
func screenKeys(place string, keys iter.Seq2[int, string], dirs ...string) (warning string, err error) {
	var inHex, inComment []int
	secrets := sync.OnceValue(func() map[string]string { return secretsIn(dirs...) })
	for number, key := range keys {
		for _, digits := range keytext.FindHex(key) {
			if keyFile := secrets()[digits]; keyFile != "" {
				if number > 0 {
					place += fmt.Sprintf(": line %d", number)
				}
				return "", errkind.Usagef("%s has the private key of %s, which would become public: give the ID that peer key show --file prints", place, keyFile)
			}
		}
		if keytext.IsHex([]byte(key)) {
			inHex = append(inHex, number)
		} else if hasKeyInComment(key) {
			inComment = append(inComment, number)
		}
	}
	if len(inHex) > 0 {
		warning = fmt.Sprintf("%s has 64 hexadecimal digits%s, %s\n", place, inLines(inHex), hexWarning)
	}
	if len(inComment) > 0 {
		warning += fmt.Sprintf("%s has an OpenSSH key%s whose comment has another peer ID or 64 hexadecimal digits. The comment is ignored: "+
			"if that key is meant too, give it its own line or flag\n", place, inLines(inComment))
	}
	return warning, nil
}

// wholeKey matches a peer ID, or a key in hexadecimal digits.
var wholeKey = regexp.MustCompile(`12D3KooW[[:alnum:]]{44}|[[:xdigit:]]{64}`)

// hasKeyInComment reports whether a text is an OpenSSH key whose comment seems to have another key.
func hasKeyInComment(text string) bool {
	if !keytext.IsSSH(text) {
		return false
	}
	own, err := genesis.ParsePublicKey(text)
	return err == nil && slices.ContainsFunc(wholeKey.FindAllString(text, -1), func(other string) bool {
		return other != genesis.PeerID(own) && !strings.EqualFold(other, own.String())
	})
}

const hexWarning = "which count as a public key, and are published with its ID. A key file has a private key in the same form: " +
	"if they come from one, replace that key. The ID that peer key show --file prints causes no warning"

// inLines names lines, as in " in lines 2, 5". It returns "" for the number 0.
func inLines(lines []int) string {
	const maxNamed = 10
	var numbers []string
	for _, line := range slices.Compact(lines) {
		numbers = append(numbers, strconv.Itoa(line))
	}
	switch {
	case lines[0] == 0:
		return ""
	case len(numbers) == 1:
		return " in line " + numbers[0]
	case len(numbers) > maxNamed:
		return fmt.Sprintf(" in lines %s and %d more", strings.Join(numbers[:maxNamed], ", "), len(numbers)-maxNamed)
	}
	return " in lines " + strings.Join(numbers, ", ")
}

// secretsIn returns the paths of the key files in some directories, by their digits in lower case. A key file is named *.key, only its owner
// can read it, and commands accept it as a key. A list can be one itself, since both may have comments.
func secretsIn(dirs ...string) map[string]string {
	secrets := map[string]string{}
	for _, dir := range dirs {
		entries, _ := os.ReadDir(dir) // without them, there is still the warning
		for _, e := range entries {
			path := filepath.Join(dir, e.Name())
			if filepath.Ext(path) != ".key" {
				continue
			}
			if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() || info.Mode().Perm()&0o077 != 0 {
				continue
			}
			if key, err := sig.LoadKey(path); err == nil {
				secrets[fmt.Sprintf("%x", key.Seed())] = path
			}
		}
	}
	return secrets
}

// ParseNewIDs is ParseIDs for a flag that gives keys a right. It refuses an ID that has no valid key, which reveals half of all typing
// errors. Other flags must accept such an ID, so that it can be removed.
func ParseNewIDs(flag string, ids []string) ([]block.PublicKey, error) {
	keys, err := ParseIDs(flag, ids)
	for _, key := range keys {
		if !keytext.IsValid(key) {
			return nil, errkind.Usagef("--%s: %s is mistyped, since it is the ID of no Ed25519 key: copy it again from what peer key show prints", flag, genesis.PeerID(key))
		}
	}
	return keys, err
}
