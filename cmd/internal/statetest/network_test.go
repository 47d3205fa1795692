package statetest

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"grapevine/api"
	"grapevine/block/sig"
	"grapevine/cmd/internal/cli/clitest"
	"grapevine/genesis"
	"grapevine/internal/files/homefile"
	"grapevine/internal/test/testkit"
	"grapevine/testnet/local"
)

var (
	peerProgram = clitest.Program{Name: "peer", Package: "../../peer"}
	kvstore     = clitest.Program{Name: "kvstore", Package: "../../../examples/kvstore"}
	must        = testkit.NoError
)

const (
	pollInterval = 20 * time.Millisecond
	lifetime     = 20 // of a transaction, in blocks
)

// setup describes a network.
type setup struct {
	orderers, members int
	older             int           // how many of the first peers run the program of the flag -older
	inMemory          bool          // the application is examples/kvstore, and no diskStore
	ballast           int64         // of the diskStore
	interval          time.Duration // of snapshots; 0: a second
	patience          time.Duration // of each wait, if a benchmark needs more than testkit.Deadline
}

type network struct {
	setup
	t      *testing.T
	ctx    context.Context // a signal ends it, so that the processes and files are removed
	dir    string
	peers  []*peer
	height uint64 // of the last commit
}

// newNetwork starts a network whose first block sets the key k to "right".
func newNetwork(t *testing.T, s setup) *network {
	s.interval = cmp.Or(s.interval, time.Second)
	s.patience = max(s.patience, testkit.Deadline())
	ctx, stop := signal.NotifyContext(t.Context(), os.Interrupt, syscall.SIGTERM)
	t.Cleanup(stop)
	n := &network{setup: s, t: t, ctx: ctx, dir: testkit.Must(os.MkdirTemp("", "state"))} // t.TempDir is too long for a socket
	t.Cleanup(func() { os.RemoveAll(n.dir) })

	definition := []string{"--max-lifetime", fmt.Sprint(lifetime)}
	for i := range s.orderers + s.members {
		if p := n.newPeer(); i > 0 && i < s.orderers {
			definition = append(definition, "--orderer", p.id)
		}
	}
	n.peers[0].launch(definition...)
	for _, p := range n.peers[1:] {
		p.join()
	}

	n.peers[0].commit("set k right")
	n.wantValueEverywhere("k", "right")
	return n
}

// newPeer adds a peer that has only its identity.
func (n *network) newPeer() *peer {
	p := &peer{network: n, name: fmt.Sprint("peer-", len(n.peers)), program: peerProgram.Path(n.t)}
	if len(n.peers) < n.older {
		p.program = *olderProgram
	}
	testkit.PrintOnFailure(n.t, p.name, p.node.log.String)
	testkit.PrintOnFailure(n.t, p.name+"'s application", p.app.log.String)
	p.home = filepath.Join(n.dir, p.name)
	p.appDir = p.home + "-app"
	p.socket = "unix://" + p.home + ".sock"
	ports := testkit.Must(local.FreePorts(2))
	p.port = ports[0]
	p.client = api.Dial(fmt.Sprint("127.0.0.1:", ports[1]))
	n.t.Cleanup(func() {
		p.client.Close()
		p.node.end(os.Kill)
		p.app.end(os.Kill)
	})

	p.do("key", "new", "--home", p.home)
	p.id = genesis.PeerID(testkit.Must(sig.LoadKey(filepath.Join(p.home, homefile.Key))).Public())
	n.peers = append(n.peers, p)
	return p
}

func (n *network) genesisPath() string { return filepath.Join(n.peers[0].home, homefile.Genesis) }

func (p *peer) join() { p.launch("--genesis", p.genesisPath()) }

// launch completes the home, and starts the application and the peer.
func (p *peer) launch(definition ...string) {
	args := []string{"init", "--home", p.home, "--api", p.client.Addr(), "--listen", p.address(), "--app", p.socket}
	if p.program != *olderProgram {
		args = append(args, "--snapshot-interval", p.interval.String())
	}
	p.do(append(args, definition...)...)
	p.startApp()
	p.start()
}

func (n *network) wantValueEverywhere(key, want string) {
	n.t.Helper()
	for _, p := range n.peers {
		p.wantValue(key, want)
	}
}

// beginPeriod commits a block in a later period than the last one, so that a snapshot follows it.
func (p *peer) beginPeriod() {
	time.Sleep(time.Until(time.Now().Truncate(p.interval).Add(p.interval + pollInterval)))
	p.commit("set period begun")
}

// snapshot has the peers of this release take a snapshot, and waits for their certificates.
func (n *network) snapshot() {
	n.t.Helper()
	n.peers[0].beginPeriod()
	for _, p := range n.peers[n.older:] {
		p.await("the snapshot is certified", func(s *status) bool { return s.App.Snapshots.GetHeight() == n.height })
	}
}

// newPrunedNetwork starts a network in which no peer has the block that has set the key k.
func newPrunedNetwork(t *testing.T, s setup) *network {
	n := newNetwork(t, s)
	for _, p := range n.peers { // a start begins a new file of the ledger
		p.stop()
	}
	for _, p := range n.peers {
		p.start()
	}
	for range lifetime + 5 {
		n.peers[0].commit("set filler " + strings.Repeat("x", 5000))
	}
	n.snapshot()
	n.snapshot()

	for _, p := range n.peers {
		p.await("it has pruned", func(s *status) bool {
			p.do("ledger", "prune", fmt.Sprint(lifetime), "--api", p.client.Addr())
			return s.Base > 1
		})
	}
	return n
}

// wantWorking checks that the peer has the state, and that all peers agree after its next transaction.
func (p *peer) wantWorking() {
	p.t.Helper()
	p.wantValue("k", "right")
	p.commit("set last " + p.name)
	p.wantValueEverywhere("last", p.name)

	want := p.awaitReady().App.Hash
	for _, other := range p.peers {
		other.await("it has the hash "+want, func(s *status) bool { return s.App.Hash == want })
	}
}
