package main

import (
	"bytes"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/pflag"

	"grapevine/cmd/internal/cli"
	"grapevine/cmd/internal/cli/clitest"
	"grapevine/dissemination/fresh"
	"grapevine/dissemination/protocol"
	"grapevine/ordering"
)

// loaded reads settings as peer start does.
func loaded(t *testing.T, file string, args ...string) (*settings, error) {
	t.Helper()
	path := filepath.Join(t.TempDir(), configFile)
	if err := os.WriteFile(path, []byte(file), 0o644); err != nil {
		t.Fatal(err)
	}
	s := defaultSettings()
	flags := pflag.NewFlagSet("test", pflag.ContinueOnError)
	s.addFlags(flags)
	if err := flags.Parse(args); err != nil {
		return s, err
	}
	return s, s.load(flags, path)
}

// others has a value for each setting that is not its default: as in flags and the environment, and as in
// config.toml.
var others = map[string][2]string{
	"listen":                {"/ip4/1.2.3.4/udp/1/quic-v1,/ip4/1.2.3.4/tcp/1", `["/ip4/1.2.3.4/udp/1/quic-v1", "/ip4/1.2.3.4/tcp/1"]`},
	"advertise":             {"/ip4/5.6.7.8/tcp/1", `["/ip4/5.6.7.8/tcp/1"]`},
	"bootstrap":             {"/ip4/1.1.1.1/tcp/1/p2p/x", `["/ip4/1.1.1.1/tcp/1/p2p/x"]`},
	"api":                   {"127.0.0.1:1", `"127.0.0.1:1"`},
	"api_open_prune":        {"true", "true"},
	"gateway":               {"true", "true"},
	"api_restricted":        {"true", "true"},
	"api_public":            {"true", "true"},
	"api_hosts":             {"peer0,peer0.prod.svc", `["peer0", "peer0.prod.svc"]`},
	"api_tls_cert":          {"a.crt", `"a.crt"`},
	"api_tls_key":           {"a.key", `"a.key"`},
	"api_tokens":            {"a.tokens", `"a.tokens"`},
	"key_agent":             {"agent.sock", `"agent.sock"`},
	"api_anonymous":         {"read", `"read"`},
	"api_client_ca":         {"ca.crt", `"ca.crt"`},
	"api_client_scopes":     {"a=submit,*=read", `["a=submit", "*=read"]`},
	"api_origins":           {"https://a.example", `["https://a.example"]`},
	"tags":                  {"name=alice,role=gateway", `["name=alice", "role=gateway"]`},
	"app":                   {"unix:///run/app.sock", `"unix:///run/app.sock"`},
	"alone":                 {"true", "true"},
	"mdns":                  {"true", "true"},
	"mode":                  {"pull", `"pull"`},
	"catchup":               {"false", "false"},
	"fanout":                {"5", "5"},
	"pull_every":            {"3s", `"3s"`},
	"fetch_timeout":         {"750ms", `"750ms"`},
	"neighbours":            {"8", "8"},
	"max_members":           {"500", "500"},
	"log_level":             {"debug", `"debug"`},
	"log_format":            {"json", `"json"`},
	"log_blocks":            {"all", `"all"`},
	"log_gossip":            {"true", "true"},
	"gossip_txs":            {"true", "true"},
	"block_timeout":         {"1.5s", `"1.5s"`},
	"round_timeout":         {"2s", `"2s"`},
	"snapshot_interval":     {"30s", `"30s"`},
	"block_max_txs":         {"77", "77"},
	"block_preferred_bytes": {"64KiB", `"64KiB"`},
	"pool_max_txs":          {"88", "88"},
	"pool_max_bytes":        {"3MiB", `"3MiB"`},
	"pool_max_per_sender":   {"9", "9"},
	"keep":                  {"50GiB", `"50GiB"`},
	"seed":                  {"42", "42"},
}

