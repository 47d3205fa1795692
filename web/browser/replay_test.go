package browser

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"grapevine/web"
)

// TestReplay opens a recording from the disk, and moves its time.
func TestReplay(t *testing.T) {
	if os.Getenv("GRAPEVINE_BROWSER") == "" {
		t.Skip("scripts/test.sh browser runs it")
	}
	const markup = `</script><img src=x onerror="top.ran=1">`
	run := web.Run{Name: "one", Peers: []web.Peer{{Name: "peer 0"}, {Name: markup}}, Curve: [][2]float64{{0, 0}, {10, 1}}}
	for i := range 30 {
		run.Blocks = append(run.Blocks, web.Block{Height: uint64(i + 1), ID: strings.Repeat("ab", 32), At: float64(i) * 1000, Bytes: 1000})
		run.Arrivals = append(run.Arrivals, web.Arrival{Block: i, Way: "own", From: -1}, web.Arrival{Block: i, Peer: 1, Way: "push", After: 10 * time.Millisecond})
	}
	other := run
	other.Name = "two"
	var text bytes.Buffer
	if err := (web.Replay{Title: markup, Runs: []web.Run{run, other}, Columns: []string{"run", "p50"}, Rows: [][]string{{"one", "10 ms"}, {"two", "10 ms"}}}).Write(&text); err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "replay.html")
	if err := os.WriteFile(file, text.Bytes(), 0o600); err != nil {
		t.Fatal(err)
	}
	p := openPage(t)
	p.visit(t, fileURL(file))
	const newest = `document.querySelector("#blocks-rows a")?.textContent`
	p.await(t, newest+` === "30" && document.querySelector("#blocks-rows tr").innerText.includes("2 of 2")`)
	p.await(t, `document.querySelectorAll("#compare .curves .run").length === 2 && document.querySelectorAll("#compare tbody tr").length === 2`)
	p.run(t, `{ const time = document.getElementById("time"); time.value = 500; time.dispatchEvent(new Event("input")) }`, nil)
	p.await(t, newest+` === "15"`)
	p.run(t, `document.querySelector("#player button").click()`, nil) // it goes on from there
	p.await(t, newest+` === "16"`)
	p.await(t, `!document.querySelector("img") && !("ran" in top) && document.querySelectorAll("#peers-rows tr").length === 2`)
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, trouble := range p.troubles {
		t.Error(trouble)
	}
	for url := range p.asked {
		if url != fileURL(file) && !strings.HasPrefix(url, "data:") {
			t.Errorf("it asked for %s", url)
		}
	}
}
