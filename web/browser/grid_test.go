package browser

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"grapevine/internal/test/testkit"
	"grapevine/testnet/local"
	"grapevine/testnet/report"
)

const gridPeers = 4

// TestGridAgreesWithTheReport cuts a real peer off, and heals the cut. At each stage it compares the pixels of the grid with
// peer testnet report, which reads the logs.
func TestGridAgreesWithTheReport(t *testing.T) {
	if os.Getenv("GRAPEVINE_BROWSER") == "" {
		t.Skip("scripts/test.sh browser runs it")
	}
	n := prepareTestnet(t)
	n.do(t, "up", "-n", strconv.Itoa(gridPeers), "--latency", "2ms", "--fanout", "1", "--pull-every", "200ms", "--block-max-txs", "1", "--timeout", patience.String())
	n.Network = testkit.Must(local.Open(n.dir))
	for _, peer := range n.Peers {
		testkit.PrintFileOnFailure(t, peer.Log())
	}

	p := openPage(t)
	p.call(t, "Emulation.setDeviceMetricsOverride", map[string]any{"width": 1280, "height": 1000, "deviceScaleFactor": 1, "mobile": false}, nil)
	p.visit(t, "http://"+n.Peers[0].API+"/")
	n.commit(t, 5)
	p.awaitGrid(t, n.awaitReport(t, 5, gridPeers))

	n.do(t, "cut", "3")
	n.commit(t, 40)
	duringCut := n.awaitReport(t, 45, gridPeers-1)
	p.awaitText(t, "#figures", "1 unreachable")
	p.awaitHole(t, duringCut)

	n.do(t, "heal")
	healed := n.awaitReport(t, 45, gridPeers)
	p.awaitGrid(t, healed)
	p.awaitText(t, "#blocks-rows tr", "4 of 4")
	t.Run("a cell leads to its tree", func(t *testing.T) { selectCells(t, p) })
	t.Run("the ways differ in grey", func(t *testing.T) { differInGrey(t, p) })

	file := filepath.Join(t.TempDir(), "spread.html")
	n.do(t, "report", "--html", file)
	p.visit(t, fileURL(file))
	p.awaitGrid(t, healed)
	p.awaitText(t, "#grid-labels", "cut peer 3")

	p.run(t, gridScript(t)+`grid.rewindToLastEvent()`, nil)
	p.awaitText(t, "#state", "1 peer is unreachable: peer 3")
	p.awaitHole(t, duringCut)

	p.mu.Lock()
	defer p.mu.Unlock()
	for _, trouble := range p.troubles {
		t.Error(trouble)
	}
}

// TestPageOpenedDuringACutShowsTheHole opens the page only after the cut, so the absent peer has never reported to it.
func TestPageOpenedDuringACutShowsTheHole(t *testing.T) {
	if os.Getenv("GRAPEVINE_BROWSER") == "" {
		t.Skip("scripts/test.sh browser runs it")
	}
	n := prepareTestnet(t)
	n.do(t, "up", "-n", strconv.Itoa(gridPeers), "--latency", "2ms", "--block-max-txs", "1", "--timeout", patience.String())
	n.Network = testkit.Must(local.Open(n.dir))
	n.do(t, "cut", "3")
	n.commit(t, 10)
	p := openPage(t)

	p.visit(t, "http://"+n.Peers[0].API+"/")
	p.awaitText(t, "#figures", "1 unreachable")
	p.awaitText(t, "#grid-legend", "missing 10")
	p.awaitText(t, "#block-caption", "Missing at peer")
	p.wantNoTrouble(t)
}

func (n testnet) command(t *testing.T, args ...string) *exec.Cmd {
	return exec.CommandContext(t.Context(), n.binary, slices.Concat([]string{"testnet"}, args, []string{"--dir", n.dir})...)
}

// do runs a command of peer testnet.
func (n testnet) do(t *testing.T, args ...string) {
	t.Helper()
	out, err := n.command(t, args...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", args, err, out)
	}
}

// commit commits transactions through peer 0.
func (n testnet) commit(t *testing.T, count int) {
	t.Helper()
	submit := exec.CommandContext(t.Context(), n.binary, "tx", "submit", "--file", "-", "--wait", "--api", n.Peers[0].API, "--timeout", patience.String())
	submit.Dir = t.TempDir() // for the key that it creates
	submit.Stdin = strings.NewReader(strings.Repeat("hello\n", count))
	out, err := submit.CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}

