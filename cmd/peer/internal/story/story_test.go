package story

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/internal/text/actionlog"
	"grapevine/testnet/local"
)

func at(ms int) time.Time { return time.Unix(1_000_000, 0).Add(time.Duration(ms) * time.Millisecond) }

func line(ms int, message, attrs string) string {
	return fmt.Sprintf(`{"time":%q,"level":"INFO","msg":%q,%s}`+"\n", at(ms).Format(time.RFC3339Nano), message, attrs)
}

// ours begins the attributes of a gossip line about the tests' block.
const ours = `"height":5,"id":"ab000000",`

func accepted(ms int, via, from string, hop int) string {
	const attrs = `"height":5,"id":"%s","txs":1,"via":%q,"from":%q,"hop":%d,"latency":%d`
	return line(ms, "block accepted", fmt.Sprintf(attrs, block.ID{0xab}, via, from, hop, int64(ms)*1e6))
}

// wantStory compares the story of block 5, from the count of peers on. The peers have the IDs p0, p1 and so on.
func wantStory(t *testing.T, logs []string, actions []actionlog.Action, want string) {
	t.Helper()
	var peers []local.Peer
	for i, log := range logs {
		p := local.Peer{Index: i, ID: fmt.Sprint("p", i), Home: t.TempDir()}
		peers = append(peers, p)
		if err := os.WriteFile(p.Log(), []byte(log), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	dir := t.TempDir()
	for _, a := range actions {
		if err := actionlog.Record(dir, a); err != nil {
			t.Fatal(err)
		}
	}

	s, err := Read(dir, peers, 5)
	if err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	if err := s.Write(&out); err != nil {
		t.Fatal(err)
	}

	_, got, _ := strings.Cut(out.String(), "has reached ")
	if got != want+"\n" {
		t.Errorf("got:\n%s\nwant:\n%s", got, want)
	}
}

func TestStoryNamesThePullThatRepairedAMiss(t *testing.T) {
	start := line(-900, "node started", `"height":4,"log_gossip":true`)
	wantStory(t, []string{
		start + line(-500, "block pushed", `"height":5,"id":"0f000000","to":["p3"]`) + // a proposal that has lost
			line(1, "block pushed", ours+`"to":["p2","p1"]`) +
			strings.Replace(accepted(2, "own", "", 0), `"latency":2000000`, `"latency":0`, 1), // written late
		start + line(50, "block pushed", ours+`"to":["p2","p4","p5"]`) + accepted(51, "push", "p0", 0),
		start + accepted(55, "push", "p0", 0) + line(100, "duplicate push", ours+`"from":"p1"`) +
			"panic: no JSON\n" + line(900, "node started", `"log_gossip":false`) + accepted(990, "pull", "p1", 1),
		start + line(300, "pull sent", `"to":"p1","reason":"gap","tip":4,"known":[6,7]`) +
			line(310, "pull sent", `"to":"p2","reason":"periodic","tip":4,"known":[6,7]`) +
			line(400, "pull answered", ours+`"from":"p1"`) +
			line(410, "pull answered", ours+`"from":"p2","duplicate":true`) + accepted(420, "pull", "p1", 1),
		start,
		start + accepted(70, "catch-up", "p2", 0),
	}, nil, `5 of 6 peers
PEER          VIA       FINAL   PUSHED  TO     DUPLICATES FROM
peer 0        own       0.0 ms  1.0 ms  1 2
├─ peer 1     push      51 ms   50 ms   2 4 5
│  └─ peer 3  pull      420 ms
└─ peer 2     push      55 ms                  1
   └─ peer 5  catch-up  70 ms
Push missed peer 3: nobody chose it. Its pull for a gap at 300 ms (tip 4, known 6 7) brought the block.
Push missed peer 4, although peer 1 chose it. It has not accepted the block.
Peer 5 was chosen by peer 1. Catch-up came first.`)
}

func TestStoryExplainsAbsencesWithoutTheGossipLog(t *testing.T) {
	wantStory(t, []string{
		line(-900, "node started", `"height":4,"log_gossip":false`) + accepted(2, "own", "", 0),
		accepted(21_000, "catch-up", "p0", 0),
		line(-900, "node started", `"height":4`),
		accepted(3100, "push", "p0", 0),
		accepted(500, "pull", "p0", 0),
		line(30_000, "node started", `"height":0`),
	}, []actionlog.Action{
		{Time: at(-90), Kind: actionlog.Cut, Peers: []int{1}, Sides: [][]int{{0, 2, 3, 4}, {1}}},
		{Time: at(-80), Kind: actionlog.Kill, Peers: []int{2, 4}},
		{Time: at(-70), Kind: actionlog.Start, Peers: []int{4}},
		{Time: at(-60), Kind: actionlog.Pause, Peers: []int{3}},
		{Time: at(3000), Kind: actionlog.Resume, Peers: []int{3}},
		{Time: at(20_000), Kind: actionlog.Heal, Peers: []int{1}, Sides: [][]int{{0, 1, 2, 3, 4}}},
		{Time: at(30_000), Kind: actionlog.Add, Peers: []int{5}},
	}, `4 of 5 peers
PEER       VIA       FINAL
peer 0     own       2.0 ms
├─ peer 4  pull      500 ms
├─ peer 3  push      3.1 s
└─ peer 1  catch-up  21 s
Push missed peer 1: it was cut off until 20 s. Catch-up brought the block.
Push missed peer 2: it was down. It has not accepted the block.
Peer 3 was paused until 3.0 s, and got the push late.
Push missed peer 4. A pull brought the block.
Peer 5 was not a member until 30 s. It has not accepted the block.
`+gossipHint)
}

// Peers 0 and 2 were killed between their push and their acceptance.
func TestStoryShowsCyclesAndForks(t *testing.T) {
	wantStory(t, []string{
		accepted(900, "catch-up", "p1", 0),
		accepted(50, "push", "p0", 0),
		accepted(800, "catch-up", "p3", 0),
		accepted(100, "push", "p2", 1),
		strings.Replace(accepted(60, "push", "p0", 0), "ab00", "cd00", 1),
	}, nil, `4 of 5 peers
PEER       VIA                   FINAL
peer 0     catch-up from peer 1  900 ms
└─ peer 1  push                  50 ms
peer 2     catch-up from peer 3  800 ms
└─ peer 3  push                  100 ms
Push missed peer 2. Catch-up brought the block.
Push missed peer 4. It has accepted ANOTHER block, cd000000: see peer testnet report.`)
}

func TestStorySaysOnceThatPushIsOff(t *testing.T) {
	start := line(-900, "node started", `"height":4,"mode":"push"`) + line(-500, "gossip changed", `"mode":"pull"`)
	wantStory(t, []string{
		start + accepted(2, "own", "", 0),
		start + accepted(300, "pull", "p0", 0),
		start + accepted(400, "pull", "p0", 0),
	}, nil, `3 of 3 peers
PEER       VIA   FINAL
peer 0     own   2.0 ms
├─ peer 1  pull  300 ms
└─ peer 2  pull  400 ms
Push is off: the mode is pull.`)
}

func TestStoryBlamesNobodyForATruncatedLog(t *testing.T) {
	start := line(-900, "node started", `"height":4,"mode":"push","log_gossip":true`)
	wantStory(t, []string{
		start + line(1, "block pushed", ours+`"to":["p1","p2"]`) + accepted(2, "own", "", 0),
		"",
		line(9000, "node started", `"height":7`),
		start + accepted(400, "pull", "p0", 0), // peer 1 or 2 may have chosen it
	}, nil, `at least 3 of 4 peers
PEER       VIA   FINAL   PUSHED  TO   DUPLICATES FROM
peer 0     own   2.0 ms  1.0 ms  1 2
└─ peer 3  pull  400 ms
The way to peer 1 is unknown: its log mentions no height: it was truncated, or log_level is above info.
The way to peer 2 is unknown: its log begins later: it was truncated, or an older file is gone.
Push missed peer 3. A pull brought the block.`)
}

func TestStoryShowsBothTimesAndTheProducerOfTheHeader(t *testing.T) {
	sealed := func(arrivedMs int, line string) string {
		return strings.Replace(line, "}", fmt.Sprintf(`,"producer":"p1","arrived":%d}`, int64(arrivedMs)*1e6), 1)
	}
	wantStory(t, []string{
		sealed(104, accepted(238, "push", "p2", 1)),
		sealed(1, accepted(243, "own", "", 0)),
		sealed(52, accepted(240, "push", "p1", 0)),
		accepted(239, "own", "", 0), // an older release
	}, nil, `4 of 4 peers
PEER          VIA      ARRIVED  FINAL
peer 1        own      1.0 ms   243 ms
└─ peer 2     push     52 ms    240 ms
   └─ peer 0  push     104 ms   238 ms
peer 3        unknown           239 ms
The way to peer 3 is unknown: its orderer spread the block again, and its log does not say how it had got it.`)
}

func TestStoryBlamesNoPushForANewLeadersFirstBlock(t *testing.T) {
	replaced := func(height int, leader string) string {
		return line(-5, "the orderers replace their leader", fmt.Sprintf(`"height":%d,"leader":%q`, height, leader))
	}
	wantStory(t, []string{
		replaced(5, "p0") + accepted(20, "own", "", 0),
		replaced(5, "p0") + accepted(160, "pull", "p0", 0),
		line(-5, "the orderers have a leader", `"height":4,"leader":"p0","term":3`) + accepted(170, "pull", "p0", 0),
		replaced(5, "p0") + accepted(180, "push", "p0", 0),
		replaced(4, "p0") + accepted(190, "pull", "p0", 0),
		replaced(5, "p1") + accepted(200, "pull", "p0", 0),
		line(-5, "the orderers have a leader", `"height":4,"leader":"p0"`) + accepted(210, "pull", "p0", 0),
	}, nil, `7 of 7 peers
PEER       VIA   FINAL
peer 0     own   20 ms
├─ peer 1  pull  160 ms
├─ peer 2  pull  170 ms
├─ peer 3  push  180 ms
├─ peer 4  pull  190 ms
├─ peer 5  pull  200 ms
└─ peer 6  pull  210 ms
Peer 1 is an orderer, and takes a new leader's first block only after its proposal. A pull brought the block.
Peer 2 is an orderer, and takes a new leader's first block only after its proposal. A pull brought the block.
Push missed peer 4. A pull brought the block.
Push missed peer 5. A pull brought the block.
Push missed peer 6. A pull brought the block.`)
}

func TestStoryKnowsThatASkippedBlockNeverArrived(t *testing.T) {
	skips := line(9000, "beginning the chain at a snapshot", `"height":7`)
	wantStory(t, []string{accepted(20, "own", "", 0), skips, skips}, []actionlog.Action{
		{Time: at(8000), Kind: actionlog.Add, Peers: []int{2}},
	}, `1 of 2 peers
PEER    VIA  FINAL
peer 0  own  20 ms
Peer 1 never got the block: it began at a later snapshot.
Peer 2 never got the block: it began at a later snapshot.`)
}
