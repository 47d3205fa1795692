// Package browser has the tests of the page in a real browser, which follows a testnet of real peers. They run where
// GRAPEVINE_BROWSER names a Chromium and GRAPEVINE_AXE the file of axe-core, which looks for what keeps people out:
// scripts/test.sh browser gets both.
//
// This package is for contributors.
package browser

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"grapevine/internal/test/testkit"
	"grapevine/testnet/local"
)

// testnet is seven peers, and a load that goes on as long as they do.
type testnet struct {
	*local.Network
	binary, dir string
}

// prepareTestnet returns the program and the directory for a testnet that ends with the test.
func prepareTestnet(t *testing.T) testnet {
	t.Helper()
	n := testnet{binary: filepath.Join(os.Getenv("CLITEST_PROGRAMS"), "peer"), dir: filepath.Join(t.TempDir(), "net")}
	if _, err := os.Stat(n.binary); err != nil { // scripts/test.sh has not built it for the tests of several packages
		n.binary = filepath.Join(t.TempDir(), "peer")
		if out, err := exec.CommandContext(t.Context(), "go", "build", "-o", n.binary, "../../cmd/peer").CombinedOutput(); err != nil {
			t.Fatalf("building peer: %v\n%s", err, out)
		}
	}
	t.Cleanup(func() { local.Down(n.dir, 0) })
	return n
}

// startTestnet starts a testnet without load.
func startTestnet(t *testing.T, cfg local.Config) testnet {
	t.Helper()
	n := prepareTestnet(t)
	var err error
	cfg.Dir, cfg.Binary, cfg.Patience = n.dir, n.binary, patience
	if n.Network, err = local.Up(t.Context(), cfg); err != nil {
		t.Fatal(err)
	}
	for _, p := range n.Peers {
		testkit.PrintFileOnFailure(t, p.Log())
	}
	return n
}

func newTestnet(t *testing.T) testnet {
	t.Helper()
	n := startTestnet(t, local.Config{Settings: map[string]string{"fanout": "6"}})
	load := exec.Command(n.binary, "testnet", "load", "--dir", n.dir, "--rate", "20", "--duration", "1h")
	if err := load.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		load.Process.Kill()
		load.Wait()
	})
	return n
}

