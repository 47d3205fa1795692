package web

import (
	"net/http"
	"net/http/httptest"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"grapevine/internal/test/testkit"
)

// ask asks the handler for a path, with a condition unless it is empty.
func ask(method, path, ifNoneMatch string) *http.Response {
	mux := http.NewServeMux()
	Handle(mux)
	r := httptest.NewRequest(method, path, nil)
	if ifNoneMatch != "" {
		r.Header.Set("If-None-Match", ifNoneMatch)
	}
	w := httptest.NewRecorder()
	mux.ServeHTTP(w, r)
	return w.Result()
}

func TestPageIsServed(t *testing.T) {
	for path, kind := range map[string]string{"/": "text/html", "/web/main.js": "text/javascript", "/web/style.css": "text/css", "/web/icon.svg": "image/svg+xml"} {
		res := ask("GET", path, "")
		h := res.Header
		if res.StatusCode != http.StatusOK || !strings.HasPrefix(h.Get("Content-Type"), kind) || h.Get("Content-Security-Policy") != Policy || h.Get("Cache-Control") != "no-cache" {
			t.Errorf("%s: %d, %v", path, res.StatusCode, h)
		}
		if again := ask("GET", path, h.Get("Etag")); again.StatusCode != http.StatusNotModified {
			t.Errorf("%s is sent again to who has it: %d", path, again.StatusCode)
		}
		if other := ask("GET", path, `"of another version"`); other.StatusCode != http.StatusOK {
			t.Errorf("%s is not sent to who has another: %d", path, other.StatusCode)
		}
		if head := ask("HEAD", path, ""); head.StatusCode != http.StatusOK || head.ContentLength <= 0 || head.Header.Get("Etag") != h.Get("Etag") {
			t.Errorf("HEAD %s: %d, %v", path, head.StatusCode, head.Header)
		}
	}
	for _, path := range []string{"/index.html", "/web/", "/web/nothing.js", "/web/index.html"} {
		if res := ask("GET", path, ""); res.StatusCode != http.StatusNotFound {
			t.Errorf("%s: %d", path, res.StatusCode)
		}
	}
	if res := ask("POST", "/", ""); res.StatusCode != http.StatusMethodNotAllowed {
		t.Errorf("POST: %d", res.StatusCode)
	}
}

var (
	named  = regexp.MustCompile(`(?:src|href|from)\s*=?\s*"([^"#]+)"`)
	inline = regexp.MustCompile(`(?i)<script>|<style|\sstyle=|\son[a-z]+=|innerHTML|insertAdjacentHTML|document\.write|\beval\(|https?://[^w]`)
)

// TestFilesKeepToThePolicy reads them for what the policy forbids, and for markup that is made of text. What they name is
// served, and named by relative addresses: a proxy may put the page below a path.
func TestFilesKeepToThePolicy(t *testing.T) {
	files, err := embedded.ReadDir("files")
	if err != nil || len(files) < 5 {
		t.Fatal(files, err)
	}
	for _, f := range files {
		text, err := embedded.ReadFile("files/" + f.Name())
		if err != nil {
			t.Fatal(err)
		}
		if found := inline.Find(text); found != nil {
			t.Errorf("%s has %q", f.Name(), found)
		}
		if lines := strings.Count(string(text), "\n"); lines > 500 {
			t.Errorf("%s has %d lines, want at most 500: a file that long has more than one subject", f.Name(), lines)
		}
		for _, m := range named.FindAllStringSubmatch(string(text), -1) {
			path := "/" + m[1]
			if filepath.Ext(f.Name()) == ".js" {
				path = "/web/" + strings.TrimPrefix(m[1], "./")
			}
			if res := ask("GET", path, ""); res.StatusCode != http.StatusOK {
				t.Errorf("%s names %s, which is not served", f.Name(), m[1])
			}
		}
	}
}

// TestModules runs the modules' own tests, which need no page.
func TestModules(t *testing.T) {
	testkit.Slow(t)
	node, err := exec.LookPath("node")
	if err != nil {
		t.Skip("there is no node here, which runs JavaScript")
	}
	if out, err := exec.CommandContext(t.Context(), node, "--test", "testdata/").CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
