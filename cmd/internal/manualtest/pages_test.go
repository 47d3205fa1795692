package manualtest

import (
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"grapevine/cmd/internal/cli/clitest"
	"grapevine/internal/files/dirglob"
)

// root is the path of the module's root.
const root = "../../.."

// section is the part of a page from one heading to the next.
type section struct {
	page    string   // from the module's root
	anchor  string   // the heading's name in links
	blocks  []string // the commands of each shell block, without prompts and output
	outputs []string // what the page shows as the output of each block
}

func (s section) name() string { return s.page + "#" + s.anchor }

// blockName returns the name by which a script runs the section's block with an index.
func (s section) blockName(i int) string { return fmt.Sprintf("%s %d", s.name(), i+1) }

var (
	notInAnchor     = regexp.MustCompile(`[^\p{L}\p{N}_ -]`)
	indentedCommand = regexp.MustCompile(`^ {4}(peer |lab |go |scripts/)`)
)

// parse splits a page into sections. A fenced block without a language counts as a shell block, so that none is overlooked.
func parse(page, text string) []section {
	sections := []section{{page: page}}
	var fenced bool
	var language, code string
	for line := range strings.Lines(text) {
		if !fenced && strings.HasPrefix(line, "#") {
			title := strings.ToLower(strings.Trim(line, "# \n"))
			sections = append(sections, section{page: page, anchor: strings.ReplaceAll(notInAnchor.ReplaceAllString(title, ""), " ", "-")})
		}
		s := &sections[len(sections)-1]
		info, fence := strings.CutPrefix(strings.TrimSpace(line), "```")
		switch {
		case fence && !fenced:
			fenced, language, code = true, info, ""
		case fence:
			fenced = false
			if slices.Contains([]string{"", "sh", "bash", "shell", "console"}, language) {
				s.addBlock(code)
			}
		case fenced:
			code += line
		case indentedCommand.MatchString(line):
			s.addBlock(strings.TrimLeft(line, " "))
		}
	}
	return sections
}

// addBlock adds a shell block. If it shows a session, its commands are the lines with a prompt.
func (s *section) addBlock(code string) {
	isSession := strings.HasPrefix(strings.TrimLeft(code, " "), "$ ")
	var commands, output strings.Builder
	for line := range strings.Lines(code) {
		command, hasPrompt := strings.CutPrefix(strings.TrimLeft(line, " "), "$ ")
		switch {
		case !isSession:
			commands.WriteString(line)
		case hasPrompt:
			commands.WriteString(command)
		default:
			output.WriteString(line)
		}
	}

	s.blocks = append(s.blocks, commands.String())
	s.outputs = append(s.outputs, output.String())
}

// readManual returns the sections of the README and of the pages in docs, without the specification.
func readManual(t *testing.T) []section {
	t.Helper()
	files, err := dirglob.Match(filepath.Join(root, "docs"), "*.md")
	if err != nil || len(files) == 0 {
		t.Fatalf("found %d pages in docs, %v", len(files), err)
	}
	sections := parse("README.md", clitest.Read(t, root, "README.md"))
	for _, file := range files {
		sections = append(sections, parse("docs/"+filepath.Base(file), clitest.Read(t, file))...)
	}
	return sections
}

func TestShellBlocksAreFound(t *testing.T) {
	page := "# It's a page\n```sh\n# no heading\na\n```\n```toml\nb\n```\n## Next\n1. Step\n   ```\n   c\n   ```\n```console\n$ d\noutput\n$ e\n```\n\n    lab f\n"
	var got []string
	for _, s := range parse("p.md", page) {
		for i, commands := range s.blocks {
			got = append(got, s.blockName(i)+": "+commands)
		}
	}
	want := []string{"p.md#its-a-page 1: # no heading\na\n", "p.md#next 1:    c\n", "p.md#next 2: d\ne\n", "p.md#next 3: lab f\n"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
