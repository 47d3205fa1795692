package main

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"testing"

	"grapevine/cmd/internal/cli"
	"grapevine/cmd/internal/cli/clitest"
)

// The Helm chart takes every setting by its name, except those that it sets itself.
func TestChartHasTheSettings(t *testing.T) {
	const chart = "../../deploy/helm/grapevine"
	var schema struct {
		Properties struct {
			Settings struct{ Properties map[string]any }
		}
	}
	if err := json.Unmarshal([]byte(clitest.Read(t, chart, "values.schema.json")), &schema); err != nil {
		t.Fatal(err)
	}
	got := slices.AppendSeq([]string{"listen", "api", "api_public", "api_open_prune", "api_restricted"}, maps.Keys(schema.Properties.Settings.Properties))
	var want []string
	for _, row := range defaultSettings().table() {
		want = append(want, row.key)
	}
	slices.Sort(got)
	if slices.Sort(want); !slices.Equal(got, want) {
		t.Errorf("values.schema.json has the settings\n%q, want\n%q", got, want)
	}
	if want := `appVersion: "` + cli.Version + `"`; !strings.Contains(clitest.Read(t, chart, "Chart.yaml"), want) {
		t.Errorf("Chart.yaml lacks %s", want)
	}
}

// A variable would override the file, in which docs/pruning.md sets keep.
func TestDeploymentsHaveNoDefaultForKeep(t *testing.T) {
	for path, text := range map[string]string{"helm/grapevine/values.yaml": "keep:", "compose/compose.yaml": ":-all"} {
		if strings.Contains(clitest.Read(t, "../../deploy", path), text) {
			t.Errorf("%s has %q", path, text)
		}
	}
}
