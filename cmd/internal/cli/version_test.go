package cli

import (
	"runtime/debug"
	"testing"
)

// Peers give each other their build.
func TestSoftware(t *testing.T) {
	for _, c := range []struct {
		settings []debug.BuildSetting
		want     string
	}{
		{nil, "grapevine/0.1.0"},
		{[]debug.BuildSetting{{Key: "vcs.revision", Value: "bc0ae02b560c170b9bb4ae62342cc4ebe4759859"}, {Key: "vcs.time", Value: "2026-12-21T04:00:54Z"}, {Key: "vcs.modified", Value: "false"}},
			"grapevine/0.1.0+bc0ae02.20261221"},
		{[]debug.BuildSetting{{Key: "vcs.revision", Value: "bc0ae02b560c170b9bb4ae62342cc4ebe4759859"}, {Key: "vcs.modified", Value: "true"}},
			"grapevine/0.1.0+bc0ae02.changed"},
	} {
		v := version{Version: "0.1.0"}
		if v.read(c.settings); v.software() != c.want {
			t.Errorf("of %v: %q, want %q", c.settings, v.software(), c.want)
		}
	}
}

// A program from go install has no settings of the version control, only its module's version.
func TestVersionOfAnInstalledModule(t *testing.T) {
	for text, want := range map[string]version{
		"v0.0.0-20261221040054-bc0ae02b560c":         {Revision: "bc0ae02b560c", Time: "2026-12-21T04:00:54Z"},
		"v0.1.1-0.20261221040054-bc0ae02b560c+dirty": {Revision: "bc0ae02b560c", Time: "2026-12-21T04:00:54Z"},
		"v0.2.0-rc1": {Tag: "v0.2.0-rc1"},
		"(devel)":    {},
	} {
		var got version
		if got.readModule(text); got != want {
			t.Errorf("of %s: %+v, want %+v", text, got, want)
		}
	}
}
