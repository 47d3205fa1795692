package packets

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"grapevine/dissemination/arrival"
	"grapevine/internal/test/testkit"
	"grapevine/p2p/membership"
	"grapevine/p2p/wire"
	"grapevine/testnet/outcome"
	"grapevine/testnet/scenario"
)

func TestLargeEveryProtocolReachesEverybody(t *testing.T) {
	t.Parallel()
	for _, protocol := range Protocols() {
		t.Run(protocol, func(t *testing.T) {
			p := planned(t, func(s *scenario.Scenario) { s.Peers, s.Load.Blocks, s.Load.Every = 6, 3, seconds(3) })
			o := playing(t, p, protocol)
			judge(t, p, o)
			checkWhole(t, p, o)
			if o.Protocol != protocol || o.World != "packets" || o.Seed != p.Seed || o.Trace != 0 {
				t.Errorf("outcome of %q in %q, seed %d, trace %d", o.Protocol, o.World, o.Seed, o.Trace)
			}
			last := o.Arrivals[len(o.Arrivals)-1].At
			if o.End < last+time.Second || o.End > last+2*time.Second {
				t.Errorf("the run ended at %v, the last block arrived at %v", o.End, last)
			}
		})
	}
}

// Where there are too many for all to be neighbours nodes draw some, and blocks come as well.
func TestSoakDrawnNeighboursAreEnough(t *testing.T) {
	t.Parallel()
	const drawn = 5
	p := planned(t, func(s *scenario.Scenario) {
		s.Peers, s.Settings.Neighbours, s.Load.Blocks, s.Load.Every = 3*drawn, drawn, 4, seconds(20) // a rotation of neighbours in it
	})
	var apart []int
	o := playingWith(t, p, scenario.Grapevine, func(w *world, protocol string) (peerSet, error) {
		k, err := newPeers(w, protocol)
		return counted{k, &apart}, err
	})
	judge(t, p, o)
	checkWhole(t, p, o)
	// Some have half of the others or more: those that all are told of at the start, whoever draws them.
	if least := slices.Min(apart); least < p.Peers {
		t.Errorf("when the blocks were made %d pairs of peers were no neighbours: want %d each time, or this is a full mesh", apart, p.Peers)
	}
}

// counted counts, for each block, the pairs of peers that are no neighbours when it is made.
type counted struct {
	peerSet
	apart *[]int
}

func (c counted) propose(number int) error {
	ns := c.peerSet.(*nodes)
	pairs := len(ns.latest) * (len(ns.latest) - 1)
	for i := range ns.latest {
		pairs -= len(ns.node(i).Neighbours())
	}
	*c.apart = append(*c.apart, pairs/2)
	return c.peerSet.propose(number)
}

// checkWhole wants every block at every peer, at a time and a cost that can be.
func checkWhole(t *testing.T, p *scenario.Plan, o *outcome.Outcome) {
	t.Helper()
	if got, want := len(o.Arrivals), p.Peers*p.Load.Blocks; got != want {
		t.Fatalf("%d arrivals, want %d", got, want)
	}
	bodies := 0
	for i, b := range o.Blocks {
		bodies += b.Bytes
		if want := (p.Load.First + scenario.Duration(i)*p.Load.Every).D(); b.Height != uint64(i+1) || b.Bytes != p.BodyBytes(i) || b.At != want {
			t.Errorf("block %d: height %d, %d bytes, at %v; want %d bytes at %v", i, b.Height, b.Bytes, b.At, p.BodyBytes(i), want)
		}
	}
	for _, d := range o.Deliveries() {
		// Twice the way from the orderer to the peer: through its link and through the peer's.
		least := p.Latency(0, d.Peer) + time.Duration(p.BodyBytes(d.Block))*8*time.Second/time.Duration(p.Link.Down)
		testkit.AtMost(t, "latency of a block", d.Latency, 10*time.Second)
		if d.Latency < least || d.Via == arrival.Own || d.From == d.Peer || d.From < 0 {
			t.Errorf("peer %d has block %d %v after it was made, via %s from %d", d.Peer, d.Height, d.Latency, d.Via, d.From)
		}
	}
	for i, peer := range o.Peers {
		if !peer.Alive || peer.Height != uint64(p.Load.Blocks) || peer.ID != o.Blocks[len(o.Blocks)-1].ID {
			t.Errorf("peer %d is at height %d, alive %v", i, peer.Height, peer.Alive)
		}
		if sent := i == 0; sent && peer.Sent < int64(bodies) || !sent && peer.Received < int64(bodies) {
			t.Errorf("peer %d received %d bytes and sent %d; the blocks have %d", i, peer.Received, peer.Sent, bodies)
		}
	}
	row := o.Row()
	testkit.AtMost(t, "redundancy", row.Redundancy, 8)
	if gossip := strings.HasPrefix(o.Protocol, gossipsub); gossip && row.Duplicates < 0.2 || row.Redundancy < row.Duplicates+1 {
		t.Errorf("redundancy %v, duplicates %v", row.Redundancy, row.Duplicates)
	}
}

