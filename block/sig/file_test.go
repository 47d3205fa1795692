package sig

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"grapevine/block"
)

func TestKeyFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "identity.key")
	if _, err := LoadKey(path); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("no file: %v", err)
	}
	k := key(1)
	if err := CreateKey(path, k); err != nil {
		t.Fatal(err)
	}
	got, err := LoadKey(path)
	if err != nil || got.Seed() != k.Seed() {
		t.Errorf("read back: %v", err)
	}
	if err := CreateKey(path, key(2)); !errors.Is(err, fs.ErrExist) {
		t.Errorf("over another key: %v", err)
	}
	if got, err := LoadOrCreateKey(path); err != nil || got.Seed() != k.Seed() {
		t.Errorf("the first key is not there any more: %v", err)
	}
	info, err := os.Stat(path)
	if err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("mode is %v, %v", info.Mode(), err)
	}
	entries, err := os.ReadDir(filepath.Dir(path))
	if err != nil || len(entries) != 1 {
		t.Errorf("the directory has %v, %v", entries, err)
	}
	if err := CreateKey(filepath.Join(path, "below"), k); err == nil {
		t.Error("a key below a file was created")
	}
}

// A key file that an editor or a shell has changed is still valid.
func TestEditedKeyFile(t *testing.T) {
	k := NewKey([32]byte(bytes.Repeat([]byte{0xab}, 32)))
	digits := strings.Repeat("ab", 32)
	for _, text := range []string{digits, "\uFEFF" + digits + "\r\n", " " + strings.ToUpper(digits) + "\t\n\n", digits + "\r"} {
		path := filepath.Join(t.TempDir(), "identity.key")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := LoadKey(path); err != nil || got.Seed() != k.Seed() {
			t.Errorf("%q: %v", text, err)
		}
	}
}

func TestKeyFileRefusals(t *testing.T) {
	hex64 := strings.Repeat("ab", 32)
	for _, tc := range []struct {
		name, text string
		mode       os.FileMode
		words      string
	}{
		{"others can read", hex64, 0o644, "run chmod 600"},
		{"empty", "", 0o600, "want 64 hexadecimal digits"},
		{"short", hex64[1:], 0o600, "want 64 hexadecimal digits"},
		{"long", hex64 + "ab", 0o600, "want 64 hexadecimal digits"},
		{"no hex", strings.Repeat("xy", 32), 0o600, "want 64 hexadecimal digits"},
		{"UTF-16", "\xFF\xFEa\x00", 0o600, "is UTF-16"},
		{"a second line", hex64 + "\n" + hex64, 0o600, "want 64 hexadecimal digits"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "key")
			if err := os.WriteFile(path, []byte(tc.text), tc.mode); err != nil {
				t.Fatal(err)
			}
			for _, load := range []func(string) (Key, error){LoadKey, LoadOrCreateKey} {
				_, err := load(path)
				if err == nil || !strings.Contains(err.Error(), tc.words) || !strings.Contains(err.Error(), path) {
					t.Errorf("error is %v", err)
				}
				if err != nil && len(tc.text) > 60 && strings.Contains(err.Error(), hex64[:32]) {
					t.Errorf("the error shows the secret: %v", err)
				}
			}
			if text, err := os.ReadFile(path); err != nil || string(text) != tc.text {
				t.Errorf("the file was changed to %q, %v", text, err)
			}
		})
	}
}

// owned is a file of a mode and a user, whoever runs the test.
type owned struct {
	fs.FileInfo
	mode fs.FileMode
	user uint32
}

func (f owned) Mode() fs.FileMode { return f.mode }
func (f owned) Sys() any          { return &syscall.Stat_t{Uid: f.user} }

func TestKeyFileModes(t *testing.T) {
	for _, c := range []struct {
		user uint32
		mode fs.FileMode
		says string // text of the error; empty: none
	}{
		{1000, 0o600, ""}, {1000, 0o400, ""}, {0, 0o600, ""},
		{0, 0o440, ""}, {0, 0o640, ""}, {0, 0o660, ""}, // as a Secret is mounted for a pod's fsGroup
		{0, 0o644, "defaultMode: 0400"}, {0, 0o444, "defaultMode: 0400"}, {0, 0o602, "run chmod 600"},
		{0, 0o777, "umask=077"}, {1000, 0o755, "umask=077"}, // as FAT shows each file
		{1000, 0o644, "run chmod 600"}, {1000, 0o604, "run chmod 600"},
		{1000, 0o640, "run chmod 600"}, {1000, 0o660, "OnRootMismatch"}, // as fsGroup leaves a home's files
	} {
		err := checkMode(owned{mode: c.mode, user: c.user})
		if (err == nil) != (c.says == "") || err != nil && !strings.Contains(err.Error(), c.says) {
			t.Errorf("user %d's file of mode %04o: %v, want %q", c.user, c.mode, err, c.says)
		}
	}
}

// Concurrent calls return the same key.
func TestConcurrentLoadOrCreateKey(t *testing.T) {
	path := filepath.Join(t.TempDir(), "key")
	keys := make([]block.PublicKey, 8)
	var wg sync.WaitGroup
	for i := range keys {
		wg.Go(func() {
			k, err := LoadOrCreateKey(path)
			if err != nil {
				t.Error(err)
				return
			}
			keys[i] = k.Public()
		})
	}
	wg.Wait()
	for _, k := range keys {
		if k != keys[0] {
			t.Fatalf("keys are %v", keys)
		}
	}
}