func TestEverySettingFromEverySource(t *testing.T) {
	for i, row := range defaultSettings().table() {
		other, ok := others[row.key]
		if !ok {
			t.Fatalf("setting %s has no test value", row.key)
		}
		if row.value.String() == other[0] {
			t.Fatalf("setting %s: the test value is the default", row.key)
		}
		file := row.key + " = " + other[1] + "\n"
		check := func(source string, s *settings, err error, want string) {
			t.Helper()
			if got := s.table()[i].value.String(); err != nil || got != want {
				t.Errorf("%s from %s is %q, %v: want %q", row.key, source, got, err, want)
			}
		}
		s, err := loaded(t, "")
		check("default", s, err, row.value.String())
		s, err = loaded(t, file)
		check("file", s, err, other[0])
		s, err = loaded(t, "", "--"+row.flag()+"="+other[0])
		check("flag", s, err, other[0])

		t.Setenv(row.env(), other[0])
		s, err = loaded(t, "")
		check("environment", s, err, other[0])
		t.Setenv(row.env(), row.value.String())
		s, err = loaded(t, file)
		check("environment over file", s, err, row.value.String())
		s, err = loaded(t, file, "--"+row.flag()+"="+other[0])
		check("flag over environment", s, err, other[0])
		os.Unsetenv(row.env())
	}
}

// A config.toml has the same meaning after an editor has changed its encoding or line ends.
func TestConfigFileAsPeopleSaveIt(t *testing.T) {
	for _, file := range []string{"\uFEFFfanout = 5\r\nseed = 7\r\n", "fanout = 5\rseed = 7"} {
		if s, err := loaded(t, file); err != nil || s.Fresh.Fanout != 5 || s.Seed != 7 {
			t.Errorf("%q: fanout %d, seed %d, %v", file, s.Fresh.Fanout, s.Seed, err)
		}
	}
	for file, says := range map[string]string{"\xFF\xFEs\x00": "is UTF-16", "# Zo\xEB\nseed = 7": "line 1 has the byte 0xEB"} {
		if _, err := loaded(t, file); err == nil || !strings.Contains(err.Error(), says) || cli.ExitCode(err) != cli.ExitUsage {
			t.Errorf("%q: %v, want a usage error that says %q", file, err, says)
		}
	}
}

func TestWrongSettingsAreNamed(t *testing.T) {
	for _, c := range []struct{ file, says string }{
		{"fanuot = 3", `unknown key "fanuot": did you mean "fanout"?`},
		{"log-level = 3", `unknown key "log-level": did you mean "log_level"?`},
		{"colour = 3", `unknown key "colour": want one of listen, `},
		{"Fanout = 3", `unknown key "Fanout"`},
		{"[api]\nlisten = 3", `key "api"`},
		{"[extra]\nx = 3", `unknown key "extra"`},
		{"fanout = 1\nfanout = 2", "fanout"},
		{"fanout = ", "line 1"},
		{`fanout = "3"`, `key "fanout" is 3: want a number, without quotes`},
		{"pool_max_txs = 100.000", `key "pool_max_txs" is 100: want a whole number, without a separator between thousands`},
		{"fanout = -1", `key "fanout" is -1: want a number from 0 to 1024`},
		{"mode = 3", "want text in quotes"},
		{`mode = "shout"`, `key "mode" is shout: want one of push-pull, push, pull`},
		{`catchup = "true"`, "want true or false"},
		{`listen = "/ip4/1.2.3.4/tcp/1"`, "want a list"},
		{`listen = [1]`, "want a list"},
		{`listen = ["a,b"]`, "without commas"},
		{`block_timeout = 3`, "want a duration in quotes"},
		{`block_timeout = "3"`, "want a duration such as"},
		{`block_timeout = "-3s"`, "want a duration such as"},
		{`pool_max_bytes = true`, "want a size in quotes"},
		{`pool_max_bytes = "3XB"`, `there is no unit "XB": want B, kB, KiB`},
		{`pool_max_bytes = "9999999999GiB"`, "is too much"},
		{"seed = -1", "want a number from 0"},
	} {
		_, err := loaded(t, c.file)
		if err == nil || !strings.Contains(err.Error(), c.says) || !strings.Contains(err.Error(), configFile) {
			t.Errorf("%q: got %v, want an error that names the file and says %q", c.file, err, c.says)
		}
	}
	t.Setenv("GRAPEVINE_FANOUT", "many")
	if _, err := loaded(t, ""); err == nil || !strings.Contains(err.Error(), `GRAPEVINE_FANOUT is "many": want a number`) || cli.ExitCode(err) != cli.ExitUsage {
		t.Errorf("wrong environment: %v", err)
	}
}

