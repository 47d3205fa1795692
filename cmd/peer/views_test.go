package main

import (
	"cmp"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"grapevine/cmd/peer/internal/story"
	"grapevine/dissemination/arrival"
	"grapevine/internal/test/testkit"
	"grapevine/testnet/report"
	"grapevine/web"
)

var viewSeeds = flag.Uint64("views.seeds", 3, "number of drawn runs in TestViewsAgreeWithEachOtherAndWithTheHeaders")

func TestViewsAgreeWithEachOtherAndWithTheHeaders(t *testing.T) {
	testkit.Slow(t)
	node := interpreter(t, "-e", "parseInt(process.versions.node) >= 20 || process.exit(1)", "node", "nodejs")

	for seed := uint64(1); seed <= *viewSeeds; seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			t.Parallel()
			r := newDrawnRun(t, seed)
			pages := startPages(t, node)
			watched := r.rng.IntN(firstPeers)
			pages.open("http://" + r.peers()[watched].API)

			r.play()
			stories := r.stories()
			r.checkLogs()
			r.checkReport(stories)
			r.checkLivePages(pages, watched, stories)
			r.checkReplay(pages, stories)
		})
	}
}

// stories returns the story of each block, after it has compared them with the headers and with the time of the newcomer's start.
func (r *drawnRun) stories() (stories []story.Story) {
	for i, h := range r.headers {
		var s story.Story
		testkit.NoError(r.t, json.Unmarshal([]byte(r.must("story", i+1, "-o json")), &s))
		stories = append(stories, s)
		if s.ID.String() != h.id || s.Producer == nil || *s.Producer != h.producer {
			r.t.Errorf("block %d: the story has %s, the header %+v", s.Height, asJSON(s), h)
		}

		for _, p := range s.Peers {
			isTooEarly := p.Peer == firstPeers && h.made.Before(r.newcomer.from)
			isLateEnough := p.Peer < firstPeers || h.made.After(r.newcomer.to)
			hasBothTimes := p.Arrived != nil && p.Accepted != nil && *p.Arrived <= *p.Accepted
			isPushed := p.Via == arrival.Push || p.Via == arrival.Shards
			for fault, isFaulty := range map[string]bool{
				"is the producer, or says so, but not both": (p.Via == arrival.Own) != (p.Peer == h.producer),
				"has the wrong membership":                  isTooEarly && p.Member || isLateEnough && !p.Member,
				"is blamed wrongly":                         p.Missed && (isPushed || !p.Member || s.Push == nil || !*s.Push),
				"lacks the block":                           !p.Reached && p.Unknown != "snapshot",
				"lacks its times":                           !hasBothTimes && p.Unknown != "snapshot",
			} {
				if isFaulty {
					r.t.Errorf("story of block %d: peer %d %s: %s", s.Height, p.Peer, fault, asJSON(p))
				}
			}
		}
	}
	return stories
}

func asJSON(value any) string { return string(testkit.Must(json.Marshal(value))) }

// logged returns the lines of a peer's log about accepted blocks.
func (r *drawnRun) logged(peer int) []report.Fact {
	log := testkit.Must(os.ReadFile(r.peers()[peer].Log()))
	facts, _, err := report.ReadLog(peer, strings.NewReader(string(log)))
	testkit.NoError(r.t, err)
	return facts
}

// checkLogs compares the lines themselves with the headers, since people read them too.
func (r *drawnRun) checkLogs() {
	peers := r.peers()
	for peer := range peers {
		for _, f := range r.logged(peer) {
			producer := r.headers[f.Height-1].producer
			if f.Producer != peers[producer].ID || f.Via == arrival.Own && peer != producer {
				r.t.Errorf("peer %d has made block %d, but peer %d logs %s", producer, f.Height, peer, asJSON(f))
			}
		}
	}
}

// deliveries returns the times of a story that count, ascending.
func deliveries(s story.Story) (times []float64) {
	for _, p := range s.Peers {
		if p.Member && p.Accepted != nil && p.Via != arrival.Own && p.Via != arrival.Unknown {
			times = append(times, float64(*p.Accepted))
		}
	}
	slices.Sort(times)
	return times
}

