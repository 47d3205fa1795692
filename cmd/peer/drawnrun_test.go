package main

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"grapevine/cmd/internal/cli"
	"grapevine/cmd/internal/cli/clitest"
	"grapevine/internal/test/testkit"
	"grapevine/testnet/local"
)

// drawnRun is a testnet of real peers whose settings and events follow from a seed. It records the truth with which the views are compared.
type drawnRun struct {
	testnet
	t        *testing.T
	rng      *rand.Rand
	orderers int
	sent     int // number of transactions

	headers  []header          // by height, from 1
	newcomer period            // in which the last peer first started
	started  map[int]time.Time // by peer: a time just before its last start, unless it has run from the beginning
}

type period struct{ from, to time.Time }

// header is what a block's header says.
type header struct {
	id       string
	made     time.Time
	producer int
}

// firstPeers is the number of peers with which a drawn run begins.
const firstPeers = 5

// newDrawnRun starts the testnet. Twelve consecutive seeds have each mode with one orderer and with four.
func newDrawnRun(t *testing.T, seed uint64) *drawnRun {
	r := &drawnRun{t: t, rng: rand.New(rand.NewPCG(seed, 0)), started: map[int]time.Time{}}
	r.orderers = []int{1, 4, 4, 4}[seed%4]
	flags := []string{
		"--mode", []string{"pull", "push-pull", "push"}[seed%3],
		"--orderers", strconv.Itoa(r.orderers),
		"--fanout", strconv.Itoa([]int{0, 2, 3}[r.rng.IntN(3)]),
		"--latency", fmt.Sprint(10+r.rng.IntN(40), "ms"),
		"--log-gossip=" + strconv.FormatBool(r.rng.IntN(2) == 0),
		"--pull-every", "200ms", "--block-max-txs", "1", "--keep", "2",
	}
	t.Log(flags)
	r.testnet = newTestnet(t, firstPeers, flags...)
	return r
}

func (r *drawnRun) peers() []local.Peer { return testkit.Must(local.Open(r.dir)).Peers }

// must runs a command of peer testnet, and returns its output.
func (r *drawnRun) must(args ...any) string {
	r.t.Helper()
	var words []string
	for _, arg := range args {
		if text := fmt.Sprint(arg); filepath.IsAbs(text) { // it may have spaces
			words = append(words, text)
		} else {
			words = append(words, strings.Fields(text)...)
		}
	}
	if words[0] != "story" {
		r.t.Log(time.Now().Format(time.TimeOnly), words)
	}
	return r.do(r.t, words...).Want(r.t, cli.ExitOK).Out
}

// play makes each kind of event happen once, in a drawn order.
func (r *drawnRun) play() {
	events := []func(){r.changeLeader, r.addNewcomer, r.cutOne, r.killOne, r.restartAndPrune}
	r.rng.Shuffle(len(events), func(i, j int) { events[i], events[j] = events[j], events[i] })

	r.commit(0)
	for _, event := range events {
		event()
	}
	r.commit(0)
}

// commit submits a few transactions, waits until all peers in reach have them, and records the new headers at one of those peers.
func (r *drawnRun) commit(witness int) {
	r.t.Helper()
	var lines strings.Builder
	for range 1 + r.rng.IntN(3) {
		r.sent++
		fmt.Fprintln(&lines, r.sent)
	}
	file := filepath.Join(r.dir, "lines.txt")
	clitest.Write(r.t, lines.String(), file)
	r.must("submit", file, "--wait --timeout", hang)

	peers := r.peers()
	for tip := r.status(witness).Height; uint64(len(r.headers)) < tip; {
		var b struct {
			Header struct{ ID, Time, Producer string }
		}
		r.ask(witness, &b, "block", "get", strconv.Itoa(len(r.headers)+1))

		h := header{id: b.Header.ID, made: testkit.Must(time.Parse(time.RFC3339Nano, b.Header.Time)), producer: -1}
		for _, p := range peers {
			if p.ID == ordererText(b.Header.Producer) {
				h.producer = p.Index
			}
		}
		r.headers = append(r.headers, h)
	}
}

// ask runs a command at a peer, and decodes its output.
func (r *drawnRun) ask(at int, into any, args ...string) {
	r.t.Helper()
	out := peer(r.t, append(args, "--api", r.peers()[at].API, "-o", "json")...).Want(r.t, cli.ExitOK).Out
	testkit.NoError(r.t, json.Unmarshal([]byte(out), into))
}

type ledgerStatus struct{ Height, Base uint64 }

func (r *drawnRun) status(at int) (s ledgerStatus) {
	r.t.Helper()
	r.ask(at, &s, "status")
	return s
}

// bystander draws a peer without which the chain goes on, and returns it with another peer.
func (r *drawnRun) bystander() (victim, witness int) {
	witness = r.headers[len(r.headers)-1].producer
	return (witness + 1 + r.rng.IntN(firstPeers-1)) % firstPeers, witness
}

func (r *drawnRun) start(peer int) {
	r.started[peer] = time.Now()
	r.must("start", peer, "--timeout", hang)
}

func (r *drawnRun) changeLeader() {
	if r.orderers == 1 {
		return
	}
	leader := r.headers[len(r.headers)-1].producer
	r.must("stop", leader)
	r.commit((leader + 1) % firstPeers)
	r.start(leader)
}

func (r *drawnRun) addNewcomer() {
	r.newcomer.from = time.Now()
	r.must("add --timeout", hang)
	r.newcomer.to = time.Now()
	r.commit(0)
}

func (r *drawnRun) cutOne() {
	victim, witness := r.bystander()
	r.must("cut", victim)
	r.commit(witness)
	r.must("heal")
	r.commit(witness)
}

func (r *drawnRun) killOne() {
	victim, witness := r.bystander()
	r.must("kill", victim)
	r.commit(witness)
	r.start(victim)
}

// restartAndPrune restarts all peers, since a start begins a new file of blocks, and only whole files are pruned.
func (r *drawnRun) restartAndPrune() {
	r.must("down")
	for _, p := range r.peers() {
		r.started[p.Index] = time.Now()
	}
	r.must("up --timeout", hang)
	before := len(r.headers)
	for len(r.headers) < before+3 {
		r.commit(0)
	}

	// If all have pruned, a later newcomer begins at a snapshot.
	pruners := r.rng.Perm(firstPeers)[:[]int{1, firstPeers}[r.rng.IntN(2)]]
	for _, i := range pruners {
		var ignored any
		r.ask(i, &ignored, "ledger", "prune", "2")
		if r.status(i).Base == 1 {
			r.t.Fatalf("peer %d has pruned nothing", i)
		}
	}
}