// TestConfigFileIsTheTable: a file without comments sets every key to its default,
// and has the given settings.
func TestConfigFileIsTheTable(t *testing.T) {
	text := string(writeConfig(defaultSettings().table(), nil))
	all := regexp.MustCompile(`(?m)^#([a-z_]+ = )`).ReplaceAllString(text, "$1")
	s, err := loaded(t, all)
	if err != nil {
		t.Fatal(err)
	}
	for i, row := range defaultSettings().table() {
		if got, want := s.table()[i].value.String(), row.value.String(); got != want {
			t.Errorf("%s: the default in config.toml is %s, want %s", row.key, got, want)
		}
	}
	if n := strings.Count(all, "\n# (--"); n != len(others) {
		t.Errorf("%d settings in config.toml, want %d:\n%s", n, len(others), all)
	}
	given := defaultSettings()
	rows := given.table()
	for _, row := range rows {
		if err := row.value.Set(others[row.key][0]); err != nil {
			t.Fatal(err)
		}
	}
	s, err = loaded(t, string(writeConfig(defaultSettings().table(), rows)))
	if err != nil || !reflect.DeepEqual(s, given) {
		t.Errorf("got %+v, %v\nwant %+v", s, err, given)
	}
}

// TestReferenceShowsTheSettings compares the reference's table with that of the code.
func TestReferenceShowsTheSettings(t *testing.T) {
	page, err := os.ReadFile("../../docs/reference.md")
	if err != nil {
		t.Fatal(err)
	}
	var want strings.Builder
	want.WriteString("| setting | default | meaning |\n| --- | --- | --- |\n")
	for _, row := range defaultSettings().table() {
		fmt.Fprintf(&want, "| `%s` | `%s` | %s |\n", row.key, row.value.ToTOML(), row.help)
	}
	want.WriteString("\n")
	if !bytes.Contains(page, []byte(want.String())) {
		t.Errorf("docs/reference.md, Settings: the table is not\n%s", &want)
	}
}

func TestVariablesThatAreNoSettings(t *testing.T) {
	var log bytes.Buffer
	logger := newLogger(&log, "text", new(slog.LevelVar))
	warnOfUnknownVariables(logger, []string{"PATH=x", "GRAPEVINE_HOME=x", "GRAPEVINE_KEY=x", "GRAPEVINE_API=x", "GRAPEVINE_POOL_MAX_TXS=1", "grapevine_x=1"})
	if log.Len() > 0 {
		t.Errorf("what means something, and what is not ours, gave %s", &log)
	}
	warnOfUnknownVariables(logger, []string{"GRAPEVINE_SERVICE_HOST=10.0.0.1", "GRAPEVINE_PULL_EVRY=3s"})
	for _, want := range []string{
		`name=GRAPEVINE_PULL_EVRY advice="did you mean GRAPEVINE_PULL_EVERY?"`,
		`name=GRAPEVINE_SERVICE_HOST advice="see peer help settings"`,
	} {
		if !strings.Contains(log.String(), want) {
			t.Errorf("the log does not say %s:\n%s", want, &log)
		}
	}

	home := filepath.Join(t.TempDir(), "home")
	peer(t, "init", "--home", home).Want(t, cli.ExitOK)
	start := program.Command(t, "start", "--home", home, "--listen", "nowhere")
	start.Env = append(os.Environ(), "GRAPEVINE_FANOT=3")
	clitest.Run(t, start).Want(t, cli.ExitUsage, "level=WARN", "did you mean GRAPEVINE_FANOUT?")
}