func TestLargeWarmPoolsNeedNoBodies(t *testing.T) {
	t.Parallel()
	for _, warm := range []float64{0.5, 1} {
		p := planned(t, func(s *scenario.Scenario) { s.Peers, s.Load.Blocks, s.Load.Warm = 5, 2, scenario.Cycle{warm} })
		o := playing(t, p, grapevine)
		judge(t, p, o)
		// Announcements of 128 transactions take 3 KB, and come from everybody.
		got := float64(o.Row().Redundancy)
		testkit.AtMost(t, "redundancy", got, 1-warm+0.35)
		if got < 1-warm {
			t.Errorf("warm %v: redundancy %v", warm, got)
		}
	}
}

// Those that speak Fabric's gossip have the neighbours that whole nodes have.
func TestMeshIsThatOfWholeNodes(t *testing.T) {
	for _, n := range []int{2, membership.DefaultFullMeshMax, membership.DefaultFullMeshMax + 1, 300} {
		p := planned(t, func(s *scenario.Scenario) { s.Peers = n })
		g := newGossip(&world{plan: p, recorder: &outcome.Recorder{Numbers: map[wire.PeerID]int{}}}, fabricProtocol)
		for i, list := range g.targets {
			if len(list) < min(n-1, membership.DefaultActive) || n <= membership.DefaultFullMeshMax && len(list) != n-1 || n > membership.DefaultFullMeshMax && len(list) > 3*membership.DefaultActive {
				t.Errorf("of %d peers, peer %d has %d neighbours", n, i, len(list))
			}
			for k, j := range list {
				if j == i || slices.Contains(list[:k], j) || !slices.Contains(g.targets[j], i) {
					t.Errorf("of %d peers, %d has %d for a neighbour, itself, twice, or not the other way", n, i, j)
				}
			}
		}
	}
}

func TestLargeUsersSubmit(t *testing.T) {
	t.Parallel()
	p := planned(t, func(s *scenario.Scenario) {
		s.Peers, s.Load.Blocks, s.Load.TxRate = 5, 3, 50
		s.Faults = []scenario.Fault{{Kind: scenario.Cut, Peers: []int{3}, At: seconds(1.5), For: seconds(1)}}
	})
	o := playing(t, p, grapevine)
	judge(t, p, o)
	bytes := 0
	for _, b := range o.Blocks {
		bytes += b.Bytes
	}
	if want := 150 << 10; bytes != want {
		t.Errorf("the blocks have %d bytes, %d were submitted", bytes, want)
	}
	first := o.Blocks[0].At
	testkit.AtMost(t, "time of the first block", first, 2*time.Second)
	if first < time.Second {
		t.Errorf("the first block was made at %v", first)
	}
	// A transaction needs two trips of 20 ms, and the peer that is cut off for a second is the last.
	if f := o.Row().Txs; f.Acknowledged != 150 || f.OwnP50 < 40 || f.OwnP50 > f.AllP50 || f.AllP99 < 1000 || f.Copies < 1 {
		t.Errorf("the transactions' figures are %+v", *f)
	}
}

// GossipSub carries each transaction twice, alone and in its block, and each message comes from several neighbours.
func TestLargeUsersOfGossipSub(t *testing.T) {
	t.Parallel()
	p := planned(t, func(s *scenario.Scenario) { s.Peers, s.Load.Blocks, s.Load.TxRate = 4, 1, 50 })
	o := playing(t, p, gossipsub)
	judge(t, p, o)
	f := o.Row().Txs
	testkit.AtMost(t, "p99 in ms", f.AllP99, 150)
	if f.Acknowledged != 50 || f.AllP50 < 40 || f.Copies < 4 {
		t.Errorf("the transactions' figures are %+v", *f)
	}
}

// Between two transactions the network has nothing to do, and the run is not over.
func TestLargeUsersTakeTheirTime(t *testing.T) {
	p := planned(t, func(s *scenario.Scenario) {
		s.Peers, s.Load.Blocks, s.Load.TxRate, s.Load.TxPeers = 3, 12, 0.25, []int{2}
	})
	o := playing(t, p, grapevine)
	judge(t, p, o)
	if len(o.Blocks) != 3 {
		t.Errorf("%d blocks, want one for each of 3 transactions", len(o.Blocks))
	}
	if len(o.Requests) != 3 || slices.ContainsFunc(o.Requests, func(r outcome.Request) bool { return r.Peer != 2 }) {
		t.Errorf("the requests are %+v, want 3 to peer 2", o.Requests)
	}
}

