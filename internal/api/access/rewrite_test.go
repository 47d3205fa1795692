package access

import (
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/internal/test/testkit"
)

// withTokens returns the authority of a new token file, and the secrets of the tokens with some names.
func withTokens(t *testing.T, names ...string) (a *Authority, path string, secrets []string) {
	path = filepath.Join(t.TempDir(), "tokens")
	for _, name := range names {
		secret, _, err := CreateToken(path, name, Read)
		must(t, err)
		secrets = append(secrets, secret)
	}
	a, err := Open(Settings{TokenFile: path}, "", slog.New(slog.DiscardHandler), func(*Policy) {})
	must(t, err)
	return a, path, secrets
}

// A script that drops the first token writes the others line by line, so that the file is valid at each step.
func TestTokenIsNotRevokedWhileItsFileIsRewritten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, path, secrets := withTokens(t, "dropped", "second", "third")
		file, err := os.ReadFile(path)
		must(t, err)
		lines := strings.SplitAfter(string(file), "\n")
		must(t, os.WriteFile(path, []byte(lines[0]+lines[2]), 0o600))
		if _, err := a.Refresh().Identify(time.Now(), secrets[2], nil); !errors.Is(err, ErrChanging) {
			t.Errorf("before its line is written, a token gets %v", err)
		}
		must(t, os.WriteFile(path, []byte(lines[0]+lines[2]+lines[3]), 0o600))
		a.Refresh()
		time.Sleep(RewriteTime)
		if _, err := a.Refresh().Identify(time.Now(), secrets[0], nil); err == nil || errors.Is(err, ErrChanging) {
			t.Errorf("the dropped token gets %v", err)
		}
	})
}

// A file system may give the second replacement the inode of the original file.
func TestAtomicRevocationCountsAtOnce(t *testing.T) {
	a, path, secrets := withTokens(t, "first", "last")
	for i, name := range []string{"first", "last"} {
		_, _, err := CreateToken(path, "new-"+name, Read)
		must(t, errors.Join(err, RevokeToken(path, name)))
		if _, err := a.Refresh().Identify(time.Now(), secrets[i], nil); err == nil || errors.Is(err, ErrChanging) {
			t.Errorf("the token %s gets %v", name, err)
		}
	}
}

// ErrChanging ends no stream, so it must not last while a program writes a file again and again, each time with another comment.
func TestRevocationCountsInAFileThatKeepsChanging(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		keys := issuers{}
		kept, revoked := keys.issue(t, "kept", nil), keys.issue(t, "revoked", nil)
		s := Settings{CertFile: "crt", KeyFile: "key", ClientCAFile: "cas", ClientScopes: []string{"*=read"}}.In(t.TempDir())
		_, certErr := CreateCertificate(s.CertFile, s.KeyFile, Subject{Name: "a", Days: 1})
		secret, _, err := CreateToken(s.TokenFile, "revoked", Read)
		must(t, errors.Join(certErr, err, os.WriteFile(s.ClientCAFile, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: revoked.Raw}), 0o600)))
		a, err := Open(s, "", slog.New(slog.DiscardHandler), func(*Policy) {})
		must(t, err)
		var tokenErr, chainErr error
		for start := time.Now(); time.Since(start) <= 5*time.Second; time.Sleep(PollInterval) {
			comment := fmt.Sprintf("# written at %v\n", time.Now())
			must(t, os.WriteFile(s.TokenFile, []byte(comment+tokenFileHeader), 0o600))
			must(t, os.WriteFile(s.ClientCAFile, append([]byte(comment), pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: kept.Raw})...), 0o600))
			p := a.Refresh()
			_, tokenErr = p.Identify(time.Now(), secret, nil)
			_, chainErr = p.Identify(time.Now(), "", []*x509.Certificate{revoked})
		}
		for _, err := range []error{tokenErr, chainErr} {
			if err == nil || errors.Is(err, ErrChanging) {
				t.Errorf("after 5 s, a revoked credential gets %v", err)
			}
		}
	})
}

// cp -p and tar keep a file's time, which reproducible builds fix. A token's successor has a line of the same length.
func TestRevocationCountsInAFileWithTheSameSizeAndTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, path, secrets := withTokens(t, "billing")
		_, next, _ := withTokens(t, "billing")
		file, err := os.ReadFile(next)
		must(t, errors.Join(err, os.Chtimes(path, time.Time{}, time.Unix(1, 0))))
		a.Refresh()
		must(t, errors.Join(os.WriteFile(path, file, 0o600), os.Chtimes(path, time.Time{}, time.Unix(1, 0))))
		time.Sleep(PollInterval)
		if c, err := a.Refresh().Identify(time.Now(), secrets[0], nil); err == nil {
			t.Errorf("the replaced token is still %v", c)
		}
	})
}

func TestLogNamesEachTokenThatComesOrGoes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, path, _ := withTokens(t, "old")
		var log testkit.Buffer
		a := testkit.Must(Open(Settings{TokenFile: path}, "", slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelError})), func(*Policy) {}))
		create := func(name string, scope Scope) {
			_, _, err := CreateToken(path, name, scope)
			must(t, err)
			a.Refresh()
		}
		rewrite := func(content []byte) {
			must(t, os.WriteFile(path, content, 0o600))
			a.Refresh()
		}

		must(t, RevokeToken(path, "old"))
		create("old", Read) // with another secret
		before := testkit.Must(os.ReadFile(path))
		rewrite([]byte(tokenFileHeader + "\n")) // as an editor does
		rewrite(before)
		create("brief", Operate) // it is valid while the file is still changing
		rewrite(before)
		time.Sleep(RewriteTime)
		a.Refresh()

		got := strings.Join(regexp.MustCompile(`\w+" name=.*`).FindAllString(log.String(), -1), "\n")
		want := `found" name=old scope=read
removed" name=old scope=read
added" name=old scope=read
added" name=brief scope=operate
removed" name=brief scope=operate`
		if got != want {
			t.Errorf("the log has\n%s\nwant\n%s", got, want)
		}
	})
}
