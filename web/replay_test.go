package web

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"
)

// recording is two blocks at three peers, whose names try to be markup.
func recording() Replay {
	r := Run{Name: "<i>run</i>", Peers: []Peer{{Name: "peer 0"}, {Name: "</script><script>alert(1)</script>"}, {Name: "peer 2", Away: [][2]float64{{0, 50}}}}}
	for i := range 2 {
		r.Blocks = append(r.Blocks, Block{Height: uint64(i + 1), ID: fmt.Sprintf("%064d", i+1), At: float64(i) * 100, Bytes: 1000})
		for peer, way := range []string{"own", "push", "shards"} {
			r.Arrivals = append(r.Arrivals, Arrival{Block: i, Peer: peer, Way: way, From: peer - 1, Hop: peer, After: time.Duration(peer) * 10 * time.Millisecond})
		}
	}
	return Replay{Title: "<b>two blocks</b>", Runs: []Run{r}}
}

// TestReplayAsksNobody reads a file for what it could fetch, and for names that became markup.
func TestReplayAsksNobody(t *testing.T) {
	var out strings.Builder
	if err := recording().Write(&out); err != nil {
		t.Fatal(err)
	}
	text := out.String()
	if found := regexp.MustCompile(`fetch\(|XMLHttpRequest|(src|href)="[^#"d]|import |alert\(1\)</script>|<b>`).FindString(text); found != "" {
		t.Errorf("it has %q", found)
	}
	if n := strings.Count(text, "</script>"); n != 2 {
		t.Errorf("it ends %d scripts, want its data and its code", n)
	}
	policy := regexp.MustCompile(`script-src '([^']*)'; style-src '([^']*)'`).FindStringSubmatch(text)
	for i, element := range []string{`(?s)<script type="module">(.*?)</script>`, `(?s)<style>(.*?)</style>`} {
		if found := regexp.MustCompile(element).FindStringSubmatch(text); found == nil || policy == nil || cspHash(found[1]) != policy[i+1] {
			t.Errorf("the policy %q does not fit %s", policy, element)
		}
	}
	if !strings.Contains(embeddedText("model.js"), `WAYS = ["`+strings.Join(Ways, `", "`)+`"]`) {
		t.Errorf("the page's ways are others than %q", Ways)
	}
}

// TestJoinedModules has their grammar checked, and runs one that needs no page.
func TestJoinedModules(t *testing.T) {
	node, err := exec.LookPath("node")
	if err != nil {
		t.Skip("there is no node here, which runs JavaScript")
	}
	for start, then := range map[string]string{"replay.js": "", "line.js": "\nconsole.log(typeof from_line.TimeLine, from_tree.tree([{peer: 'a', from: '', ms: 1}]).length)"} {
		args := []string{"--input-type=module", "--check"}
		if then != "" {
			args = args[:1]
		}
		cmd := exec.CommandContext(t.Context(), node, args...)
		cmd.Stdin = strings.NewReader(bundle(start) + then)
		out, err := cmd.CombinedOutput()
		if err != nil || then != "" && string(out) != "function 1\n" {
			t.Errorf("%s: %v\n%s", filepath.Base(start), err, out)
		}
	}
}
