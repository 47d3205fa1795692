package bench

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// sourceHash returns a hash of all code of a world: of the contents of this module's files,
// and of the versions of other modules.
func sourceHash(ctx context.Context, world string) (string, error) {
	// The template prints "file PATH" for each file of this module, and "module PATH VERSION" for other modules.
	const format = `{{if .Module}}{{if .Module.Main}}{{$d := .Dir}}{{range .GoFiles}}file {{$d}}/{{.}}{{"\n"}}{{end}}{{range .EmbedFiles}}file {{$d}}/{{.}}{{"\n"}}{{end}}` +
		`{{else}}module {{.Module.Path}} {{.Module.Version}}{{"\n"}}{{end}}{{end}}`
	list, err := exec.CommandContext(ctx, "go", "list", "-deps", "-f", format, "grapevine/testnet/"+world).Output()
	if err != nil {
		return "", fmt.Errorf("listing the source files of the world %q: %w; run lab bench in the root directory of the source", world, err)
	}
	h := sha256.New()
	for line := range strings.Lines(string(list)) {
		line = strings.TrimSpace(line)
		file, isFile := strings.CutPrefix(line, "file ")
		if !isFile {
			fmt.Fprintln(h, line)
			continue
		}
		if err := hashFile(h, file); err != nil {
			return "", fmt.Errorf("hashing the source files of the world %q: %w", world, err)
		}
	}
	return hex.EncodeToString(h.Sum(nil)[:16]), nil // 16 bytes are enough to detect changes
}

// hashFile writes a file's name, size and content to a hash. It omits the directory, which differs between
// checkouts.
func hashFile(w io.Writer, file string) error {
	text, err := os.ReadFile(file)
	if err == nil {
		_, err = fmt.Fprintf(w, "%s %d\n%s", filepath.Base(file), len(text), text)
	}
	return err
}
