package clitest

import (
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"grapevine/internal/files/dirglob"
	"grapevine/internal/test/testkit"
)

// Releases is the path of a directory with a subdirectory for each release, whose files list the release's commands,
// flags and JSON fields. The path is relative to packages two directories below the root.
const Releases = "../../testdata/released"

var (
	record    = flag.String("record", "", "name of a release, such as 3-0a1b2c3, whose commands and fields are written to testdata/released")
	recording sync.Mutex // held while a file of the recorded release is replaced
)

// CheckReleased checks that lines include every line that a release has for the same kind and name, since scripts and
// programs depend on them. The kind is the name of the file, such as "commands". With -record, CheckReleased first
// stores the lines for the recorded release.
func CheckReleased(t *testing.T, kind, name string, lines []string) {
	t.Helper()
	if *record != "" {
		testkit.NoError(t, replaceLines(filepath.Join(Releases, *record, kind+".txt"), name, lines))
	}
	files, err := dirglob.Match(Releases, "*/"+kind+".txt")
	if err != nil || len(files) == 0 {
		t.Fatalf("there is no release with %s.txt in %s, %v", kind, Releases, err)
	}
	for _, path := range files {
		released, err := readLines(path)
		testkit.NoError(t, err)
		for _, line := range released[name] {
			if !slices.Contains(lines, line) {
				t.Errorf("%s: %s had %q, which is missing now", path, name, line)
			}
		}
	}
}

// readLines returns the lines of a release's file by name. A line has the form "name: line".
func readLines(path string) (map[string][]string, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	released := map[string][]string{}
	for line := range strings.Lines(string(text)) {
		name, rest, _ := strings.Cut(strings.TrimSpace(line), ": ")
		released[name] = append(released[name], rest)
	}
	return released, nil
}

// replaceLines replaces the lines of a name in a release's file. It creates the file if it does not exist.
func replaceLines(path, name string, lines []string) error {
	recording.Lock()
	defer recording.Unlock()
	released, err := readLines(path)
	if err != nil {
		released = map[string][]string{}
	}
	released[name] = lines
	var b strings.Builder
	for _, name := range slices.Sorted(maps.Keys(released)) {
		for _, line := range released[name] {
			fmt.Fprintf(&b, "%s: %s\n", name, line)
		}
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	return os.WriteFile(path, []byte(b.String()), 0o644)
}

// CheckReleasedJSON is CheckReleased for the fields of JSON values, with the types of the fields. For a list it checks
// the union of the fields of all elements.
func CheckReleasedJSON(t *testing.T, name, text string) {
	t.Helper()
	fields := map[string]bool{}
	for in := json.NewDecoder(strings.NewReader(text)); in.More(); {
		var v any
		if err := in.Decode(&v); err != nil {
			t.Fatalf("%s is no JSON: %v\n%s", name, err, text)
		}
		addFields(fields, "", v)
	}
	CheckReleased(t, "json", name, slices.Sorted(maps.Keys(fields)))
}

// addFields adds the path and type of v to fields, or, if v is an object or a list, those of everything in it.
func addFields(fields map[string]bool, path string, v any) {
	switch v := v.(type) {
	case map[string]any:
		for key, value := range v {
			addFields(fields, path+"."+key, value)
		}
	case []any:
		for _, element := range v {
			addFields(fields, path+"[]", element)
		}
	case nil: // the type is unknown
	case float64:
		fields[path+" number"] = true
	default:
		fields[fmt.Sprintf("%s %T", path, v)] = true
	}
}

// CheckReleasedCommands is CheckReleased for a program's commands and their flags, including hidden ones.
func CheckReleasedCommands(t *testing.T, root *cobra.Command) {
	t.Helper()
	CheckReleased(t, "commands", root.Name(), Commands(root))
}

// Commands returns a line for each command of a program, and for each of its flags.
func Commands(root *cobra.Command) []string {
	lines := []string{root.CommandPath()}
	root.Flags().VisitAll(func(f *pflag.Flag) {
		lines = append(lines, root.CommandPath()+" --"+f.Name)
		if f.Shorthand != "" {
			lines = append(lines, root.CommandPath()+" -"+f.Shorthand)
		}
	})
	for _, child := range root.Commands() {
		lines = append(lines, Commands(child)...)
	}
	slices.Sort(lines)
	return lines
}
