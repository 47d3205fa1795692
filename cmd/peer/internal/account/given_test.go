package account

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/internal/test/testkit"
)

func started(second uint64, id string) string {
	return line(second, "node started", fmt.Sprintf(`"peer":%q`, id))
}

// acceptedBy returns the line of a block that came in some way, at a time that may have a fraction.
func acceptedBy(via string, second float64, height uint64) string {
	at := time.Unix(1_000_000, 0).Add(time.Duration(second * float64(time.Second)))
	const format = `{"time":%q,"level":"INFO","msg":"block accepted","height":%d,"id":"%s","via":%q}` + "\n"
	return fmt.Sprintf(format, at.Format(time.RFC3339Nano), height, block.ID{byte(height)}, via)
}

func TestAFileOfSeveralPeersIsRefused(t *testing.T) {
	pushed := func(second float64, height uint64) string { return acceptedBy("push", second, height) }
	pulled := func(second float64, height uint64) string { return acceptedBy("pull", second, height) }
	fetched := func(second float64, height uint64) string { return acceptedBy("catch-up", second, height) }

	for name, c := range map[string]struct{ log, cause string }{
		"cat":                       {started(0, "a") + accepted(1) + started(0, "b") + accepted(1), "both a and b start"},
		"compose":                   {"a  | " + started(0, "a") + "b  | " + started(0, "b") + "a  | " + accepted(1), "both a and b start"},
		"tails without starts":      {accepted(1, 2) + pushed(3, 2), "block 2 is accepted twice"},
		"a tail and a whole log":    {accepted(2) + started(0, "b") + pushed(3, 2), "block 2 is accepted twice"},
		"tails with one restart":    {pushed(1, 1) + pushed(1.05, 1) + started(2, "c"), "block 1 is accepted twice"},
		"tails of slow pulls":       {pulled(1, 1) + pulled(5, 2) + pulled(3, 1) + pulled(7, 2), "block 2 is accepted twice"},
		"compose, no common height": {"a-1  | " + accepted(1) + "b-1  | " + accepted(2), "both a-1 and b-1"},
		"compose in colour":         {"\x1b[36ma  | \x1b[0m" + accepted(1) + "\x1b[33mb  | \x1b[0m" + accepted(2), "both a and b"},
		"kubectl, one restart":      {"[pod/a/peer] " + accepted(1) + "[pod/b/peer] " + started(2, "x") + "[pod/b/peer] " + fetched(3, 1), "both pod/a and pod/b"},
		"cat, with a newcomer":      {started(0, "a") + accepted(1, 9) + started(5, "b"), "both a and b start"},
		"compose, with a newcomer":  {"a  | " + started(0, "a") + "b  | " + started(5, "b") + "a  | " + accepted(6), "both a and b"},
		"merged, with a newcomer":   {started(0, "a") + started(5, "b") + pushed(6, 1) + pushed(6.2, 1), "block 1 is accepted twice"},

		"a reset without its start":           {accepted(1, 2) + fetched(9, 1) + fetched(9.001, 2) + accepted(10), ""},
		"two resets after one block":          {accepted(1) + pulled(3, 1) + pulled(5, 1) + accepted(6), ""},
		"two kills before a block was stored": {accepted(1) + pulled(2, 1) + accepted(3, 4) + pulled(5, 4), ""},
		"kills at two blocks in a row":        {accepted(1) + started(2, "a") + pulled(2, 1) + pushed(4, 2) + started(5, "a") + pulled(6, 2), ""},
		"journalctl's prefixes":               {"Jan 04 11:00:01 host peer[7]: " + accepted(1) + "Jan 04 11:00:02 host peer[8]: " + accepted(2), ""},
		"docker's times":                      {"2030-01-01T11:00:01.1Z " + accepted(1) + "2030-01-01T11:00:02.1Z " + accepted(2), ""},
		"compose with times":                  {"a  | 2030-01-01T11:00:01.1Z " + accepted(1) + "a | 2030-01-01T11:00:02.1Z " + accepted(2), ""},
		"compose with an application":         {"a    | " + accepted(1) + "app  | " + line(2, "executed", `"height":1`), ""},
		"a peer in two pods":                  {"[pod/a/peer] " + started(0, "x") + "[pod/b/peer] " + started(2, "x") + "[pod/b/peer] " + accepted(3), ""},
		"a restart":                           {started(0, "a") + accepted(1) + started(5, "a") + pushed(6, 1), ""},
		"rotated parts, newest first":         {started(5, "a") + pushed(6, 1) + started(0, "a") + accepted(1), ""},
		"two exports with an overlap":         {accepted(1, 2) + accepted(2, 3), ""},
		"one peer with compose's name":        {"a  | " + started(0, "a") + "a  | " + accepted(1), ""},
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

func TestOnlyTheLastPeerOfAMachineCounts(t *testing.T) {
	log := started(0, "a") + accepted(1, 2) + started(5, "b") + acceptedBy("catch-up", 6, 1)
	_, paths := write(t, map[string]string{"a.log": log})
	r := testkit.Must(ReadFiles(paths))

	if len(r.Logs) != 1 || r.Logs[0].ID != "b" || len(r.Blocks) != 1 || r.Blocks[0].Facts[0].Via.String() != "catch-up" {
		t.Errorf("got the logs %+v and the blocks %+v, want only what b has logged", r.Logs, r.Blocks)
	}
	if len(r.Warnings) != 1 || !strings.Contains(r.Warnings[0], "b replaces a") {
		t.Errorf("got the warnings %q, want one that names both peers", r.Warnings)
	}
}

func TestPartsOfALogMayBeJoinedInAnyOrder(t *testing.T) {
	older := started(0, "a") + acceptedBy("push", 1, 1)
	newer := started(5, "a") + acceptedBy("catch-up", 6, 1)
	for _, log := range []string{older + newer, newer + older} {
		_, paths := write(t, map[string]string{"all.log": log})
		facts := testkit.Must(ReadFiles(paths)).Blocks[0].Facts
		if len(facts) != 1 || facts[0].Via.String() != "push" || facts[0].Newcomer {
			t.Errorf("got %+v, want the push to a member, from:\n%s", facts, log)
		}
	}
}

func TestALineMayFollowTheZerosOfATruncation(t *testing.T) {
	for _, zeros := range []int{1<<20 - 9, 2<<20 - 9, 3 << 20} {
		_, paths := write(t, map[string]string{"a.log": strings.Repeat("\x00", zeros) + accepted(1, 2)})
		if r := testkit.Must(ReadFiles(paths)); len(r.Blocks) != 2 || r.Warnings != nil {
			t.Errorf("after %d zeros: %d blocks, warnings %q: want two blocks", zeros, len(r.Blocks), r.Warnings)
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