// isNear reports whether two times in ms are equal, but for their rounding to microseconds.
func isNear(a, b float64) bool { return math.Abs(a-b) < 0.003 }

func (r *drawnRun) checkReport(stories []story.Story) {
	var got report.Report
	testkit.NoError(r.t, json.Unmarshal([]byte(r.must("report -o json --timeout", hang)), &got))
	if len(got.Blocks) != len(stories) {
		r.t.Fatalf("the report has %d blocks, want %d", len(got.Blocks), len(stories))
	}

	peers := r.peers()
	for i, b := range got.Blocks {
		ways := map[arrival.Via]int{}
		for _, p := range stories[i].Peers {
			ways[p.Via]++
		}
		times := deliveries(stories[i])

		hasWays := b.Push == ways[arrival.Push] && b.Shards == ways[arrival.Shards] && b.Pull == ways[arrival.Pull] && b.Catchup == ways[arrival.CatchUp]
		hasTimes := isNear(b.P50, times[(len(times)-1)/2]) && isNear(b.Max, times[len(times)-1])
		if b.Producer != peers[r.headers[i].producer].ID || !hasWays || !hasTimes {
			r.t.Errorf("block %d: the report has %s, the story the ways %v and the times %v", b.Height, asJSON(b), ways, times)
		}
	}
}

// shownPage is what a page shows: see testdata/pages.mjs.
type shownPage struct {
	Trouble string
	Blocks  map[uint64]shownBlock

	mayLackSenders bool
}

type shownBlock struct {
	ID, Producer string
	Peers        []shownPart
	Times        []float64
	Cells        map[string]string
	Reach        struct{ On, Of int }
}

type shownPart struct {
	Peer, Way, Sender  string
	WasMember          *bool
	ArrivedMs, FinalMs *float64
}

func (b shownBlock) partOf(name string) (part shownPart) {
	if i := slices.IndexFunc(b.Peers, func(p shownPart) bool { return p.Peer == name }); i >= 0 {
		part = b.Peers[i]
	}
	return part
}

// pageRunner is Node.js with the page's modules.
type pageRunner struct {
	t   *testing.T
	in  io.Writer
	out *json.Decoder
}

func startPages(t *testing.T, node string) pageRunner {
	cmd := exec.CommandContext(t.Context(), node, "testdata/pages.mjs")
	cmd.Stderr = os.Stderr
	pages := pageRunner{t, testkit.Must(cmd.StdinPipe()), json.NewDecoder(testkit.Must(cmd.StdoutPipe()))}
	testkit.NoError(t, cmd.Start())
	t.Cleanup(func() { cmd.Wait() })
	return pages
}

// open opens a live page or a replay, unless the place is empty. It returns what all pages show.
func (p pageRunner) open(place string) (pages []shownPage) {
	p.t.Helper()
	fmt.Fprintln(p.in, place)
	testkit.NoError(p.t, p.out.Decode(&pages))
	return pages
}

// checkLivePages opens a page at each peer. These must come to show each arrival since the last start of its peer, for all blocks that
// their own peer holds. Neither they nor the page that has watched the run may show anything that the stories do not.
func (r *drawnRun) checkLivePages(runner pageRunner, watched int, stories []story.Story) {
	var ids []string
	var bases []uint64
	var remembered []report.Fact
	for i, p := range r.peers() {
		runner.open("http://" + p.API)
		ids = append(ids, p.ID)
		bases = append(bases, r.status(i).Base)
		isForgotten := func(f report.Fact) bool { return f.Time.Before(r.started[i]) || f.Via == arrival.Unknown }
		remembered = append(remembered, slices.DeleteFunc(r.logged(i), isForgotten)...)
	}

	var pages []shownPage
	lack := func() string {
		pages = runner.open("")

		// A peer that has just started knows only itself, and its page keeps that list of members until the next poll.
		for height, b := range pages[0].Blocks {
			if len(b.Cells) < len(ids) {
				return fmt.Sprintf("the page that has watched has %d cells for block %d, want %d; its trouble: %q", len(b.Cells), height, len(ids), pages[0].Trouble)
			}
		}

		for at, page := range pages[1:] {
			for _, f := range remembered {
				isShown := page.Blocks[f.Height].partOf(ids[f.Peer]).FinalMs != nil
				if page.Trouble != "" || f.Height >= bases[at] && !isShown {
					return fmt.Sprintf("the page of peer %d lacks block %d at peer %d; its trouble: %q", at, f.Height, f.Peer, page.Trouble)
				}
			}
		}
		return ""
	}
	for deadline := time.Now().Add(hang); lack() != ""; time.Sleep(100 * time.Millisecond) {
		if time.Now().After(deadline) {
			r.t.Fatal(lack())
		}
	}

	// Reports name peers by hashes. The watched peer may have got some after a start, before it knew all members.
	pages[0].mayLackSenders, pages[1+watched].mayLackSenders = true, true
	r.checkPage("the page that has watched", pages[0], ids, stories)
	for at, page := range pages[1:] {
		r.checkPage(fmt.Sprint("the page of peer ", at), page, ids, stories)
	}
}

