package browser

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"grapevine/web"
)

// cutRecording writes a replay of twelve blocks of shards, each of which takes 50 ms for a hop, and is final after 400 ms. Every third
// peer is cut off from blocks 4 to 9, and catches up after 40 s.
func cutRecording(t *testing.T, peers int) (address string) {
	t.Helper()
	var run web.Run
	for i := range peers {
		run.Peers = append(run.Peers, web.Peer{Name: fmt.Sprint("peer ", i)})
	}
	for block := range 12 {
		run.Blocks = append(run.Blocks, web.Block{Height: uint64(block + 1), ID: strings.Repeat("ab", 32), At: float64(block) * 1000, Bytes: 1000})
		run.Arrivals = append(run.Arrivals, web.Arrival{Block: block, Way: "own", From: -1, Arrived: new(time.Duration(0)), After: 400 * time.Millisecond})
		for peer := 1; peer < peers; peer++ {
			a := web.Arrival{Block: block, Peer: peer, Way: "shards", Arrived: new(50 * time.Millisecond), After: 400 * time.Millisecond}
			isCutOff := peer%3 == 0 && block >= 3 && block < 9
			switch {
			case isCutOff:
				a.Way, a.Arrived, a.After = "catch-up", new(40*time.Second), 40*time.Second
			case peer > 1:
				a.From, a.Hop, a.Arrived = 1, 1, new(100*time.Millisecond)
			}
			run.Arrivals = append(run.Arrivals, a)
		}
	}
	return replayAddress(t, run)
}

// replayAddress writes the replay of a run into a file.
func replayAddress(t *testing.T, run web.Run) string {
	t.Helper()
	var text bytes.Buffer
	if err := (web.Replay{Runs: []web.Run{run}}).Write(&text); err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "replay.html")
	if err := os.WriteFile(file, text.Bytes(), 0o600); err != nil {
		t.Fatal(err)
	}
	return fileURL(file)
}

// TestPlayback uses the controls of a block's moving picture.
func TestPlayback(t *testing.T) {
	if os.Getenv("GRAPEVINE_BROWSER") == "" {
		t.Skip("scripts/test.sh browser runs it")
	}
	p := openPage(t)
	p.resize(t, 1280, 1400)
	p.visit(t, cutRecording(t, 7)+"#block/5/0")
	p.run(t, read(t, "testdata/picture.js")+";0", nil)
	p.awaitText(t, "#block-tally", "arrived at 1, final at 0 of 7")

	t.Run("the keys go from event to event", func(t *testing.T) { stepsByKeys(t, p) })
	t.Run("the mouse scrubs", func(t *testing.T) { scrubsByMouse(t, p) })
	t.Run("only a picture that plays in sight asks for frames", func(t *testing.T) { restsUnlessWatched(t, p) })
	t.Run("nothing travels with reduced motion", func(t *testing.T) { reducesMotion(t, p) })
	t.Run("a cut among a hundred peers is one band", func(t *testing.T) { showsOneBand(t, p) })
	p.wantNoTrouble(t)
}

func stepsByKeys(t *testing.T, p *page) {
	p.run(t, `document.getElementById("block-time").focus()`, nil)
	for _, step := range []struct{ key, clock, tally string }{
		{"ArrowRight", "50 ms", "arrived at 2, final at 0"},
		{"ArrowRight", "100 ms", "arrived at 5, final at 0"},
		{"ArrowRight", "400 ms", "arrived at 5, final at 5"},
		{"ArrowRight", "40 s", "arrived at 7, final at 7"},
		{"ArrowLeft", "400 ms", "arrived at 5, final at 5"},
	} {
		p.call(t, "Input.dispatchKeyEvent", map[string]any{"type": "keyDown", "key": step.key}, nil)
		p.awaitText(t, "#block-clock", step.clock)
		p.awaitText(t, "#block-tally", step.tally)
	}
}

