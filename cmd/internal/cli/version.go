package cli

import (
	"fmt"
	"io"
	"regexp"
	"runtime"
	"runtime/debug"
	"strings"

	"github.com/spf13/cobra"
)

// Version is the software's version, as in --version.
const Version = "1.0.0"

// version is the output of the version command.
type version struct {
	Program  string `json:"program"`
	Version  string `json:"version"`
	Go       string `json:"go"`
	Revision string `json:"revision"`      // the source's Git revision; empty if the build has no such information
	Tag      string `json:"tag,omitempty"` // the revision's tag, if it has one
	Time     string `json:"time"`          // the revision's time in UTC; may be empty
	Changed  bool   `json:"changed"`       // the source had uncommitted changes
}

func versionOf(program string) version {
	v := version{Program: program, Version: Version, Go: runtime.Version()}
	if info, ok := debug.ReadBuildInfo(); ok {
		v.readModule(info.Main.Version)
		v.read(info.Settings)
	}
	return v
}

// pseudoVersion matches the end of the version that Go gives a commit without a tag: its time, and its revision.
var pseudoVersion = regexp.MustCompile(`[-.](\d{4})(\d\d)(\d\d)(\d\d)(\d\d)(\d\d)-([0-9a-f]{12})(\+\w+)?$`)

// readModule reads the version of the main module. It is all that a program from go install knows of its source.
func (v *version) readModule(text string) {
	if m := pseudoVersion.FindStringSubmatch(text); m != nil {
		v.Revision, v.Time = m[7], fmt.Sprintf("%s-%s-%sT%s:%s:%sZ", m[1], m[2], m[3], m[4], m[5], m[6])
	} else if strings.HasPrefix(text, "v") {
		v.Tag, _, _ = strings.Cut(text, "+")
	}
}

func (v *version) read(settings []debug.BuildSetting) {
	for _, s := range settings {
		switch s.Key {
		case "vcs.revision":
			v.Revision = s.Value
		case "vcs.time":
			v.Time = s.Value
		case "vcs.modified":
			v.Changed = s.Value == "true"
		}
	}
}

// Software returns the name and version that a peer reports to other peers. In
// grapevine/1.0.0+bc0ae02.20261221.changed the version is followed by the source's revision, by the revision's date,
// and by ".changed" if the source had uncommitted changes. A build without this information has only the version.
func Software() string { return versionOf("").software() }

func (v version) software() string {
	text := "grapevine/" + v.Version
	if v.Revision == "" {
		return text
	}
	text += fmt.Sprintf("+%.7s", v.Revision)
	if day, _, ok := strings.Cut(v.Time, "T"); ok {
		text += "." + strings.ReplaceAll(day, "-", "")
	}
	if v.Changed {
		text += ".changed"
	}
	return text
}

func versionCommand(program string) *cobra.Command {
	cmd := &cobra.Command{
		Use: "version", Short: "Print the version of this program", Args: cobra.NoArgs,
		Example: fmt.Sprintf("  %s version\n  %s version -o json", program, program),
	}
	out := OutputFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		v := versionOf(program)
		return out.Print(cmd, v, func(w io.Writer) {
			fmt.Fprintf(w, "%s %s, built with %s", v.Program, v.Version, v.Go)
			if source := strings.TrimSpace(fmt.Sprintf("%s %.12s", v.Tag, v.Revision)); source != "" {
				fmt.Fprintf(w, " from %s", source)
			}
			if v.Time != "" {
				fmt.Fprintf(w, " of %s", v.Time)
			}
			if v.Changed {
				fmt.Fprint(w, " with uncommitted changes")
			}
			fmt.Fprintln(w)
		})
	}
	return cmd
}
