package main

import (
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"grapevine/cmd/internal/cli"
	"grapevine/cmd/internal/cli/clitest"
)

// checkTagCommands uses the commands for tags with a node that has none.
func checkTagCommands(t *testing.T, api func(...string) []string) {
	t.Helper()
	printed(t, peer(t, api("tag", "set", "name=alice", "role=gateway", "note=a zone=b", "zone=a")...), "name=alice\nnote=\"a zone=b\"\nrole=gateway\nzone=a\n")
	printed(t, peer(t, api("tag", "unset", "zone")...), "name=alice\nnote=\"a zone=b\"\nrole=gateway\n")
	peer(t, api("tag", "set", "grapevine.app=1")...).Want(t, cli.ExitUsage, "reserved")
	peer(t, api("tag", "unset", "grapevine.app")...).Want(t, cli.ExitUsage, "reserved")
	printed(t, peer(t, api("members", "--tag", "role=gateway", "--tag", "name")...), "NAME", "\nalice  12D3", `note="a zone=b" role=gateway`)
	printed(t, peer(t, api("members", "12D3")...), " alice (12D3", "role=gateway")
	printed(t, peer(t, api("status")...), " alice (12D3")
	for _, filter := range []string{"role=archive", "zone", "role="} {
		printed(t, peer(t, api("members", "--tag", "name", "--tag", filter, "-o", "json")...), `"members":[]`)
	}
}

func TestWrongTagsInTheSettings(t *testing.T) {
	for file, says := range map[string]string{
		`tags = ["gateway"]`: "KEY=VALUE", `tags = ["name=Alice"]`: "lower-case", `tags = ["grapevine.app=1"]`: "reserved", `tags = {role = "a"}`: "want a list",
	} {
		if _, err := loaded(t, file); err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("%s: error %v, want one with %q", file, err, says)
		}
	}
}

// A reload changes only the tags that have changed in the settings.
func TestTagsAreReloaded(t *testing.T) {
	home := filepath.Join(t.TempDir(), "alice")
	inited(t, "--home", home)
	s, flags, path := defaultSettings(), pflag.NewFlagSet("", pflag.ContinueOnError), filepath.Join(home, configFile)
	clitest.Write(t, `tags = ["name=alice", "role=a", "zone=1"]`, path)
	cfg, err := s.loadHome(home, flags)
	if err != nil || len(cfg.Tags) != 3 {
		t.Fatalf("tags %v, %v", cfg.Tags, err)
	}
	cfg.Logger = slog.New(slog.DiscardHandler)
	calls := 0
	r := &startedNode{settings: s, flags: flags, cfg: cfg, setTags: func(set map[string]string, remove ...string) error {
		if calls++; !maps.Equal(set, map[string]string{"role": "b", "new": ""}) || !slices.Equal(remove, []string{"zone"}) {
			t.Errorf("%v are set, and %v removed", set, remove)
		}
		return nil
	}}
	clitest.Write(t, `tags = ["name=alice", "role=b", "new="]`, path)
	r.reload()
	if r.reload(); calls != 1 {
		t.Errorf("two reloads of one change have set the tags %d times", calls)
	}
}