// awaitReport returns the blocks of peer testnet report, once the last one has a height and has reached a number of peers.
func (n testnet) awaitReport(t *testing.T, height, peers int) []report.Block {
	t.Helper()
	var r report.Report
	testkit.WaitNoError(t, "the report has the last block", func() error {
		out, exit := n.command(t, "report", "-o", "json", "--timeout", "1s").Output() // it fails while a peer is behind
		err := json.Unmarshal(out, &r)
		if err != nil || len(r.Blocks) != height || r.Blocks[height-1].Peers != peers {
			return fmt.Errorf("want block %d on %d peers: %v\n%s", height, peers, exit, out)
		}
		return nil
	})
	return r.Blocks
}

func gridScript(t *testing.T) string { return read(t, "testdata/grid.js") }

// awaitGrid waits until each column has as many cells of each way as the report counts, and returns the columns.
func (p *page) awaitGrid(t *testing.T, blocks []report.Block) (columns [][]string) {
	t.Helper()
	testkit.WaitNoError(t, "the grid agrees with the report", func() error {
		p.run(t, gridScript(t)+fmt.Sprintf("grid.read(%d, %d)", gridPeers, len(blocks)), &columns)

		for i, b := range blocks {
			want := map[string]int{"own": 1, "push": b.Push, "shards": b.Shards, "pull": b.Pull, "catch-up": b.Catchup, "missing": gridPeers - b.Peers}
			for _, state := range columns[i] {
				want[state]--
				if want[state] < 0 {
					return fmt.Errorf("a column has %q, and the report %+v", columns[i], b)
				}
			}
		}
		return nil
	})
	return columns
}

// awaitHole waits until the grid and all counts show that peer 3 lacks the last 40 blocks.
func (p *page) awaitHole(t *testing.T, blocks []report.Block) {
	t.Helper()
	last := p.awaitGrid(t, blocks)[len(blocks)-1]
	if last[0] != "own" || last[3] != "missing" {
		t.Errorf("the last column is %q, want the orderer first and the hole last", last)
	}

	p.awaitText(t, "#grid-labels", "40 missing")
	p.awaitText(t, "#grid-legend", "missing 40")
	p.awaitText(t, "#figures", "missing at 1 of 4 peers")
	p.awaitText(t, "#blocks-rows tr", "3 of 4")
	p.awaitText(t, "#block-caption", "Missing at peer")
}

func (p *page) awaitText(t *testing.T, selector, text string) {
	t.Helper()
	p.await(t, fmt.Sprintf(`document.querySelector(%q)?.textContent.includes(%q)`, selector, text))
}

// selectCells uses the mouse, the keys and the buttons.
func selectCells(t *testing.T, p *page) {
	var at struct{ X, Y float64 }
	p.await(t, `document.querySelector("#state .fine")`) // the end of a warning moves the grid
	p.run(t, fmt.Sprintf("grid.centre(%d, 3, 20)", gridPeers), &at)
	for _, kind := range []string{"mouseMoved", "mousePressed", "mouseReleased"} {
		p.call(t, "Input.dispatchMouseEvent", map[string]any{"type": kind, "x": at.X, "y": at.Y, "button": "left", "clickCount": 1}, nil)
	}
	p.awaitText(t, "#block-title", "Block 20")

	p.call(t, "Input.dispatchMouseEvent", map[string]any{"type": "mouseMoved", "x": 0, "y": 0}, nil)
	p.run(t, `document.getElementById("grid-in").click()`, nil)
	p.await(t, `document.querySelector("#grid-cells[data-first='12'][data-span='16']")`)

	p.run(t, `document.getElementById("grid-plot").focus()`, nil)
	press := func(key string) {
		p.call(t, "Input.dispatchKeyEvent", map[string]any{"type": "keyDown", "key": key}, nil)
	}
	press("ArrowLeft")
	press("ArrowLeft")
	press("ArrowDown")
	p.awaitText(t, "#grid-tip", "Block 26: peer-1")
	press("Enter")
	p.awaitText(t, "#block-title", "Block 26")
}

func differInGrey(t *testing.T, p *page) {
	for _, scheme := range []string{"dark", "light"} {
		p.call(t, "Emulation.setEmulatedMedia", map[string]any{"features": []map[string]string{{"name": "prefers-color-scheme", "value": scheme}}}, nil)

		var contrast float64
		p.run(t, "grid.leastContrast()", &contrast)
		if contrast < 1.4 {
			t.Errorf("%s: two ways have a contrast of %.2f, want 1.4 at least", scheme, contrast)
		}
	}
}
