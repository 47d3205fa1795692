package node_test

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"grapevine/internal/test/testapp"
	"grapevine/node"
)

// series returns a node's metrics by name, with labels in Prometheus's notation.
func (w *testNetwork) series(i int) map[string]float64 {
	w.t.Helper()
	families, err := w.registries[i].Gather()
	if err != nil {
		w.t.Fatal(err)
	}
	out := map[string]float64{}
	for _, f := range families {
		for _, m := range f.GetMetric() {
			var labels []string
			for _, l := range m.GetLabel() {
				labels = append(labels, l.GetName()+`="`+l.GetValue()+`"`)
			}
			name := f.GetName()
			if len(labels) > 0 {
				name += "{" + strings.Join(labels, ",") + "}"
			}
			out[name] = m.GetGauge().GetValue() + m.GetCounter().GetValue()
		}
	}
	return out
}

// monitoredSeries returns the series that the alerts and the board use, without the labels that Prometheus adds.
func monitoredSeries(t *testing.T) (series []string) {
	t.Helper()
	for _, name := range []string{"alerts.yml", "dashboard.json"} {
		file, err := os.ReadFile("../deploy/helm/grapevine/monitoring/" + name)
		if err != nil {
			t.Fatal(err)
		}
		text := strings.ReplaceAll(string(file), `\"`, `"`)
		text = regexp.MustCompile(`(job|instance|via)(=|=~|!=)"[^"]*"(, )?`).ReplaceAllString(text, "")
		text = regexp.MustCompile(`(\w+)\{reason=~"([^"]*)"\}`).ReplaceAllStringFunc(text, func(match string) string { // a series for each reason
			name, reasons, _ := strings.Cut(match, `{reason=~"`)
			return name + `{reason="` + strings.ReplaceAll(reasons, "|", `"} `+name+`{reason="`)
		})
		found := regexp.MustCompile(`grapevine_\w+(\{[^}]+\})?`).FindAllString(text, -1)
		if len(found) < 8 {
			t.Fatalf("%s uses the series %q", name, found)
		}
		series = append(series, found...)
	}
	return series
}

// hasSeries reports whether a node has a series with any labels, or the histogram that the series belongs to.
func (w *testNetwork) hasSeries(i int, name string) bool {
	family := strings.TrimSuffix(strings.TrimSuffix(name, "_bucket"), "_count")
	for got := range w.series(i) {
		if got == name || strings.HasPrefix(got, family+"{") {
			return true
		}
	}
	return false
}

// The metrics show that the orderer is unavailable, and all series that the alerts and the board use exist.
func TestHealthMetrics(t *testing.T) {
	series := monitoredSeries(t)
	synctest.Test(t, func(t *testing.T) {
		w, _ := newAppNetwork(t, 3, nil)
		defer w.net.Close()
		w.submit(1, w.tx("x"))
		w.waitFor(time.Minute, "all nodes have the first block", func() bool { return w.nodes[1].Tip().Height == 1 && w.nodes[2].Tip().Height == 1 })
		check := func(i int, want map[string][2]float64) {
			t.Helper()
			got := w.series(i)
			for name, bounds := range want {
				if v, ok := got[name]; !ok || v < bounds[0] || v > bounds[1] {
					t.Errorf("node %d: %s is %v (exists: %v), want %v", i, name, v, ok, bounds)
				}
			}
		}
		made := float64(w.tipTime(1).Unix())
		healthy := map[string][2]float64{
			"grapevine_ready": {1, 1}, "grapevine_halted": {0, 0}, "grapevine_live_members": {3, 3}, `grapevine_build_info{software="grapevine"}`: {1, 1},
			"grapevine_last_block_timestamp_seconds": {made, made + 1}, "grapevine_orderer_silent_seconds": {0, 10},
		}
		time.Sleep(30 * time.Second) // virtual
		check(1, healthy)
		healthy["grapevine_orderer_silent_seconds"] = [2]float64{0, 0}
		check(0, healthy)
		for _, name := range series {
			if !w.hasSeries(1, name) {
				t.Errorf("an alert or the board uses %s, which a node does not have", name)
			}
		}
		w.stopNode(0)
		time.Sleep(time.Minute) // virtual
		// Before it stopped, the orderer's last sign of life was up to 10 s old, as above.
		check(1, map[string][2]float64{"grapevine_ready": {1, 1}, "grapevine_live_members": {2, 2}, "grapevine_orderer_silent_seconds": {55, 70}})
		w.stopNode(1)
		w.stopNode(2)
		check(1, map[string][2]float64{"grapevine_ready": {0, 0}})
	})
}

func (w *testNetwork) tipTime(i int) time.Time {
	w.t.Helper()
	tip := w.nodes[i].Tip()
	return time.Unix(0, tip.TimeNano)
}

// TestReferenceShowsTheMetrics compares the table in docs/reference.md with the metrics that a node registers.
func TestReferenceShowsTheMetrics(t *testing.T) {
	var rows []string
	synctest.Test(t, func(t *testing.T) {
		w := newTestNetwork(t, 1, func(_ int, c *node.Config) { c.App = new(testapp.App) })
		defer w.stop()
		synctest.Wait() // Run registers some metrics
		descs := make(chan *prometheus.Desc)
		go func() {
			defer close(descs)
			w.registries[0].Describe(descs)
		}()
		named := regexp.MustCompile(`^Desc{fqName: "(grapevine_\w+)", help: "([^"]+)"`)
		for d := range descs {
			if m := named.FindStringSubmatch(d.String()); m != nil {
				rows = append(rows, fmt.Sprintf("| `%s` | %s |\n", m[1], strings.TrimSuffix(m[2], ".")))
			}
		}
	})
	slices.Sort(rows)
	want := "| metric | meaning |\n| --- | --- |\n" + strings.Join(slices.Compact(rows), "") + "\n"
	page, err := os.ReadFile("../docs/reference.md")
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(string(page), want) {
		t.Errorf("docs/reference.md, Metrics: the table should be\n%s", want)
	}
}
