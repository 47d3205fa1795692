package access

import (
	"bytes"
	"crypto/x509"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"grapevine/internal/test/testkit"
)

var must = testkit.NoError

// If the system cannot tell whether a node has had tokens, the API neither opens nor asks for a token file that may never have existed.
func TestUnreadableMarkIsAnError(t *testing.T) {
	notDirectory := filepath.Join(t.TempDir(), "file")
	must(t, os.WriteFile(notDirectory, nil, 0o600))

	if _, err := Open(Settings{}, notDirectory, slog.New(slog.DiscardHandler), nil); err == nil || !strings.Contains(err.Error(), "not a directory") {
		t.Errorf("the error is %v", err)
	}
}

func TestInvalidSettings(t *testing.T) {
	withCA := func(scopes ...string) Settings {
		return Settings{CertFile: "a", KeyFile: "b", ClientCAFile: "c", ClientScopes: scopes}
	}
	for _, c := range []struct {
		s    Settings
		want string
	}{
		{Settings{KeyFile: "b"}, "set both"},
		{Settings{ClientCAFile: "c"}, "needs TLS"},
		{withCA(), "set both"},
		{withCA("read"), "common name"},
		{withCA("a=write"), "common name"},
		{withCA("a=read", "a=submit"), "twice"},
		{Settings{Anonymous: "operate"}, "want none, read or submit"},
		{Settings{Origins: []string{"*"}}, "api_anonymous"},
		{Settings{Origins: []string{"null"}}, "is no origin"},
		{Settings{Origins: []string{"https://*.example"}}, "is no origin"},
		{Settings{Origins: []string{"https://a.example:443/"}}, "send it: https://a.example"},
	} {
		if err := c.s.Check(); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%+v: %v, want %q", c.s, err, c.want)
		}
	}
}

func TestConcurrentEditsLoseNothing(t *testing.T) {
	path := filepath.Join(t.TempDir(), "tokens")
	secret, _, err := CreateToken(path, "old", Read)
	must(t, err)
	must(t, os.Chmod(path, 0o640))
	var edits sync.WaitGroup
	for i := range 8 {
		edits.Go(func() {
			_, _, err := CreateToken(path, fmt.Sprint("new", i), Submit)
			if i == 4 && err == nil {
				err = RevokeToken(path, "old")
			}
			if err != nil {
				t.Error(err)
			}
		})
	}
	edits.Wait()
	content, _ := os.ReadFile(path)
	info, _ := os.Stat(path)
	if tokens, err := ListTokens(path); len(tokens) != 8 || bytes.Contains(content, []byte("old ")) || IsToken(string(content)) || info.Mode().Perm() != 0o640 {
		t.Errorf("%v, mode %v:\n%s", err, info.Mode(), content)
	}
	must(t, os.WriteFile(path, append(content, secret...), 0o600))
	_, _, createErr := CreateToken(path, "a", Read)
	for _, err := range []error{createErr, RevokeToken(path, "new1"), RevokeToken(path, secret)} {
		if err == nil || IsToken(err.Error()) {
			t.Errorf("with a token in the file, or as the name: %v", err)
		}
	}
}

// A change within the granularity of the file system's clock leaves size and time as they were.
func TestChangeWithTheSameTimeIsSeen(t *testing.T) {
	f := watchedFile{path: filepath.Join(t.TempDir(), "file")}
	recent := time.Now().Add(time.Hour)
	for _, text := range []string{"a", "b"} {
		must(t, os.WriteFile(f.path, []byte(text), 0o600))
		must(t, os.Chtimes(f.path, recent, recent))
		if !f.poll() || string(f.content) != text || f.poll() {
			t.Errorf("after writing %s, the content is %s", text, f.content)
		}
	}
}

func TestLastingMismatchAndExpiryAreLoggedOnce(t *testing.T) {
	dir, log := t.TempDir(), new(bytes.Buffer)
	s := Settings{CertFile: "crt", KeyFile: "key"}.In(dir)
	first, err := CreateCertificate(s.CertFile, s.KeyFile, Subject{Name: "a", Hosts: []string{"a"}, Days: 1})
	must(t, err)
	k, err := openKeyPair(s, slog.New(slog.NewTextHandler(log, nil)))
	must(t, err)
	must(t, os.Remove(s.KeyFile))
	now := time.Now()
	for i, after := range []time.Duration{0, replacementTime - 1, replacementTime, time.Hour, 24 * time.Hour, 25 * time.Hour} {
		k.refresh(now.Add(after))
		if got := strings.Count(log.String(), "WARN"); got != i/2 || !k.current.Load().Leaf.Equal(first) {
			t.Fatalf("after %v:\n%s", after, log)
		}
	}
}

func TestVerifiedCertificateExpires(t *testing.T) {
	dir := t.TempDir()
	s := Settings{CertFile: "crt", KeyFile: "key", ClientCAFile: "crt", ClientScopes: []string{"a=submit"}}
	cert, err := CreateCertificate(s.In(dir).CertFile, s.In(dir).KeyFile, Subject{Name: "a", Days: 1})
	must(t, err)
	a, err := Open(s, dir, slog.New(slog.DiscardHandler), nil)
	must(t, err)
	for _, c := range []struct {
		after time.Duration
		want  Scope
	}{{0, Submit}, {24 * time.Hour, None}} {
		if client, err := a.Last().Identify(time.Now().Add(c.after), "", []*x509.Certificate{cert}); client.Scope != c.want {
			t.Errorf("after %v: %v, %v", c.after, client, err)
		}
	}
}

func TestGuessesAreLimitedForEachAddress(t *testing.T) {
	var g Guesses
	now, addr := time.Unix(1, 0), func(i int) netip.Addr { return netip.AddrFrom4([4]byte{10, 0, byte(i >> 8), byte(i)}) }
	allowed := func(from int) (n int) {
		for g.Allow(now, addr(from)) {
			n++
		}
		return n
	}
	if first, other := allowed(0), allowed(1); first != GuessBurst || other != GuessBurst {
		t.Errorf("%d and %d guesses at once", first, other)
	}
	if now = now.Add(3 * GuessInterval); allowed(0) != 3 {
		t.Error("not 3 guesses after 3 intervals")
	}
	for i := range 2 * maxGuessers {
		g.Allow(now, addr(i))
	}
	if len(g.repaid) != maxGuessers {
		t.Errorf("%d addresses are remembered", len(g.repaid))
	}
	if now = now.Add(time.Minute); allowed(9999) != GuessBurst || len(g.repaid) != 1 {
		t.Errorf("a minute later, %d addresses are remembered", len(g.repaid))
	}
}