func TestAListFlagMayBeGivenTwice(t *testing.T) {
	s, err := loaded(t, `listen = ["file"]`, "--listen=a,b", "--listen=c")
	if want := []string{"a", "b", "c"}; err != nil || !reflect.DeepEqual(s.Listen, want) {
		t.Errorf("got %q, %v: want %q", s.Listen, err, want)
	}
}

func TestNodeConfig(t *testing.T) {
	cfg := defaultSettings().nodeConfig()
	if cfg.API != defaultAPI || cfg.Protocol != (protocol.Config{}) || cfg.Cutter != (ordering.CutterConfig{}) || cfg.PoolMaxTxs != 0 || cfg.MaxMembers != 0 || cfg.Neighbours != 0 {
		t.Errorf("the defaults mean %+v", cfg)
	}
	s, err := loaded(t, "", "--api=off", "--catchup=false", "--block-max-txs=5", "--seed=3", "--mode=push", "--pull-every=3s", "--fetch-timeout=750ms", "--api-hosts=peer0", "--round-timeout=2s")
	if err != nil {
		t.Fatal(err)
	}
	if cfg = s.nodeConfig(); cfg.API != "" || !cfg.Protocol.NoCatchup || cfg.Cutter.MaxTxs != 5 || cfg.RoundTimeout != 2*time.Second || cfg.Seed != 3 || !reflect.DeepEqual(cfg.APIHosts, []string{"peer0"}) ||
		cfg.Protocol.Fresh != (fresh.Config{Mode: fresh.PushOnly, PullEvery: 3 * time.Second, FetchTimeout: 750 * time.Millisecond}) {
		t.Errorf("other settings mean %+v", cfg)
	}
	// A given setting is used even if it equals the default: a genesis with a lower limit must refuse it.
	s, err = loaded(t, "pool_max_txs = 100000", "--block-max-txs=2000", "--block-preferred-bytes=1MiB")
	if err != nil {
		t.Fatal(err)
	}
	if cfg = s.nodeConfig(); cfg.Cutter.MaxTxs != 2000 || cfg.Cutter.PreferredBytes != 1<<20 || cfg.PoolMaxTxs != 100_000 || cfg.Cutter.Timeout != 0 {
		t.Errorf("settings at their defaults mean %+v", cfg)
	}
}

func TestSettingsAsOperatorsWriteThem(t *testing.T) {
	load := func(text string) (*settings, error) {
		s, path := defaultSettings(), filepath.Join(t.TempDir(), configFile)
		clitest.Write(t, text, path)
		return s, s.load(pflag.NewFlagSet("", pflag.ContinueOnError), path)
	}
	want := []string{"Example, Inc. CA/ops=operate", "*=read"}
	s, err := load(`api_client_scopes = ["Example, Inc. CA/ops=operate", "*=read"]` + "\nkeep = '1TiB'\ntags = ['zone=a', 'zone=b']")
	if err != nil || !slices.Equal(s.APIAccess.ClientScopes, want) {
		t.Errorf("the scopes are %q, %v", s.APIAccess.ClientScopes, err)
	}
	var log strings.Builder
	if s.warnOfRepeatedTags(slog.New(slog.NewTextHandler(&log, nil))); strings.Count(log.String(), "WARN") != 1 || !strings.Contains(log.String(), "ignored=a") {
		t.Errorf("the log of a repeated tag is %q", &log)
	}
	if _, err := load(`app = "tcp://127.0.0.1:99999"`); err == nil || !strings.Contains(err.Error(), "65535") {
		t.Errorf("a port out of range: %v", err)
	}
	t.Setenv("GRAPEVINE_API_CLIENT_SCOPES", `Example\, Inc. CA/ops=operate,*=read`)
	if s, err := load(""); err != nil || !slices.Equal(s.APIAccess.ClientScopes, want) {
		t.Errorf("the scopes of a variable are %q, %v", s.APIAccess.ClientScopes, err)
	}
}
