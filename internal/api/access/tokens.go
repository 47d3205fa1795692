package access

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"grapevine/internal/home/outdir"
	"grapevine/internal/text/errkind"
	"grapevine/internal/text/textfile"
)

// A token file is text, which may have empty lines and comments. Its first line is tokenFileHeader, and each other
// line describes a token:
//
//	NAME SCOPE SHA-256 CREATED
//
// The hash is of the token's characters, in hexadecimal, and the time is in RFC 3339. A token has 130 random bits, so that its hash needs
// neither a salt nor stretching.
const tokenFileHeader = "grapevine tokens 1"

// checkTokenFileVersion returns an error if a line is the header of a later format.
func checkTokenFileVersion(line string) error {
	var version int
	_, err := fmt.Sscanf(line, "grapevine tokens %d", &version)
	if err != nil {
		return nil
	}
	return errkind.CheckVersion(version, 1)
}

// tokenPrefix begins every token, so that one is recognized where it does not belong.
const tokenPrefix = "gvt_"

// IsToken reports whether a text contains what looks like a token. No message may quote such a text.
func IsToken(text string) bool { return tokenPattern.MatchString(text) }

var (
	tokenPattern = regexp.MustCompile(tokenPrefix + `[A-Z2-7]{20}`)
	namePattern  = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._@-]{0,63}$`)
)

// Token describes a token, without the secret.
type Token struct {
	Name    string
	Scope   Scope
	Created time.Time
	hash    [sha256.Size]byte
	line    int // in its file
}

// CheckName returns an error if a text is not valid as the name of a token or of a client.
func CheckName(name string) error {
	if IsToken(name) {
		return errkind.Usagef("that is a token, not its name: peer token list shows the names")
	}
	if !namePattern.MatchString(name) {
		return errkind.Usagef("name %.80q: want a letter or digit, and up to 63 more of these and . _ @ -", name)
	}
	return nil
}

// parseTokens parses a token file. Its errors quote nothing, since somebody may have pasted a token into the file.
func parseTokens(path string, content []byte) ([]Token, error) {
	text, err := textfile.DecodeLines(content)
	if err != nil {
		return nil, errkind.Invalidf("token file %s: %w", path, err)
	}
	damaged := func(line int, want string) error {
		return errkind.Invalidf("token file %s is damaged in line %d, which should be %s: correct the line, or delete the file and create new tokens", path, line, want)
	}
	var tokens []Token
	seen, hasHeader := map[any]bool{}, false
	for number, line := range textfile.Lines(text) {
		if !hasHeader {
			if err := checkTokenFileVersion(line); err != nil {
				return nil, errkind.Invalidf("token file %s: %w", path, err)
			}
			if hasHeader = strings.Join(strings.Fields(line), " ") == tokenFileHeader; !hasHeader {
				// The file may be a key, so nobody is advised to delete it.
				return nil, errkind.Invalidf("token file %s is damaged in line %d, which should be %q, or is another kind of file: correct the line, or the path", path, number, tokenFileHeader)
			}
			continue
		}
		t, ok := parseToken(strings.Fields(line))
		if !ok || seen[t.Name] || seen[t.hash] {
			return nil, damaged(number, "the name, scope, hash and time of another token")
		}
		t.line = number
		tokens, seen[t.Name], seen[t.hash] = append(tokens, t), true, true
	}
	if !hasHeader {
		return nil, damaged(1, `"`+tokenFileHeader+`"`)
	}
	return tokens, nil
}

func parseToken(fields []string) (t Token, ok bool) {
	if len(fields) != 4 {
		return t, false
	}
	scope, scopeErr := ParseScope(fields[1])
	hash, hashErr := hex.DecodeString(fields[2])
	created, timeErr := time.Parse(time.RFC3339, fields[3])
	if errors.Join(CheckName(fields[0]), scopeErr, hashErr, timeErr) != nil || len(hash) != sha256.Size {
		return t, false
	}
	return Token{fields[0], scope, created, [sha256.Size]byte(hash), 0}, true
}

// ListTokens returns the tokens in a file, the oldest first. A file that does not exist has none.
func ListTokens(path string) ([]Token, error) {
	tokens, _, err := readTokens(path)
	return tokens, err
}

// readTokens returns the tokens in a file, and its lines without their ends.
func readTokens(path string) (tokens []Token, lines []string, err error) {
	content, err := textfile.Read(path, textfile.MaxSmall)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, []string{tokenFileHeader}, nil
	}
	if err != nil {
		return nil, nil, err
	}
	text, _ := textfile.DecodeLines(content) // parseTokens returns the error
	for line := range strings.Lines(string(text)) {
		lines = append(lines, strings.TrimRight(line, "\r\n"))
	}
	tokens, err = parseTokens(path, content)
	return tokens, lines, err
}

// CreateToken adds a token to a file, which it creates if necessary, and returns the secret. An empty name means the scope and a number.
func CreateToken(path, name string, scope Scope) (secret string, t Token, err error) {
	secret = tokenPrefix + rand.Text()
	t = Token{name, scope, time.Now().UTC().Truncate(time.Second), sha256.Sum256([]byte(secret)), 0}
	if name == "" {
		t.Name = fmt.Sprintf("%s-%x", scope, t.hash[:3])
	}
	if err := CheckName(t.Name); err != nil {
		return "", t, err
	}
	err = editTokens(path, func(tokens []Token, lines []string) ([]string, error) {
		if slices.ContainsFunc(tokens, func(o Token) bool { return o.Name == t.Name }) {
			return nil, errkind.Refusedf("%s has a token %s already: choose another name, or revoke that token first", path, t.Name)
		}
		return append(lines, fmt.Sprintf("%s %s %x %s", t.Name, t.Scope, t.hash, t.Created.Format(time.RFC3339))), nil
	})
	if err != nil {
		return "", t, err
	}
	return secret, t, nil
}

// RevokeToken removes a token from a file. The file remains, also without tokens.
func RevokeToken(path, name string) error {
	if err := CheckName(name); err != nil {
		return err
	}
	return editTokens(path, func(tokens []Token, lines []string) ([]string, error) {
		i := slices.IndexFunc(tokens, func(t Token) bool { return t.Name == name })
		if i < 0 {
			return nil, errkind.NotFoundf("%s has no token %s: peer token list shows the names", path, name)
		}
		return slices.Delete(lines, tokens[i].line-1, tokens[i].line), nil
	})
}

// editTokens replaces a token file atomically, under a lock. The file keeps its comments, owner and mode, and a new one belongs to
// the directory's owner.
func editTokens(path string, edit func(tokens []Token, lines []string) ([]string, error)) (err error) {
	ownerFrom, mode := filepath.Dir(path), fs.FileMode(0o600)
	if info, err := os.Lstat(path); err == nil {
		if !info.Mode().IsRegular() {
			return errkind.Refusedf("token file %s is a link, or no regular file: name the file itself with --file", path)
		}
		ownerFrom, mode = path, info.Mode().Perm()
	}
	dir, err := lockDir(filepath.Dir(path), ownerFrom, "token")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, dir.Close()) }()
	tokens, lines, err := readTokens(path)
	if err != nil {
		return err
	}
	if lines, err = edit(tokens, lines); err != nil {
		return err
	}
	return dir.Write(path, mode, fill([]byte(strings.Join(lines, "\n")+"\n")))
}

func fill(content []byte) func(io.Writer) error {
	return func(w io.Writer) error {
		_, err := w.Write(content)
		return err
	}
}

// lockTimeout is how long a command waits for others that write the same files. Each takes milliseconds.
const lockTimeout = time.Minute

// lockDir locks a directory, in which files are written for the owner of another path.
func lockDir(path, ownerFrom, operation string) (*outdir.Dir, error) {
	owner, err := outdir.OwnerOf(ownerFrom)
	if err != nil {
		return nil, err
	}
	for end := time.Now().Add(lockTimeout); ; time.Sleep(5 * time.Millisecond) {
		dir, err := outdir.Open(path, 0o700, owner, operation)
		if !errors.Is(err, errkind.ErrRefused) || time.Now().After(end) {
			return dir, err
		}
	}
}