// checkReplay demands that the replay shows all that the stories do.
func (r *drawnRun) checkReplay(runner pageRunner, stories []story.Story) {
	file := filepath.Join(r.dir, "replay.html")
	r.must("report --html", file)
	pages := runner.open(file)
	page := pages[len(pages)-1]

	var names []string
	for i := range r.peers() {
		names = append(names, fmt.Sprint("peer ", i))
	}
	r.checkPage("the replay", page, names, stories)

	for _, s := range stories {
		b := page.Blocks[s.Height]
		members := len(slices.DeleteFunc(slices.Clone(s.Peers), func(p story.Peer) bool { return !p.Member }))
		if b.Reach.On != members || b.Reach.Of != members {
			r.t.Errorf("block %d: the replay counts %+v, the story %d members", s.Height, b.Reach, members)
		}

		for _, p := range s.Peers {
			part := b.partOf(names[p.Peer])
			if part.WasMember == nil || (part.FinalMs == nil) != (p.Accepted == nil) {
				r.t.Errorf("block %d: the replay has %s, the story %s", s.Height, asJSON(part), asJSON(p))
			}
		}
	}
}

// checkPage compares what a page shows with the stories. The page knows the peers by the given names.
func (r *drawnRun) checkPage(title string, page shownPage, names []string, stories []story.Story) {
	for height, b := range page.Blocks {
		s, h := stories[height-1], r.headers[height-1]
		if !strings.HasPrefix(h.id, b.ID) || b.Producer != names[h.producer] {
			r.t.Errorf("block %d: %s has %s by %s, the header %+v", height, title, b.ID, b.Producer, h)
		}

		s.Peers = slices.Clone(s.Peers)
		for i, p := range s.Peers {
			part, cell := b.partOf(names[i]), b.Cells[names[i]]
			if page.mayLackSenders && part.Sender == "" {
				p.From = nil
			}
			isCellRight := cell == p.Via.String() || part.FinalMs == nil && cell != "missing" && !slices.Contains(web.Ways, cell)
			if !agrees(part, p, names) || !isCellRight {
				r.t.Errorf("block %d: %s has %s in the cell %q, the story %s", height, title, asJSON(part), cell, asJSON(p))
			}
			if part.FinalMs == nil {
				s.Peers[i].Accepted = nil
			}
		}
		if want := deliveries(s); !slices.EqualFunc(b.Times, want, isNear) {
			r.t.Errorf("block %d: %s counts the times %v, want %v", height, title, b.Times, want)
		}
	}
}

// agrees reports whether all that a page knows of a peer's part is as in the story.
func agrees(part shownPart, p story.Peer, names []string) bool {
	if part.WasMember != nil && *part.WasMember != p.Member {
		return false
	}
	if part.FinalMs == nil {
		return cmp.Or(part.Way, p.Via.String()) == p.Via.String()
	}

	sender := ""
	if p.From != nil {
		sender = names[*p.From]
	}
	isSame := func(shown *float64, told *story.Millis) bool {
		return shown != nil && told != nil && isNear(*shown, float64(*told))
	}
	hasTimes := isSame(part.ArrivedMs, p.Arrived) && isSame(part.FinalMs, p.Accepted)
	return part.Way == p.Via.String() && part.Sender == sender && part.WasMember != nil && hasTimes
}
