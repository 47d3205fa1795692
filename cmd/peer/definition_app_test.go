package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"grapevine/cmd/internal/cli"
	"grapevine/genesis"
)

const someAppGenesis = `{"genesis_time": "2024-01-02T03:04:05Z", "chain_id": "Sim-1", "initial_height": 1, "app_state": {}}`

func TestEveryHomeHasTheApplicationsGenesis(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	at := func(name string) string { return filepath.Join(dir, name) }
	write := func(name, content string) {
		if err := os.WriteFile(at(name), []byte(content), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	has := func(home string) {
		t.Helper()
		if got, err := os.ReadFile(at(home + "/app-genesis.json")); string(got) != someAppGenesis {
			t.Errorf("%s has %q, %v", home, got, err)
		}
	}
	write("sim.json", someAppGenesis)
	write("high.json", strings.Replace(someAppGenesis, ": 1,", ": 9,", 1))
	peer(t, "init", "--home", at("a"), "--app-genesis", at("high.json")).Want(t, cli.ExitUsage, "initial_height is 9")
	peer(t, "init", "--home", at("a"), "--app-genesis", at("sim.json"), "--chain-id", "other").Want(t, cli.ExitUsage, "Sim-1")
	peer(t, "init", "--home", at("a"), "--app-genesis", at("sim.json"), "--fixed-rules").Want(t, cli.ExitUsage, "administrators")
	peer(t, "init", "--home", at("a"), "--app-genesis", at("sim.json"), "--idle-interval", "2s").Want(t, cli.ExitOK)
	g, err := genesis.Load(at("a/genesis.json"))
	if err != nil || g.ChainID != "Sim-1" || g.IdleIntervalMs != 2000 || g.Skipping != genesis.SkipByPrefix {
		t.Fatalf("%+v, %v", g, err)
	}
	has("a")

	write("genesis.json", string(g.Bytes()))
	join := []string{"init", "--home", at("b"), "--genesis", at("genesis.json")}
	peer(t, join...).Want(t, cli.ExitNotFound, "copy app-genesis.json")
	peer(t, append(join, "--app-genesis", at("high.json"))...).Want(t, cli.ExitCheckFailed, g.AppGenesis)
	write("app-genesis.json", someAppGenesis)
	peer(t, join...).Want(t, cli.ExitOK)
	has("b")

	peer(t, "provision", "network", at("many"), "--genesis", at("genesis.json")).Want(t, cli.ExitOK)
	peer(t, "provision", "home", at("many"), "--index", "0", "--home", at("c"), "--host", "peer-{index}").Want(t, cli.ExitOK)
	has("c")

	peer(t, "backup", at("backup"), "--home", at("a")).Want(t, cli.ExitOK)
	peer(t, "restore", at("backup"), "--home", at("restored")).Want(t, cli.ExitOK)
	has("restored")

	write("a/app-genesis.json", someAppGenesis+"\n")
	peer(t, "start", "--home", at("a")).Want(t, cli.ExitCheckFailed, "app-genesis.json has the SHA-256")
	os.Remove(at("a/app-genesis.json"))
	peer(t, "start", "--home", at("a")).Want(t, cli.ExitNotFound, "app-genesis.json is missing")
	peer(t, "backup", at("backup"), "--home", at("a")).Want(t, cli.ExitCheckFailed, "app-genesis.json is missing")
}

func TestNewNetworksWithAnApplicationSkipByPrefix(t *testing.T) {
	t.Parallel()
	for flags, version := range map[string]int{"": 2, "--skipping prefix": 4, "--app tcp://127.0.0.1:1": 4, "--app tcp://127.0.0.1:1 --fixed-rules": 1} {
		home := filepath.Join(t.TempDir(), "a")
		peer(t, append([]string{"init", "--home", home}, strings.Fields(flags)...)...).Want(t, cli.ExitOK)
		if g, err := genesis.Load(filepath.Join(home, genesisFile)); err != nil || g.Version != version || (g.Skipping != "") != (version == 4) {
			t.Errorf("%q: %+v, %v", flags, g, err)
		}
	}
}

func TestNewCosmosNetworkGetsItsRulesOrAWarning(t *testing.T) {
	t.Parallel()
	const state = `{"auth": {}, "bank": {}, "mint": {"params": {"blocks_per_year": "6311520"}}}`
	file := filepath.Join(t.TempDir(), "sim.json")
	if err := os.WriteFile(file, []byte(strings.Replace(someAppGenesis, "{}", state, 1)), 0o644); err != nil {
		t.Fatal(err)
	}
	home := filepath.Join(t.TempDir(), "a")
	with := func(flags ...string) []string {
		return append([]string{"init", "--home", home, "--app-genesis", file}, flags...)
	}

	peer(t, with("--min-block-interval", "11s")...).Want(t, cli.ExitUsage, "at most 10s")
	peer(t, with("--skipping", "halves")...).Want(t, cli.ExitUsage, "prefix")
	peer(t, with()...).Want(t, cli.ExitOK, "--min-block-interval 5s")
	peer(t, with("--skipping", "prefix")...).Want(t, cli.ExitOK, "--skipping none")
	peer(t, with("--min-block-interval", "5s")...).Want(t, cli.ExitOK)

	many := filepath.Join(t.TempDir(), "many")
	peer(t, "provision", "network", many, "--app-genesis", file, "--min-block-interval", "5s", "--skipping", "none").Want(t, cli.ExitOK)
	for _, home := range []string{home, many} {
		g, err := genesis.Load(filepath.Join(home, genesisFile))
		if err != nil || g.Version != 5 || g.Skipping != genesis.SkipNothing || g.MinBlockIntervalMs != 5000 {
			t.Errorf("%+v, %v", g, err)
		}
	}
}