// scrubsByMouse presses on the slider at 250 of the first 400 ms, which have two thirds of it, and then on a tick of the tree.
func scrubsByMouse(t *testing.T, p *page) {
	click := func(element string, share float64) {
		var at struct{ X, Y float64 }
		p.run(t, fmt.Sprintf(`(box => ({ x: box.left + %f * box.width, y: box.top + box.height / 2 }))(%s.getBoundingClientRect())`, share, element), &at)
		for _, kind := range []string{"mousePressed", "mouseReleased"} {
			p.call(t, "Input.dispatchMouseEvent", map[string]any{"type": kind, "x": at.X, "y": at.Y, "button": "left", "clickCount": 1}, nil)
		}
	}

	click(`document.getElementById("block-time")`, 250.0/400*2/3)
	p.awaitText(t, "#block-tally", "arrived at 5, final at 0")
	click(`[...document.querySelectorAll("#block-line text")].find(text => text.textContent === "300 ms")`, 0.5)
	p.await(t, `Math.abs(parseInt(document.getElementById("block-clock").textContent) - 300) < 3`)
}

func restsUnlessWatched(t *testing.T, p *page) {
	const (
		rests = "await framesAsked() === 0"
		press = `document.getElementById("block-play").click()`
		hide  = `document.getElementById("block").style.marginTop = "5000px"`
		show  = `document.getElementById("block").style.marginTop = ""`
	)
	// Ten frames cannot reach the end, however long they take.
	playThen := func(action string) {
		var frames int
		p.run(t, fmt.Sprintf("pictureAt(5, 0); %s; framesAsked().finally(() => %s)", press, action), &frames)
		if frames < 9 {
			t.Errorf("it plays with %d of 10 frames", frames)
		}
		p.await(t, rests)
		p.awaitText(t, "#block-tally", "final at 0")
	}

	p.await(t, rests)
	playThen(press)
	playThen(hide)

	p.run(t, show+"; pictureAt(5, 39999); "+press, nil)
	p.awaitText(t, "#block-tally", "final at 7")
	p.await(t, rests)
}

func reducesMotion(t *testing.T, p *page) {
	var usual, reduced picture
	p.run(t, "pictureAt(5, 75)", &usual)

	p.call(t, "Emulation.setEmulatedMedia", map[string]any{"features": []map[string]string{{"name": "prefers-reduced-motion", "value": "reduce"}}}, nil)
	p.run(t, `location.hash = "#block/6"`, nil)
	p.awaitText(t, "#block-title", "Block 6")
	var button string
	p.run(t, `document.getElementById("block-play").textContent`, &button)
	p.run(t, "pictureAt(6, 75)", &reduced)

	if button != "Play" {
		t.Error("a block plays by itself")
	}
	if len(usual.Moves) != 4 || len(reduced.Moves) != 1 || reduced.Moves[0].Travels {
		t.Errorf("the moves are %+v, and with reduced motion %+v: want four, and only the one that has arrived", usual.Moves, reduced.Moves)
	}
}

func showsOneBand(t *testing.T, p *page) {
	p.visit(t, cutRecording(t, 100))
	p.awaitText(t, "#grid-labels", "33 peers late or missing")
	p.awaitText(t, "#grid-legend", "push 990") // shards count as push

	var rows string
	p.run(t, gridScript(t)+`(() => {
		const box = grid.canvas.getBoundingClientRect(), pen = new OffscreenCanvas(box.width, box.height).getContext("2d", { willReadFrequently: true });
		pen.drawImage(grid.canvas, 0, 0);
		const isCatchUp = ({ x, y }) => grid.colour("catch-up").join() === pen.getImageData(x - box.left, y - box.top, 1, 1).data.slice(0, 3).join();
		return Array.from({ length: 100 }, (_, row) => isCatchUp(grid.centre(100, row, 6)) ? "x" : ".").join("");
	})()`, &rows)
	if want := strings.Repeat(".", 67) + strings.Repeat("x", 33); rows != want {
		t.Errorf("the rows that have caught up are\n%s, want\n%s", rows, want)
	}
}
