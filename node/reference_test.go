package node_test

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/prometheus/client_golang/prometheus"

	"grapevine/internal/test/testapp"
	"grapevine/node"
)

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
