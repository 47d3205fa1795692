package durable_test

import (
	"os"
	"path/filepath"
	"testing"

	"grapevine/durable"
)

// Replace does not write through a link with the name of its temporary file: root may call it in the directory of another user.
func TestReplaceFollowsNoLink(t *testing.T) {
	path, other := filepath.Join(t.TempDir(), "file"), filepath.Join(t.TempDir(), "other")
	if err := os.Symlink(other, path+durable.Unfinished); err != nil {
		t.Fatal(err)
	}
	err := durable.Replace(path, []byte("content"), 0o644)
	if _, statErr := os.Stat(other); statErr == nil {
		t.Errorf("Replace has written through the link, %v", err)
	}
}
