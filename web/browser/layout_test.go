package browser

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"grapevine/testnet/local"
)

// TestLayout uses a real peer with a long name, in a network with a list of writers.
func TestLayout(t *testing.T) {
	if os.Getenv("GRAPEVINE_BROWSER") == "" {
		t.Skip("scripts/test.sh browser runs it")
	}
	const name = "warehouse-rotterdam-2"
	n := startTestnet(t, local.Config{Peers: 1, Writers: 1, Settings: map[string]string{"tags": "name=" + name}})
	p := openPage(t)
	resize := func(width int) {
		p.call(t, "Emulation.setDeviceMetricsOverride", map[string]any{"width": width, "height": 800, "deviceScaleFactor": 1, "mobile": false}, nil)
	}
	p.visit(t, "http://"+n.Peers[0].API+"/")

	p.await(t, `document.getElementById("writers").checkVisibility() && !document.getElementById("submit").checkVisibility()`)
	var id string
	p.run(t, `document.getElementById("own-key").textContent`, &id)
	admit := exec.CommandContext(t.Context(), n.binary, "chain", "propose", "--add-writer", id, "--submit", "--api", n.Peers[0].API, "--key", filepath.Join(n.dir, local.AdministratorKey))
	if out, err := admit.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	p.reloadBy(t, `location.reload()`)
	p.await(t, `document.querySelector("#peers-rows a")`)
	p.run(t, `document.getElementById("submit").requestSubmit()`, nil)
	p.await(t, `document.querySelector("#steps a[href^='#block/']") && document.getElementById("submit").checkVisibility()`)

	resize(375)
	p.await(t, `[...document.querySelectorAll("#block-line .name")].map(e => e.textContent).join("").includes("`+name+`")`)
	p.await(t, `[document.documentElement, document.querySelector("#peers .across"), document.querySelector("#peers-rows th")].every(e => e.scrollWidth <= e.clientWidth)`)

	resize(1280)
	p.await(t, `(() => {
		const [application, blocks] = ["application", "blocks"].map(id => document.getElementById(id));
		application.hidden = false; // until the page is drawn again
		return Math.abs(blocks.getBoundingClientRect().top - application.getBoundingClientRect().bottom) < 20 && getComputedStyle(application).border === getComputedStyle(blocks).border;
	})()`)
}
