package change

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/genesis"
	"grapevine/internal/errkind"
	"grapevine/internal/keytext"
	"grapevine/internal/textfile"
)

// ReadList returns the peer IDs in the file of a flag. The list will be public, and a private key in hexadecimal digits looks like a public
// one. So ReadList refuses digits that it finds in a key file, and writes a warning about all others.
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
	var inHex []string
	var secrets map[string]string
	if text, err := textfile.DecodeLines(file); err == nil && !keytext.IsHex(text) { // ParsePeers refuses the others
		number := 0
		for line := range bytes.Lines(text) {
			number++
			entries, _, _ := strings.Cut(string(line), "#")
			found := keytext.FindHex(entries)
			if len(found) > 0 && secrets == nil {
				secrets = secretsIn(".", filepath.Dir(path))
			}
			for _, digits := range found {
				if keyFile := secrets[digits]; keyFile != "" {
					return nil, errSecret(fmt.Sprintf("--%s %s: line %d", flag, path, number), keyFile)
				}
			}
			if len(found) > 0 {
				inHex = append(inHex, strconv.Itoa(number))
			}
		}
	}
	ids, err := genesis.ParsePeers(file)
	if err != nil {
		return nil, errkind.Usagef("--%s %s: %w", flag, path, err)
	}
	if len(inHex) > 0 {
		fmt.Fprintf(warnings, "--%s %s has 64 hexadecimal digits in %s, %s\n", flag, path, lineNumbers(inHex), hexWarning)
	}
	return ids, nil
}

// CheckHexKeys does for the keys that a place, such as a flag, has in hexadecimal digits what ReadList does for those in a file. Whatever turns
// digits into a peer ID must call one of them: the ID contains the digits, and causes no later warning.
func CheckHexKeys(place string, keys []string, warnings io.Writer) error {
	if len(keys) == 0 {
		return nil
	}
	secrets := secretsIn(".")
	for _, digits := range keys {
		if keyFile := secrets[digits]; keyFile != "" {
			return errSecret(place, keyFile)
		}
	}
	fmt.Fprintf(warnings, "%s has 64 hexadecimal digits, %s\n", place, hexWarning)
	return nil
}

const hexWarning = "which count as a public key, and are published with its ID. A key file has a private key in the same form: " +
	"if they come from one, replace that key. The ID that peer key show --file prints causes no warning"

func errSecret(place, keyFile string) error {
	return errkind.Usagef("%s has the private key of %s, which would become public: give the ID that peer key show --file prints", place, keyFile)
}

// lineNumbers names lines, as in "lines 2, 5".
func lineNumbers(numbers []string) string {
	const maxNamed = 10
	switch {
	case len(numbers) == 1:
		return "line " + numbers[0]
	case len(numbers) > maxNamed:
		return fmt.Sprintf("lines %s and %d more", strings.Join(numbers[:maxNamed], ", "), len(numbers)-maxNamed)
	}
	return "lines " + strings.Join(numbers, ", ")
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
