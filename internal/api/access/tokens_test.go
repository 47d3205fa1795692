package access

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestTokenFileKeepsItsComments(t *testing.T) {
	path := filepath.Join(t.TempDir(), "tokens")
	for _, name := range []string{"old", "kept"} {
		_, _, err := CreateToken(path, name, Read)
		must(t, err)
	}
	file, err := os.ReadFile(path)
	must(t, err)
	must(t, os.WriteFile(path, []byte("\uFEFF# ours\r\n"+strings.ReplaceAll(string(file), "\n", " # note\r\n\r\n")+"# end"), 0o600))
	must(t, RevokeToken(path, "old"))
	_, _, err = CreateToken(path, "new", Read)
	must(t, err)
	file, _ = os.ReadFile(path)
	if tokens, err := ListTokens(path); len(tokens) != 2 || tokens[0].Name != "kept" || tokens[1].Name != "new" || strings.Count(string(file), "#") != 4 {
		t.Errorf("got %v, %v, from\n%s", tokens, err, file)
	}
}

func TestClientTokenAsPeopleSaveIt(t *testing.T) {
	const token = "gvt_ABCDEFGHIJKLMNOPQRSTUVWXYZ"
	read := func(file string) (ClientToken, error) {
		path := filepath.Join(t.TempDir(), "token")
		must(t, os.WriteFile(path, []byte(strings.ReplaceAll(file, "$T", token)), 0o600))
		return ReadClientToken(path, "https://a:1")
	}
	for _, file := range []string{
		"$T", "\uFEFF# billing\r\n\r\n$T # submit\r\n", "# billing\r$T\n", "Bearer $T", "Authorization: Bearer $T", "token: $T", `"$T"`, "export GRAPEVINE_TOKEN='$T'", "{\n  \"token\": \"$T\"\n}",
	} {
		if got, err := read(file); got != (ClientToken{Token: token, ForAny: true}) {
			t.Errorf("%q: got %+v, %v", file, got, err)
		}
	}
	for file, want := range map[string]ClientToken{
		"# the nodes of our partners\nb:1 other\n\na:1 $T pin # alice\n": {Token: token, Fingerprint: "pin"},
		"b:1 $T": {},
	} {
		if got, err := read(file); got != want || err != nil {
			t.Errorf("%q: got %+v, %v", file, got, err)
		}
	}
	for file, want := range map[string]string{
		"# none\n": "no token", "$T\n\n$T": "line 3", "a:1 $T\n$T": "line 2", "$T a:1": "line 1", "a:1 $T for our shop": "line 1", tokenFileHeader: "only their hashes",
	} {
		if _, err := read(file); err == nil || !strings.Contains(err.Error(), want) || IsToken(err.Error()) {
			t.Errorf("%q: got %v, want %q", file, err, want)
		}
	}
}

func TestNobodyIsAdvisedToDeleteWhatMayBeNoTokenFile(t *testing.T) {
	for file, mayDelete := range map[string]bool{strings.Repeat("ab", 32) + "\n": false, tokenFileHeader + "\nbilling\n": true} {
		path := filepath.Join(t.TempDir(), "file")
		must(t, os.WriteFile(path, []byte(file), 0o600))
		if _, _, err := CreateToken(path, "", Read); err == nil || strings.Contains(err.Error(), "delete the file") != mayDelete {
			t.Errorf("%q: got %v", file, err)
		}
	}
}
