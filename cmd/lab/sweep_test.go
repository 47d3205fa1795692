package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"grapevine/cmd/internal/cli"
	"grapevine/cmd/internal/cli/clitest"
	"grapevine/cmd/lab/internal/sweep"
)

func TestLargeSweepFindsWhatTheLinksCarry(t *testing.T) {
	picture := filepath.Join(t.TempDir(), "sweep.svg")
	args := strings.Fields("sweep --peers 4 --bandwidth 4mbit --duration 2s --origins 1 --loads 300%,200kbit -o json")
	r := lab(t, append(args, "--protocol", "grapevine,gossipsub", "--plot", picture)...).Want(t, cli.ExitOK, "load 2 of 2")

	var result sweep.Result
	if err := json.Unmarshal([]byte(r.Out), &result); err != nil || len(result.Curves) != 2 {
		t.Fatalf("%v: %s", err, r.Out)
	}
	for _, c := range result.Curves {
		light, heavy := c.Points[0], c.Points[1]
		if !light.Carried || heavy.Carried || c.Carries != light.OfferedBits || heavy.OfferedBits != 12e6 {
			t.Errorf("the curve is %+v", *c)
		}
	}

	svg, err := os.ReadFile(picture)
	for _, name := range []string{"grapevine (4 orderers, ordering bft, world events)", "gossipsub (1 orderer, world packets)"} {
		if !strings.Contains(string(svg), name) {
			t.Errorf("the picture lacks %q: %v", name, err)
		}
	}
}

func TestLargeSweepRefusesMistakesBeforeItRuns(t *testing.T) {
	for args, says := range map[string]string{
		"--loads 25":                  "want a share of the link",
		"--loads 0%":                  "want a share of the link",
		"--loads NaN%":                "want a share of the link",
		"--loads 1kbit,2%":            "it has no transaction",
		"--loads 2%,10gbit":           "a load of 10gbit",
		"--loads 1kbit --loads 2%":    "it has no transaction",
		"--origins 17":                "at most the 16 peers",
		"--plot sweep.html":           ".svg or .png",
		"--protocol grapevine,fabric": "has no transactions",
		"--world processes":           "packets",
	} {
		if r := lab(t, strings.Fields("sweep "+args)...).Want(t, cli.ExitUsage, says); r.Out != "" {
			t.Errorf("%s: standard output is %q", args, r.Out)
		}
	}
}

func TestLargeSweepReadsWhatItPrints(t *testing.T) {
	dir := t.TempDir()
	clitest.Write(t, "peers = 4\n[link]\nup = '100 Mbit/s'\n", dir, "up.toml")
	r := lab(t, "sweep", filepath.Join(dir, "up.toml"), "--duration=1.00 s", "--tx-size=4KB", "--loss=1 %", "--loads=0.20 Mbit/s", "--loads=1 %")
	r.Want(t, cli.ExitOK, "load 2 of 2", "link.down")
}