func read(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// TestPage looks at the page as one who has opened it does. One testnet and one browser serve all that is looked at.
func TestPage(t *testing.T) {
	if os.Getenv("GRAPEVINE_BROWSER") == "" {
		t.Skip("scripts/test.sh browser runs it")
	}
	n := newTestnet(t)
	p := openPage(t)
	at := n.Peers[1].API
	p.visit(t, "http://"+at+"/")
	t.Run("follows the network", func(t *testing.T) { follows(t, p) })
	t.Run("markup stays text", func(t *testing.T) { markup(t, p) })
	t.Run("the client of the documents", func(t *testing.T) { client(t, p, at) })
	t.Run("a killed peer is shown", func(t *testing.T) { killed(t, p, n.dir, n.Peers[5]) })
	t.Run("everybody can use it", func(t *testing.T) {
		p.run(t, `location.hash = document.querySelector("#peers-rows a").hash`, nil)
		p.await(t, `!document.getElementById("peer").hidden`)
		accessible(t, p)
		account(t, p)
	})
	t.Run("a recording", func(t *testing.T) { recording(t, p, n) })
	t.Run("nothing is wrong on the console", func(t *testing.T) {
		p.mu.Lock()
		defer p.mu.Unlock()
		for _, trouble := range p.troubles {
			t.Error(trouble)
		}
	})
	t.Run("no request leaves the host", func(t *testing.T) { asked(t, p, at) })
}

// follows waits until three more blocks are on the page, and one that all peers have, tied to those they got it from.
func follows(t *testing.T, p *page) {
	p.run(t, "globalThis.top0 = 0", nil)
	const top = `Number((document.querySelector("#blocks-rows a")?.textContent ?? "0").replaceAll(",", ""))`
	p.await(t, "globalThis.top0 ||= "+top)
	p.await(t, top+` >= top0 + 3 && [...document.querySelectorAll("#blocks-rows tr")].some(row => row.innerText.includes("7 of 7"))`)
	p.await(t, `document.querySelectorAll("#block-line .name:not(.soft)").length === 7 && document.querySelector("#block-line .link.push, #block-line .link.shards, #block-line .link.pull")`)
	p.await(t, `document.querySelectorAll("#peers-rows tr").length === 7 && document.querySelector("#state .fine")`)
	p.await(t, `[...document.querySelectorAll("#peers-rows a")].every((a, i) => a.textContent.startsWith("peer-" + i + " ("))`)
	p.await(t, `document.getElementById("gossip").textContent.includes("mode push-pull, fan-out 6")`)
}

// markup submits a payload with HTML and a script, which have to stand on the page as text.
func markup(t *testing.T, p *page) {
	const payload = `</td><img src=x onerror="top.ran=1"><b id=bold>`
	text, _ := json.Marshal(payload)
	p.run(t, fmt.Sprintf(`document.getElementById("payload").value = %s; document.querySelector("#submit button").click()`, text), nil)
	p.await(t, `document.querySelectorAll("#steps li.done").length === 3`) // pool, block, peers
	p.run(t, `document.querySelectorAll("details").forEach(d => d.open = true)`, nil)
	p.await(t, fmt.Sprintf(`["tx-facts", "block-txs-rows"].every(id => document.getElementById(id).textContent.includes(%s))`, text))
	p.await(t, `!document.querySelector("img, #bold, body script") && !("ran" in top)`)
}

// client runs the program in JavaScript of docs/clients.md. The page may not import modules, so it gets them as one script.
func client(t *testing.T, p *page, api string) {
	text := strings.ReplaceAll(read(t, "../../docs/clients.md"), "127.0.0.1:9700", api)
	var program strings.Builder
	program.WriteString(withImports(t, "grapevine.js", map[string]bool{}))
	for _, block := range regexp.MustCompile("(?ms)^```js\n(.*?)^```$").FindAllStringSubmatch(text, -1) {
		program.WriteString(block[1])
	}
	script := regexp.MustCompile(`(?m)^(import .*|export \{.*|export )`).ReplaceAllString(program.String(), "")
	p.run(t, "(async () => {\n"+script+"\n})()", nil)
	p.mu.Lock()
	defer p.mu.Unlock()
	if !slices.ContainsFunc(p.said, func(line string) bool { return strings.Contains(line, " committed in block ") }) {
		t.Errorf("it said %q: want that it is committed", p.said)
	}
}

// withImports returns a module of the JavaScript client, after those that it imports and that are not yet included.
func withImports(t *testing.T, module string, included map[string]bool) string {
	if included[module] {
		return ""
	}
	included[module] = true

	var program strings.Builder
	source := read(t, "../../clients/js/"+module)
	for _, imported := range regexp.MustCompile(`(?m)^import .* from "\./(.+)";$`).FindAllStringSubmatch(source, -1) {
		program.WriteString(withImports(t, imported[1], included))
	}
	program.WriteString(source)
	return program.String()
}

// killed kills a peer, and waits until the page says so, above all else and in the list.
func killed(t *testing.T, p *page, dir string, gone local.Peer) {
	begun := time.Now()
	if err := local.Kill(dir, gone.Index); err != nil {
		t.Fatal(err)
	}
	p.await(t, fmt.Sprintf(`document.querySelector("#state .trouble")?.textContent.includes(%q)`, gone.ID[len(gone.ID)-8:]))
	t.Logf("it is shown after %.1f s", time.Since(begun).Seconds())

	// The page may call it behind before the failure detector has a verdict.
	p.await(t, fmt.Sprintf(`document.querySelector("#peers-rows .absent a")?.title === %q`, gone.ID))
	p.await(t, `document.querySelector("#peers-rows .absent").cells[3].textContent === "unknown"`)
}

// account waits until the page shows each entry of the killed peer's history once. It has drawn that history many times by now.
func account(t *testing.T, p *page) {
	const shown = `[...document.querySelectorAll("#peer-facts dt")].filter(e => /^\d/.test(e.textContent)).length`
	const told = `(await (await fetch("v1/members/" + location.hash.split("/")[1])).json()).history.length`
	p.await(t, shown+" > 0 && "+shown+" === "+told)
}

// accessible has axe-core look at the whole page, in two widths and both colours, and looks itself whether it fits.
func accessible(t *testing.T, p *page) {
	t.Helper()
	p.run(t, read(t, os.Getenv("GRAPEVINE_AXE"))+"\n;0", nil)
	grounds := map[string]bool{}
	for width, scheme := range map[int]string{390: "light", 1600: "dark"} {
		p.call(t, "Emulation.setDeviceMetricsOverride", map[string]any{"width": width, "height": 900, "deviceScaleFactor": 1, "mobile": width < 600}, nil)
		p.call(t, "Emulation.setEmulatedMedia", map[string]any{"features": []map[string]string{{"name": "prefers-color-scheme", "value": scheme}, {"name": "prefers-reduced-motion", "value": "reduce"}}}, nil)
		var found struct {
			Ground        string
			Wide, Serious []string
		}
		p.run(t, fmt.Sprintf(`(async () => {
			await new Promise(done => requestAnimationFrame(() => requestAnimationFrame(done)));
			const wide = document.documentElement.scrollWidth <= %d ? [] : [...document.querySelectorAll("body *")]
				.filter(e => e.getBoundingClientRect().right > %[1]d).map(e => e.tagName + "#" + e.id + "." + e.className);
			const { violations } = await axe.run({ resultTypes: ["violations"] });
			const serious = violations.filter(v => ["serious", "critical"].includes(v.impact));
			return { wide, ground: getComputedStyle(document.body).backgroundColor,
				serious: serious.map(v => v.id + ": " + v.help + ": " + v.nodes.slice(0, 5).map(n => n.html.slice(0, 200) + " " + n.failureSummary).join("\n")) };
		})()`, width), &found)
		grounds[found.Ground] = true
		if len(found.Wide) > 0 {
			t.Errorf("%s, %d pixels: it can be scrolled sideways, for these are too wide: %s", scheme, width, found.Wide)
		}
		for _, what := range found.Serious {
			t.Errorf("%s, %d pixels: %s", scheme, width, what)
		}
	}
	if len(grounds) != 2 {
		t.Errorf("the grounds are %v: want a light and a dark one", grounds)
	}
}

// recording opens the file that peer testnet report writes, and goes back in time.
func recording(t *testing.T, p *page, n testnet) {
	file := filepath.Join(t.TempDir(), "spread.html")
	if out, err := exec.CommandContext(t.Context(), n.binary, "testnet", "report", "--dir", n.dir, "--html", file).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	p.visit(t, fileURL(file))
	const rows = `document.querySelectorAll("#blocks-rows tr").length`
	p.await(t, rows+` > 2 && document.querySelector("#block-line .name")`)
	p.await(t, `document.querySelectorAll("#peers-rows .absent").length === 1`) // who was killed
	accessible(t, p)
	p.run(t, `document.getElementById("time").value = 0; document.getElementById("time").dispatchEvent(new Event("input"))`, nil)
	p.await(t, rows+` <= 1`)
}

// asked looks at what the page asked for, and in the browser's own log at whom it connected to, for itself too.
func asked(t *testing.T, p *page, api string) {
	p.browser.close()
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.asked) == 0 {
		t.Error("the page has asked for nothing")
	}
	for url := range p.asked {
		if !strings.HasPrefix(url, "http://"+api+"/") && !strings.HasSuffix(url, "/spread.html") && !strings.HasPrefix(url, "data:") {
			t.Errorf("the page asked for %s", url)
		}
	}
	var log struct {
		Constants struct{ LogEventTypes map[string]int }
		Events    []struct {
			Type   int
			Params struct{ Address string }
		}
	}
	if err := json.Unmarshal([]byte(read(t, p.browser.netLog)), &log); err != nil {
		t.Fatal(err)
	}
	connections := 0
	for _, e := range log.Events {
		if e.Type != log.Constants.LogEventTypes["TCP_CONNECT_ATTEMPT"] || e.Params.Address == "" {
			continue
		}
		if connections++; e.Params.Address != api {
			t.Errorf("the browser connected to %s", e.Params.Address)
		}
	}
	if connections == 0 {
		t.Error("the browser's log has no connection")
	}
}
