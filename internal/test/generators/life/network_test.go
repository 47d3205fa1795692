package life

import (
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"grapevine/block/sig"
	"grapevine/genesis"
	"grapevine/internal/home/witness"
	"grapevine/internal/hooks/ledgerhook"
	"grapevine/internal/test/generators/explore"
	"grapevine/internal/test/simlinks"
	"grapevine/ledger"
	"grapevine/ordering"
)

// maxPeers is the limit for newcomers. A network that begins with as many peers can get one more.
const maxPeers = 7

// network is the peers of a life, and their links. Only the goroutine of the life changes it.
type network struct {
	t       *testing.T
	seed    uint64
	setup   setup
	genesis *genesis.Genesis
	began   time.Time
	links   *simlinks.Network
	cuts    sync.Map // its keys are the routes that lose all packets
	history history
	clients *clients
	isUp    atomic.Bool // all peers have been ready once

	retired    []string // the IDs of the members that were replaced
	smallDisks sync.Map // the bytes that the journal may take, by the directory of a home on a small disk

	// These are for lives with mishaps.
	unreadable   unreadable
	rooms        sync.Map      // the bytes that snapshots may take, by the directory of a home with a tight disk
	archives     []span        // the blocks that the operators have exported
	faultyBlock  atomic.Uint64 // the height that an orderer executes wrongly; zero: none
	misjudgement string        // a status that has called a right replica diverged

	mu    sync.Mutex
	all   []*peer // guarded by mu
	hosts []*peer // guarded by mu; by host number, from 1 on; also former addresses
}

func newNetwork(t *testing.T, seed uint64, s setup) *network {
	w := &network{t: t, seed: seed, setup: s, genesis: newGenesis(t, s), began: time.Now()}
	w.history.init(w)
	ledgerhook.DiskSpace = w.diskSpace
	w.links = simlinks.New(
		func(from, to int) time.Duration { return w.peerAt(from).latency + w.peerAt(to).latency },
		w.isLost,
	)
	for i := range s.Peers {
		p := w.addPeer(variant(i, s.Keeps...))
		if i >= s.FirstOrderer && i < s.FirstOrderer+s.Orderers { // as peer init does
			w.must(ordering.CreateLock(filepath.Join(p.home.dir, "orderer.lock"), w.genesis.ID()))
		}
	}
	w.anchor().keep = ledger.Keep{Blocks: s.AnchorKeep}
	w.peers()[s.FirstOrderer+s.Orderers-1].disconnectFor(time.Duration(s.LateSeconds) * time.Second)
	for _, p := range w.peers() {
		p.start()
	}
	w.clients = startClients(w)
	return w
}

// isLost reports whether a packet is dropped.
func (w *network) isLost(source, destination net.Addr, _ int) bool {
	if simlinks.Host(destination) == nowhere {
		return true
	}
	from, to := w.peerAt(simlinks.Host(source)), w.peerAt(simlinks.Host(destination))
	_, isCut := w.cuts.Load(route{from, to})
	return isCut || !from.isConnected() || !to.isConnected()
}

func peerKey(number int) sig.Key { return sig.NewKey([32]byte{1, byte(number)}) }

func newGenesis(t *testing.T, s setup) *genesis.Genesis {
	var ids []string
	for i := range s.Peers {
		ids = append(ids, genesis.PeerID(peerKey(i).Public()))
	}
	orderers := ids[s.FirstOrderer:][:s.Orderers]
	g := genesis.Genesis{
		ChainID: "life", Ordering: genesis.Ordering{Type: "solo", Orderer: orderers[0]}, Admission: genesis.Admission{Type: "open"},
		Administrators: genesis.Administrators{Keys: []string{genesis.PeerID(administrators[0].Public())}, Threshold: 1},
		Limits:         genesis.Limits{MaxLifetime: s.Lifetime},
	}
	if len(orderers) > 1 {
		g.Ordering = genesis.Ordering{Type: "raft", Orderers: genesis.NewPeerList(orderers...)}
	}
	if s.BFT {
		g.Ordering.Type = "bft"
	}
	if s.Permissioned {
		g.Admission = genesis.Admission{Type: "list", Peers: slices.Concat(ids[:s.FirstOrderer], ids[s.FirstOrderer+s.Orderers:])}
	}
	if s.Writers {
		g.Writers = []string{genesis.PeerID(clientKey.Public()), genesis.PeerID(guestKey.Public())}
	}
	if s.Coded {
		g.Coding = genesis.ReedSolomon
	}
	complete, err := genesis.New(g)
	if err != nil {
		t.Fatal(err)
	}
	return complete
}

// addPeer adds a peer with a new home. It does not start it.
func (w *network) addPeer(keep string) *peer {
	number := len(w.peers())
	p := &peer{
		w: w, number: number, key: peerKey(number), keep: w.parseKeep(keep), home: w.newHome(), app: w.newApp(number),
		latency: time.Duration(variant(number, w.setup.LatencyMillis...)) * time.Millisecond,
	}
	w.must(witness.Write(p.home.dir, p.key.Public()))
	w.giveNewAddress(p)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.all = append(w.all, p)
	return p
}

func (w *network) giveNewAddress(p *peer) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.hosts = append(w.hosts, p)
	p.host = len(w.hosts)
}

func (w *network) peers() []*peer {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.all)
}

// admitted returns the peers that the current rules admit.
func (w *network) admitted() []*peer {
	r := w.anchor().rules()
	return slices.DeleteFunc(w.peers(), func(p *peer) bool { return !r.Admits(p.key.Public()) })
}

func (w *network) anchor() *peer { return w.peers()[0] }

func (w *network) peerAt(host int) *peer {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.hosts[host-1]
}

func (w *network) killAll() {
	var killing sync.WaitGroup
	for _, p := range w.peers() {
		killing.Go(p.kill)
	}
	killing.Wait()
}

// end checks that all peers start once more, and stops everything. The bubble fails the test if a goroutine remains.
func (w *network) end() {
	w.clients.stop()
	w.killAll()
	for _, p := range w.peers() {
		p.disconnectFor(time.Hour)
		p.start()
	}
	time.Sleep(time.Second)
	for _, p := range w.peers() {
		w.history.checkLedger(p)
	}
	explore.Count("blocks", int(w.anchor().height()))
	explore.Count("markers", w.history.markers())
	explore.Count("seconds", int(time.Since(w.began).Seconds()))
	w.killAll()
	w.links.Close()
}

func (w *network) parseKeep(text string) ledger.Keep {
	keep, err := ledger.ParseKeep(text)
	w.must(err)
	return keep
}

// must ends the life after an error of the generator itself.
func (w *network) must(err error) {
	if err != nil {
		panic(err)
	}
}

func (w *network) logf(format string, args ...any) {
	fmt.Printf("%8.3f %s\n", time.Since(w.began).Seconds(), fmt.Sprintf(format, args...))
}

// fail reports a finding with the state of all peers, and ends the process.
func (w *network) fail(kind, format string, args ...any) {
	var states strings.Builder
	for _, p := range w.peers() {
		states.WriteString("\n" + p.describe())
	}
	explore.Fail(kind, "at %.3f s: %s%s", time.Since(w.began).Seconds(), fmt.Sprintf(format, args...), &states)
}