func TestLargeRefusals(t *testing.T) {
	for want, change := range map[string]func(s *scenario.Scenario) string{
		`protocol "chaos"`:               func(*scenario.Scenario) string { return "chaos" },
		`1001 peers`:                     func(s *scenario.Scenario) string { s.Peers = 1001; return grapevine },
		`membership = "static"`:          func(s *scenario.Scenario) string { s.Membership = scenario.Static; return grapevine },
		`load.tx_rate with protocol "fa`: func(s *scenario.Scenario) string { s.Load.TxRate = 1; return fabricProtocol },
		`which has no transactions: leave it out, or use protocol grapevine`: func(s *scenario.Scenario) string {
			s.Load.TxRate = 1
			return enhanced
		},
		`orderers 4: protocol "fabric" has one orderer`: func(s *scenario.Scenario) string { s.Orderers = 4; return fabricProtocol },
		`load.tx_rate with a crash of peer 0`: func(s *scenario.Scenario) string {
			s.Load.TxRate = 1
			s.Faults = []scenario.Fault{{Kind: scenario.Crash, Peers: []int{0}, At: seconds(1)}}
			return grapevine
		},
	} {
		var protocol string
		p := planned(t, func(s *scenario.Scenario) { protocol = change(s) })
		if _, err := Run(t.Context(), p, protocol, nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("error is %v, want one with %s", err, want)
		}
	}
}

// The way that the command takes: through a process of its own.
func TestLargeRunInAProcessOfItsOwn(t *testing.T) {
	p := planned(t, func(s *scenario.Scenario) { s.Peers, s.Load.Blocks = 4, 2 })
	var shares []float64
	o, err := Run(t.Context(), p, grapevine, func(share float64) { shares = append(shares, share) })
	if err != nil {
		t.Fatal(err)
	}
	judge(t, p, o)
	checkWhole(t, p, o)
	if n := len(shares); n < 3 || !slices.IsSorted(shares) || shares[0] <= 0 || shares[n-1] > 1 {
		t.Errorf("progress was %v", shares)
	}
	again, err := p.Scenario.Plan()
	if err != nil || !reflect.DeepEqual(p, again) {
		t.Errorf("the scenario's plan is another one in the child: %v", err)
	}
}

func TestLargeInterruptedRun(t *testing.T) {
	p := planned(t, func(s *scenario.Scenario) { s.Peers, s.Load.Blocks, s.Load.Every = 4, 1_000, seconds(0.1) })
	ctx, cancel := context.WithCancelCause(t.Context())
	enough := errors.New("enough")
	began := time.Now()
	_, err := Run(ctx, p, gossipsub, func(float64) { cancel(enough) })
	if !errors.Is(err, enough) {
		t.Errorf("error is %v, want %v", err, enough)
	}
	testkit.AtMostInRealTime(t, "time until the run ends", time.Since(began), time.Minute)
}

func TestLargeCrashOfTheProcessIsTold(t *testing.T) {
	t.Setenv(crashVariable, "1")
	_, err := Run(t.Context(), planned(t, func(s *scenario.Scenario) { s.Peers = 2 }), grapevine, nil)
	if err == nil || !strings.Contains(err.Error(), "a deliberate crash") || !strings.Contains(err.Error(), "exit status 2") {
		t.Errorf("error is %v", err)
	}
}

// A program that does not call Child would start itself for ever.
func TestLargeProgramThatForgotChild(t *testing.T) {
	t.Setenv(childVariable, "1")
	_, err := Run(t.Context(), planned(t, func(s *scenario.Scenario) { s.Peers = 2 }), grapevine, nil)
	if err == nil || !strings.Contains(err.Error(), "packets.Child") {
		t.Errorf("error is %v", err)
	}
}

// A network that cannot come together is an error, which comes out of the process.
func TestLargeNetworkThatDoesNotStand(t *testing.T) {
	p := planned(t, func(s *scenario.Scenario) { s.Peers, s.Load.Blocks, s.Link.Loss = 3, 1, 0.999 })
	_, err := Run(t.Context(), p, gossipsub, nil)
	if want := fmt.Sprintf("after %v the initial peers are not connected: peer 0 has no connection", connectTimeout); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("error is %v, want one with %q", err, want)
	}
}

// Whole nodes are honest.
func TestNobodyIsHostileInThePacketWorld(t *testing.T) {
	s := scenario.Defaults()
	s.Faults = []scenario.Fault{{Kind: scenario.Withhold, Share: 0.3}}
	p, err := s.Plan()
	if err != nil {
		t.Fatal(err)
	}
	if err := Check(p, grapevine); err == nil || !strings.Contains(err.Error(), `world = "events"`) {
		t.Errorf("the error is %v, want one that names the world which can do it", err)
	}
}
