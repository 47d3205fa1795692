package browser

import (
	"encoding/json"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"grapevine/internal/test/testkit"
	"grapevine/testnet/local"
)

// story is the output of peer testnet story.
type story struct {
	Height   int
	Producer int
	Peers    []storyPeer
}

type storyPeer struct {
	Peer    int
	Via     string
	From    int
	Arrived float64 `json:"arrived_ms"`
	Final   float64 `json:"accepted_ms"`
}

// picture is what testdata/picture.js sees.
type picture struct {
	Looks []string // by peer, such as "arrived push"
	Moves []move
}

type move struct {
	Way      string
	From, To int
	Travels  bool // it has not arrived yet
}

// margin is by how many milliseconds the page and the story may differ.
const margin = 1.0

// TestEachMoveAgreesWithTheStory has four orderers make a block while a fifth peer is down, so that no push can reach that peer.
// Without catch-up, it has to pull the block when it returns.
func TestEachMoveAgreesWithTheStory(t *testing.T) {
	if os.Getenv("GRAPEVINE_BROWSER") == "" {
		t.Skip("scripts/test.sh browser runs it")
	}
	const peers, missed = 5, 4
	n := prepareTestnet(t)
	n.do(t, "up", "-n", fmt.Sprint(peers), "--orderers", "4", "--latency", "20ms", "--fanout", "3", "--catchup=false", "--timeout", patience.String())
	n.Network = testkit.Must(local.Open(n.dir))
	for _, peer := range n.Peers {
		testkit.PrintFileOnFailure(t, peer.Log())
	}

	n.do(t, "stop", fmt.Sprint(missed))
	n.commit(t, 1)
	n.do(t, "start", fmt.Sprint(missed), "--timeout", patience.String())
	n.awaitReport(t, 1, peers)
	s := n.story(t, 1)
	if via := s.Peers[missed].Via; via != "pull" {
		t.Fatalf("peer %d has the block by %s, want pull", missed, via)
	}

	file := filepath.Join(t.TempDir(), "spread.html")
	n.do(t, "report", "--html", file)
	p := openPage(t)
	p.resize(t, 1280, 1400)
	for name, address := range map[string]string{"live": "http://" + n.Peers[1].API + "/", "replay": fileURL(file)} {
		t.Run(name, func(t *testing.T) {
			p.visit(t, address)
			p.run(t, read(t, "testdata/picture.js")+";0", nil)
			p.awaitText(t, "#block-legend", "pull")
			p.await(t, `document.querySelectorAll("#block-line .name:not(.soft)").length === 5`)
			playsToTheEnd(t, p, s)
			for _, peer := range s.Peers {
				changesOnTime(t, p, s, peer)
			}
		})
	}
	p.wantNoTrouble(t)
}

func (n testnet) story(t *testing.T, height int) (s story) {
	t.Helper()
	out, err := n.command(t, "story", fmt.Sprint(height), "-o", "json").Output()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	if err := json.Unmarshal(out, &s); err != nil {
		t.Fatal(err)
	}
	return s
}

// playsToTheEnd lets the block play by itself. It has to end with the moves of the story, and no others.
func playsToTheEnd(t *testing.T, p *page, s story) {
	p.awaitText(t, "#block-tally", "final at 5 of 5")
	p.awaitText(t, "#block-play", "Play")

	var got picture
	p.run(t, "readPicture()", &got)
	if len(got.Moves) != len(s.Peers)-1 {
		t.Errorf("the picture has the moves %+v, want one to each receiver", got.Moves)
	}
	for _, peer := range s.Peers {
		want := move{Way: peer.Via, From: peer.From, To: peer.Peer}
		if peer.Peer != s.Producer && !slices.Contains(got.Moves, want) {
			t.Errorf("the picture has the moves %+v, and not %+v", got.Moves, want)
		}
	}
}

// changesOnTime looks at a peer, and at the move to it, just before and after each of its times in the story.
func changesOnTime(t *testing.T, p *page, s story, peer storyPeer) {
	at := func(ms float64) (got picture) {
		p.run(t, fmt.Sprintf("pictureAt(%d, %f)", s.Height, max(ms, 0)), &got)
		return got
	}
	wantLook := func(ms float64, looks ...string) {
		look := at(ms).Looks[peer.Peer]
		if !slices.Contains(looks, strings.TrimSuffix(look, " "+peer.Via)) {
			t.Errorf("at %.1f ms, peer %d looks %q, want one of %q: the story has %+v", ms, peer.Peer, look, looks, peer)
		}
	}

	wantLook(peer.Arrived+margin, "arrived", "final")
	wantLook(peer.Final-margin, "waiting", "arrived")
	wantLook(peer.Final+margin, "final")
	if peer.Peer == s.Producer {
		return
	}
	wantLook(peer.Arrived-margin, "waiting")

	want := move{Way: peer.Via, From: peer.From, To: peer.Peer}
	if moves := at(peer.Arrived + margin).Moves; !slices.Contains(moves, want) {
		t.Errorf("after %.1f ms, the moves are %+v, want %+v among them", peer.Arrived, moves, want)
	}

	// A peer may announce a block before it has all of it, and both may then complete it at once.
	want.Travels = true
	isInstant := math.Abs(peer.Arrived-s.Peers[peer.From].Arrived) < 2*margin
	if moves := at(peer.Arrived - margin).Moves; !isInstant && !slices.Contains(moves, want) {
		t.Errorf("before %.1f ms, the moves are %+v, want %+v among them", peer.Arrived, moves, want)
	}
}
