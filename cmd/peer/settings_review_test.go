package main

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"grapevine/cmd/internal/cli"
	"grapevine/cmd/internal/cli/clitest"
	"grapevine/dissemination"
	"grapevine/internal/test/testkit"
	"grapevine/ledger"
)

// reloading returns a function that writes config.toml, reloads it, and returns the log of that. The log's level is error.
func reloading(t *testing.T, home, config string, args ...string) func(config string) string {
	s, flags := defaultSettings(), pflag.NewFlagSet("", pflag.ContinueOnError)
	s.addFlags(flags)
	testkit.NoError(t, flags.Parse(args))
	clitest.Write(t, config, home, configFile)
	r := &startedNode{settings: s, flags: flags, cfg: testkit.Must(s.loadHome(home, flags)), level: new(slog.LevelVar)}
	r.setKeep = func(ledger.Keep) {}
	r.setGossip = func(dissemination.Gossip) error { return nil }
	r.setTags = func(map[string]string, ...string) error { return nil }
	r.level.Set(slog.LevelError)

	return func(config string) string {
		var log testkit.Buffer
		r.cfg.Logger = newLogger(&log, "text", r.level)
		clitest.Write(t, config, home, configFile)
		r.reload()
		return log.String()
	}
}

func TestReloadNamesChangedKeysThatAreOverridden(t *testing.T) {
	home := filepath.Join(t.TempDir(), "alice")
	inited(t, "--home", home)
	t.Setenv("GRAPEVINE_KEEP", "all")
	reload := reloading(t, home, "fanout = 2", "--fanout=3")

	for config, want := range map[string]string{
		"fanout = 2":                    "",
		"fanout = 3":                    "", // as the flag says
		"fanout = 2\nkeep = \"all\"":    "",
		"fanout = 4":                    "setting=fanout by=--fanout",
		"":                              "setting=fanout by=--fanout",
		"fanout = 2\nkeep = \"1GiB\"":   "setting=keep by=GRAPEVINE_KEEP",
		"fanout = 2\nkeep = \"little\"": "setting=keep by=GRAPEVINE_KEEP", // no error, as at a start
	} {
		for range 2 {
			log := reload(config)
			_, warning, _ := strings.Cut(log, `has no effect" `)
			warning, _, _ = strings.Cut(warning, "\n")
			if warning != want || !strings.Contains(log, "changed=[]") {
				t.Errorf("after %q the log lacks changed=[], or its warning is not %q:\n%s", config, want, log)
			}
		}
	}
}

func TestReloadChecksSettingsAsAStartDoes(t *testing.T) {
	home := filepath.Join(t.TempDir(), "alice")
	inited(t, "--home", home)
	reload := reloading(t, home, "")

	for config, want := range map[string]string{
		`keep = "2.000GB"`:      "a setting is ambiguous",
		`tags = ["a=1", "a=2"]`: "a tag is set twice",
		`preset = "fabric"`:     "has no meaning any more",
	} {
		if log := reload(config); !strings.Contains(log, want) || !strings.Contains(log, "settings reloaded") {
			t.Errorf("after %q the log lacks %q or the reload:\n%s", config, want, log)
		}
	}

	for _, tt := range []struct {
		config, says string
		code         int
	}{
		{`key_agent = "agent"`, "is a private key", cli.ExitUsage},
		{"api_tls_cert = \"api.crt\"\napi_tls_key = \"api.key\"", "peer cert create", cli.ExitFailed},
	} {
		if log := reload(tt.config); !strings.Contains(log, "not reloaded") || !strings.Contains(log, tt.says) || strings.Contains(log, "after a restart") {
			t.Errorf("after %q the log is\n%s", tt.config, log)
		}
		peer(t, "start", "--home", home).Want(t, tt.code, tt.says)
	}
}

func TestReloadAllowsFilesToBeReplaced(t *testing.T) {
	home := filepath.Join(t.TempDir(), "alice")
	inited(t, "--home", home)
	const tls = "api_tls_cert = \"api.crt\"\napi_tls_key = \"api.key\"\n" // the files are gone since the start
	reload := reloading(t, home, tls)

	public := peer(t, "key", "export", "--home", home).Want(t, cli.ExitOK).Out
	testkit.NoError(t, os.WriteFile(filepath.Join(home, keyFile), []byte(public), 0o600))
	if log := reload(tls + `keep = "1GiB"`); !strings.Contains(log, "changed=[keep]") {
		t.Errorf("the log is\n%s", log)
	}
	if log := reload(tls + `key_agent = "agent"`); !strings.Contains(log, `after a restart" settings=[key_agent]`) {
		t.Errorf("the log is\n%s", log)
	}
}
