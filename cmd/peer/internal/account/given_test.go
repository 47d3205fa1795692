package account

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"grapevine/internal/test/testkit"
)

func TestAFileOfSeveralPeersIsRefused(t *testing.T) {
	start := func(second uint64, id string) string {
		return line(second, "node started", fmt.Sprintf(`"peer":%q`, id))
	}
	acceptedAt := func(second, height uint64) string {
		_, rest, _ := strings.Cut(accepted(height), `,"level"`)
		at, _, _ := strings.Cut(line(second, "", ""), `,"level"`)
		return at + `,"level"` + rest
	}

	for name, c := range map[string]struct{ log, cause string }{
		"cat":                    {start(0, "a") + accepted(1) + start(0, "b") + accepted(1), "both a and b start"},
		"compose":                {"a  | " + start(0, "a") + "b  | " + start(0, "b") + "a  | " + accepted(1), "both a and b start"},
		"tails without starts":   {accepted(1, 2) + acceptedAt(3, 2), "block 2 is accepted twice"},
		"a tail and a whole log": {accepted(2) + start(0, "b") + acceptedAt(3, 2), "block 2 is accepted twice"},

		"a restart":                    {start(0, "a") + accepted(1) + start(5, "a") + acceptedAt(6, 1), ""},
		"rotated parts, newest first":  {start(5, "a") + acceptedAt(6, 1) + start(0, "a") + accepted(1), ""},
		"two exports with an overlap":  {accepted(1, 2) + accepted(2, 3), ""},
		"one peer with compose's name": {"a  | " + start(0, "a") + "a  | " + accepted(1), ""},
	} {
		_, paths := write(t, map[string]string{"all.log": c.log})
		r, err := ReadFiles(paths)

		if c.cause == "" && (err != nil || len(r.Logs) != 1 || r.Warnings != nil) {
			t.Errorf("%s: got %+v and %v, want one peer without a warning", name, r, err)
		}
		if c.cause != "" && !strings.Contains(fmt.Sprint(err), c.cause) {
			t.Errorf("%s: got the error %v, want %q", name, err, c.cause)
		}
	}
}

func TestUnreadLinesAreCounted(t *testing.T) {
	for log, want := range map[string]string{
		"a line of systemd\n" + accepted(1, 2): "1 of 3 lines could not be read",
		accepted(1) + `{"time":"cut off`:       "1 of 2 lines could not be read",
		fmt.Sprintf(`{"log":%q}`, accepted(1)): "1 of 1 line could not be read: want the peer's own JSON lines",
	} {
		_, paths := write(t, map[string]string{"a.log": log})
		warnings := testkit.Must(ReadFiles(paths)).Warnings
		if !slices.ContainsFunc(warnings, func(w string) bool { return strings.Contains(w, want) }) {
			t.Errorf("got the warnings %q, want %q", warnings, want)
		}
	}
}

func TestALastLineNeedsNoNewline(t *testing.T) {
	log := strings.TrimSpace(accepted(1, 2))
	for name, content := range map[string]string{"a.log": log, "a.log.gz": gzipped(log)} {
		_, paths := write(t, map[string]string{name: content})
		if r := testkit.Must(ReadFiles(paths)); len(r.Blocks) != 2 || r.Warnings != nil {
			t.Errorf("%s: %d blocks, warnings %q: want two blocks", name, len(r.Blocks), r.Warnings)
		}
	}
}
