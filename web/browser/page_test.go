package browser

import (
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"grapevine/internal/test/testkit"
)

// patience is how long tests wait for what is to happen. It only makes a failure of what would hang: no test is about
// how fast this machine is.
var patience = testkit.Deadline()

// page is a browser's page, and what was to be seen of it from outside.
type page struct {
	browser *chromium
	session string

	mu       sync.Mutex
	said     []string        // on the console; guarded by mu
	troubles []string        // errors and warnings on the console; guarded by mu
	asked    map[string]bool // addresses that were asked; guarded by mu
	loaded   chan struct{}   // gets a value when a document has been loaded
}

// openPage starts a browser with an empty page in it.
func openPage(t *testing.T) *page {
	t.Helper()
	p := &page{asked: map[string]bool{}, loaded: make(chan struct{}, 1)}
	p.browser = open(t, os.Getenv("GRAPEVINE_BROWSER"), p.hear)
	var made struct{ TargetID, SessionID string }
	p.call(t, "Target.createTarget", map[string]any{"url": "about:blank"}, &made)
	p.call(t, "Target.attachToTarget", map[string]any{"targetId": made.TargetID, "flatten": true}, &made)
	p.session = made.SessionID
	for _, domain := range []string{"Page", "Runtime", "Log", "Network"} {
		p.call(t, domain+".enable", nil, nil)
	}
	return p
}

// hear notes what pages say.
func (p *page) hear(method string, params json.RawMessage) {
	var event struct {
		Type string
		Args []struct {
			Value       any
			Description string
		}
		Entry            struct{ Level, Text, URL string }
		Request          struct{ URL string }
		ExceptionDetails struct {
			Text      string
			Exception struct{ Description string }
		}
	}
	json.Unmarshal(params, &event) // other events have other fields
	p.mu.Lock()
	defer p.mu.Unlock()
	switch method {
	case "Runtime.consoleAPICalled":
		var words []string
		for _, a := range event.Args {
			if a.Value == nil {
				a.Value = a.Description
			}
			words = append(words, fmt.Sprint(a.Value))
		}
		if line := strings.Join(words, " "); event.Type == "error" || event.Type == "warning" || event.Type == "assert" {
			p.troubles = append(p.troubles, line)
		} else {
			p.said = append(p.said, line)
		}
	case "Page.loadEventFired":
		select {
		case p.loaded <- struct{}{}:
		default:
		}
	case "Network.requestWillBeSent":
		p.asked[event.Request.URL] = true
	case "Runtime.exceptionThrown":
		p.troubles = append(p.troubles, event.ExceptionDetails.Text+" "+event.ExceptionDetails.Exception.Description)
	case "Log.entryAdded":
		if event.Entry.Level == "error" || event.Entry.Level == "warning" {
			p.troubles = append(p.troubles, event.Entry.Text+" "+event.Entry.URL)
		}
	}
}

func (p *page) call(t *testing.T, method string, params, result any) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	if err := p.browser.call(ctx, p.session, method, params, result); err != nil {
		t.Fatal(err)
	}
}

// run has the page run an expression of JavaScript, waits for what it promises, and reads its value.
func (p *page) run(t *testing.T, expression string, value any) {
	t.Helper()
	var got struct {
		Result           struct{ Value json.RawMessage }
		ExceptionDetails *struct{ Exception struct{ Description string } }
	}
	p.call(t, "Runtime.evaluate", map[string]any{"expression": expression, "awaitPromise": true, "returnByValue": true, "userGesture": true}, &got)
	if got.ExceptionDetails != nil {
		t.Fatalf("%.300s: %s", expression, got.ExceptionDetails.Exception.Description)
	}
	if value != nil {
		if err := json.Unmarshal(got.Result.Value, value); err != nil {
			t.Fatalf("%.300s is %s: %v", expression, got.Result.Value, err)
		}
	}
}

// await waits until an expression is true. The expression may use await.
func (p *page) await(t *testing.T, expression string) {
	t.Helper()
	var text string
	p.run(t, fmt.Sprintf(`(async () => {
		const end = Date.now() + %d;
		while (!(%s)) {
			if (Date.now() > end) return document.body.innerText || "nothing";
			await new Promise(done => setTimeout(done, 50));
		}
		return "";
	})()`, (patience-10*time.Second).Milliseconds(), expression), &text)
	if text != "" {
		t.Fatalf("the page never has\n%s\nIt shows:\n%s", expression, text)
	}
}

// fileURL returns the address of a file, spelt as Chromium reports it.
func fileURL(path string) string {
	return strings.NewReplacer("%5B", "[", "%5D", "]").Replace((&url.URL{Scheme: "file", Path: path}).String())
}

// reloadBy runs an expression that reloads the page, and waits for the new document.
func (p *page) reloadBy(t *testing.T, expression string) {
	t.Helper()
	select {
	case <-p.loaded:
	default:
	}
	p.run(t, "void setTimeout(() => "+expression+")", nil)
	select {
	case <-p.loaded:
	case <-time.After(patience):
		t.Fatalf("the page is not reloaded after %s", expression)
	}
}

// visit opens an address.
func (p *page) visit(t *testing.T, address string) {
	t.Helper()
	p.call(t, "Page.navigate", map[string]any{"url": address}, nil)
	p.await(t, fmt.Sprintf("location.href.startsWith(%q) && document.readyState === 'complete'", address))
}

// resize gives the page a window of a size, in CSS pixels.
func (p *page) resize(t *testing.T, width, height int) {
	t.Helper()
	p.call(t, "Emulation.setDeviceMetricsOverride", map[string]any{"width": width, "height": height, "deviceScaleFactor": 1, "mobile": false}, nil)
}

// wantNoTrouble fails for each error and warning that the console has had.
func (p *page) wantNoTrouble(t *testing.T) {
	t.Helper()
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, trouble := range p.troubles {
		t.Error(trouble)
	}
}
