package browser

import (
	"fmt"
	"os"
	"testing"
	"time"

	"grapevine/testnet/local"
	"grapevine/web"
)

// The sizes of windows, in CSS pixels.
const (
	laptopWidth, laptopHeight = 1366, 768
	phoneWidth, phoneHeight   = 375, 667
)

func TestFirstScreenHasTheGridThePictureAndTheForm(t *testing.T) {
	if os.Getenv("GRAPEVINE_BROWSER") == "" {
		t.Skip("scripts/test.sh browser runs it")
	}
	n := startTestnet(t, local.Config{})
	p := openPage(t)
	p.resize(t, laptopWidth, laptopHeight)
	p.visit(t, "http://"+n.Peers[1].API+"/")

	p.awaitText(t, "#invitation", "the first transaction")
	p.awaitOnFirstScreen(t, "#submit", "#grid", "#no-block p")

	p.run(t, `document.querySelector("#submit button").click()`, nil)
	p.awaitText(t, "#block-note", "7 of 7")
	p.awaitOnFirstScreen(t, "#submit", "#grid", "#block-controls", "#block-picture svg")
	p.await(t, `!document.getElementById("no-block").checkVisibility() && !document.getElementById("invitation").textContent.includes("first")`)

	p.resize(t, phoneWidth, phoneHeight)
	p.awaitOnFirstScreen(t, "#submit")
	p.await(t, `document.getElementById("grid-cells").clientWidth > 0.75 * document.getElementById("grid-plot").clientWidth`)

	p.resize(t, laptopWidth, laptopHeight)
	p.visit(t, cutRecording(t, 100))
	p.awaitOnFirstScreen(t, "#player", "#grid-plot", "#block-picture svg")
	p.wantNoTrouble(t)
}

// awaitOnFirstScreen waits until elements are wholly in the window, without scrolling.
func (p *page) awaitOnFirstScreen(t *testing.T, selectors ...string) {
	t.Helper()
	const fits = `(box => box?.height > 0 && box.bottom <= innerHeight && box.right <= innerWidth)(document.querySelector(%q)?.getBoundingClientRect())`
	for _, selector := range selectors {
		p.await(t, "scrollY === 0 && "+fmt.Sprintf(fits, selector))
	}
}

func TestReplayHasRoomForCloseEventsAndLongTimes(t *testing.T) {
	if os.Getenv("GRAPEVINE_BROWSER") == "" {
		t.Skip("scripts/test.sh browser runs it")
	}
	run := web.Run{Peers: []web.Peer{{Name: "peer 0"}, {Name: "peer 1"}}}
	for i := range 150 {
		run.Blocks = append(run.Blocks, web.Block{Height: uint64(i + 1), ID: "ab", At: float64(i)})
		run.Arrivals = append(run.Arrivals,
			web.Arrival{Block: i, Way: "own", From: -1}, web.Arrival{Block: i, Peer: 1, Way: "catch-up", After: 638 * time.Second})
	}
	for i := range 6 {
		run.Events = append(run.Events, web.Event{At: float64(10 + 4*i), Text: "set mode push-pull, pull_every 200ms"})
	}

	p := openPage(t)
	p.resize(t, laptopWidth, laptopHeight)
	p.visit(t, replayAddress(t, run))
	p.await(t, `document.querySelectorAll("#grid-labels .event text").length === 6`)
	p.awaitText(t, "#block-line", "10 min 38 s")
	p.await(t, `[...document.querySelectorAll("#block-line text")].every(e => e.getBoundingClientRect().right <= e.ownerSVGElement.getBoundingClientRect().right)`)
	p.wantNoTrouble(t)
}

func TestReplayLosesNoEvent(t *testing.T) {
	if os.Getenv("GRAPEVINE_BROWSER") == "" {
		t.Skip("scripts/test.sh browser runs it")
	}
	run := web.Run{Peers: []web.Peer{{Name: "peer 0"}}}
	for i := range 2 {
		run.Blocks = append(run.Blocks, web.Block{Height: uint64(i + 1), ID: "ab", At: float64(i)})
		run.Arrivals = append(run.Arrivals, web.Arrival{Block: i, Way: "own", From: -1})
	}
	for _, text := range []string{"stop all", "link loss 5%", "set mode pull", "start all"} {
		run.Events = append(run.Events, web.Event{Text: text})
	}
	for i := range 40 {
		run.Events = append(run.Events, web.Event{At: 1, Text: fmt.Sprint("set fanout ", i+1)})
	}

	p := openPage(t)
	p.resize(t, laptopWidth, laptopHeight)
	p.visit(t, replayAddress(t, run))
	p.awaitText(t, "#grid-labels", "stop all; link loss 5%; set mode pull; start all")
	p.awaitText(t, "#grid-labels", "set fanout 1 and 39 other events")
	p.await(t, `document.getElementById("grid-events").open = true`)
	p.awaitText(t, "#grid-events", "Before block 2: set fanout 1; set fanout 2;")
	p.awaitText(t, "#grid-events", "set fanout 40")
	p.wantNoTrouble(t)
}
