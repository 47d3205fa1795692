package appgenesis

import (
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"grapevine/genesis"
)

const (
	head       = `"genesis_time": "2024-01-02T03:04:05.6Z", "chain_id": "Chain-1", "app_state": {"a": [1, 2]}, `
	validators = `[{"address": "", "pub_key": {"type": "tendermint/PubKeyEd25519", "value": "AQIDBAUGBwgJCgsMDQ4PEBESExQVFhcYGRobHB0eHyA="}, "power": "10"}]`
	params     = `{"block": {"max_bytes": "22020096", "max_gas": "-1"}, "version": {"app": "3"}, "abci": {"vote_extensions_enable_height": "0"}}`
	ofCometBFT = `{` + head + `"initial_height": "1", "consensus_params": ` + params + `, "validators": ` + validators + `}`
	ofSDK      = `{` + head + `"initial_height": 1, "app_hash": null, "consensus": {"params": ` + params + `, "validators": ` + validators + `}}`
)

func TestBothFormsMeanTheSame(t *testing.T) {
	a, errA := Parse([]byte(ofCometBFT))
	b, errB := Parse([]byte(ofSDK))
	if errA != nil || errB != nil {
		t.Fatal(errA, errB)
	}
	a.Bytes, b.Bytes = nil, nil
	if !reflect.DeepEqual(a, b) || string(a.State) != `{"a": [1, 2]}` || a.Params.Block.MaxGas != -1 || a.Params.Version.App != 3 || a.Validators[0].Power != 10 {
		t.Errorf("got\n%+v and\n%+v", a, b)
	}
	if f, err := Parse([]byte(`{` + head + `"validators": null}`)); err != nil || len(f.Validators) > 0 || f.Params.Evidence.MaxAge != Int(48*time.Hour) {
		t.Errorf("without parameters and validators: %+v, %v", f, err)
	}
}

func TestWhatCannotBeOfferedIsRefusedByName(t *testing.T) {
	for _, c := range [][3]string{
		{`height": "0"`, `height": "7"`, "vote_extensions_enable_height is 7"},
		{`"abci": {"vote_extensions_enable_height": "0"`, `"feature": {"vote_extensions_enable_height": "1"`, "vote_extensions_enable_height is 1"},
		{`"initial_height": 1`, `"initial_height": 500`, "initial_height is 500"},
		{"PubKeyEd25519", "PubKeySecp256k1", "validators[0]"},
		{"2024", "2124", "genesis_time 2124"},
		{"22020096", "1000000", "--max-body-bytes 1000000"},
		{"genesis_time", "time", "lacks chain_id or genesis_time"},
		{`"10"`, `"ten"`, "whole number"},
	} {
		f, err := Parse([]byte(strings.Replace(ofSDK, c[0], c[1], 1)))
		if err == nil {
			err = f.Define(&genesis.Genesis{}, time.Date(2025, 1, 1, 0, 0, 0, 0, time.UTC))
		}
		if err == nil || !strings.Contains(err.Error(), c[2]) {
			t.Errorf("%s: the error is %v, want %q", c[1], err, c[2])
		}
	}
}

func TestEveryBeginningOfAValidFileIsAccepted(t *testing.T) {
	file := []byte(" " + ofSDK + "\n")
	for end := range file {
		if err := checkHead(file[:end+1]); err != nil {
			t.Fatalf("%s: %v", file[:end+1], err)
		}
	}
}

func TestBadlySavedFileIsRefusedWithTheCause(t *testing.T) {
	edited := func(old, new string) string { return strings.Replace(ofSDK, old, new, 1) }
	for file, want := range map[string]string{
		"\uFEFF" + ofSDK:                "byte order mark",
		"\xFF\xFE{\x00":                 "UTF-16",
		"\x1F\x8B\x08":                  "gzip",
		edited(`"a"`, "\n\"Caf\xE9\""):  "line 2 has the byte 0xE9",
		edited("[1, 2]", "\n[1, 2,\n]"): "line 3",
		edited("02T03", "02 03"):        "genesis_time is",
		edited(`"10"`, "1.0"):           "consensus.validators.power is 1.0",
		"\n":                            "empty",
	} {
		path := filepath.Join(t.TempDir(), "genesis.json")
		if err := os.WriteFile(path, []byte(file), 0o644); err != nil {
			t.Fatal(err)
		}
		if _, err := Read(path); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
