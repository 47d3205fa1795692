package main

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"grapevine/cmd/internal/cli"
	"grapevine/cmd/lab/internal/survey"
)

func TestLargePrintedNetworkRepeatsItsSurveyedRun(t *testing.T) {
	series := []string{"survey", "--class", "mixed", "--max-peers", "5", "--duration", "1s"}
	r := lab(t, append(series, "--count", "3", "--jobs", "2", "-o", "json")...).Want(t, cli.ExitOK, "3/3 network")
	var report survey.Report
	if err := json.Unmarshal([]byte(r.Out), &report); err != nil || len(report.Networks) != 3 {
		t.Fatalf("%v: %s", err, r.Out)
	}

	for _, n := range report.Networks {
		file := filepath.Join(t.TempDir(), "drawn.toml")
		text := lab(t, append(series, "--print", fmt.Sprint(n.Number))...).Want(t, cli.ExitOK).Out
		if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}

		code := cli.ExitCheckFailed
		if n.Served {
			code = cli.ExitOK
		}
		var rows []struct{ Trace string }
		out := lab(t, "run", file, "-o", "json").Want(t, code).Out
		if err := json.Unmarshal([]byte(out), &rows); err != nil || rows[0].Trace != n.Run.Trace {
			t.Errorf("network %d: %v: %s: want the trace %s", n.Number, err, out, n.Run.Trace)
		}
	}
}
