package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"grapevine/api"
	"grapevine/cmd/internal/cli"
	"grapevine/cmd/internal/cli/clitest"
	"grapevine/testnet/local"
)

var (
	watchedPeers = flag.Int("watched-peers", 3, "how many peers have their arrivals read at every one of them")
	watchedRate  = flag.Int("watched-rate", 20, "transactions a second meanwhile")
	watchedSize  = flag.String("watched-size", "250", "bytes of each")
	watchedFor   = flag.Duration("watched-for", time.Second, "for how long")
	watchedSoon  = flag.Duration("watched-soon", 0, "within what time all arrivals must be on all streams; 0: it is not measured")
	watchedShare = flag.Float64("watched-share", 1, "which share of the bytes may be for the streams")
)

// sighting is an arrival on a peer's stream.
type sighting struct {
	reader, peer string
	height       uint64
}

// sightings are the arrivals on all streams.
type sightings struct {
	mu   sync.Mutex
	at   map[sighting]time.Time     // guarded by mu; when the stream had the arrival
	took map[sighting]time.Duration // guarded by mu; the reported latency
	made map[uint64]time.Time       // guarded by mu; the block's time, by height
}

// read reads a peer's stream until ctx ends.
func (s *sightings) read(ctx context.Context, p local.Peer) {
	for res, err := range api.Dial(p.API).WatchArrivals(ctx, 1) {
		if err != nil {
			return
		}
		now := time.Now()
		s.mu.Lock()
		for _, a := range res.Arrivals {
			k := sighting{p.ID, a.PeerId, a.Height}
			if _, twice := s.at[k]; !twice {
				s.at[k], s.took[k] = now, time.Duration(a.Latency)
			}
			if a.Block != nil {
				s.made[a.Height], _ = time.Parse(time.RFC3339Nano, a.Block.Time)
			}
		}
		s.mu.Unlock()
	}
}

func (s *sightings) count() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.at)
}

// lags returns the delays from a block's acceptance to each sighting, ascending. All peers read the same clock.
func (s *sightings) lags() (out []time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for k, at := range s.at {
		out = append(out, at.Sub(s.made[k.height].Add(s.took[k])))
	}
	slices.Sort(out)
	return out
}

var (
	allBytes       = regexp.MustCompile(`(?m)^grapevine_p2p_(?:pubsub_)?bytes_total{direction="in".*} (.*)$`)
	observingBytes = regexp.MustCompile(`(?m)^grapevine_message_bytes_total{direction="in",type="(?:observe|arrivals)"} (.*)$`)
)

// received returns the total bytes that the peers have received, and the bytes of messages for observers.
func received(t *testing.T, peers []local.Peer) (all, observing float64) {
	t.Helper()
	for _, p := range peers {
		res, err := http.Get("http://" + p.API + "/metrics")
		if err != nil {
			t.Fatal(err)
		}
		text, err := io.ReadAll(res.Body)
		res.Body.Close()
		if err != nil {
			t.Fatal(err)
		}
		for _, sum := range []struct {
			of   *regexp.Regexp
			into *float64
		}{{allBytes, &all}, {observingBytes, &observing}} {
			for _, m := range sum.of.FindAllSubmatch(text, -1) {
				v, err := strconv.ParseFloat(string(m[1]), 64)
				if err != nil {
					t.Fatal(err)
				}
				*sum.into += v
			}
		}
	}
	return all, observing
}

// While every peer has a stream of arrivals, each stream shows the arrival of every block at each peer; before, no messages are
// sent for that. scripts/soak.sh --watch measures the delay and the cost.
func TestArrivalsAreSeenEverywhere(t *testing.T) {
	n := newTestnet(t, *watchedPeers)
	net, err := local.Open(n.dir)
	if err != nil {
		t.Fatal(err)
	}
	load := func() {
		res := n.do(t, "load", "--rate", strconv.Itoa(*watchedRate), "--size", *watchedSize, "--duration", watchedFor.String())
		if res.Code != cli.ExitRefused { // an overloaded network may refuse some transactions
			res.Want(t, cli.ExitOK)
		}
	}
	load()
	before, observing := received(t, net.Peers)
	if observing > 0 {
		t.Errorf("%v bytes came for observers while there were none", observing)
	}
	s := &sightings{at: map[sighting]time.Time{}, took: map[sighting]time.Duration{}, made: map[uint64]time.Time{}}
	ctx, stop := context.WithCancel(t.Context())
	var readers sync.WaitGroup
	for _, p := range net.Peers {
		readers.Go(func() { s.read(ctx, p) })
	}
	defer readers.Wait()
	defer stop()
	everywhere := func() bool {
		tip, err := api.Dial(net.Peers[0].API).Status(t.Context())
		return err == nil && s.count() >= *watchedPeers**watchedPeers*int(min(tip.Height, 32))
	}
	clitest.Eventually(t, everywhere, "what peers remember is not on all streams")
	old := s.count()
	begun := time.Now()
	load()
	tip, err := api.Dial(net.Peers[0].API).Status(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	clitest.Eventually(t, func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		for _, reader := range net.Peers {
			for _, p := range net.Peers {
				if _, ok := s.at[sighting{reader.ID, p.ID, tip.Height}]; !ok {
					return false
				}
			}
		}
		return true
	}, "block %d at every peer is not on all streams", tip.Height)
	if *watchedSoon == 0 {
		return
	}
	all, observing := received(t, net.Peers)
	s.mu.Lock()
	for k, at := range s.at {
		if at.Before(begun) || s.made[k.height].Before(begun) {
			delete(s.at, k)
		}
	}
	s.mu.Unlock()
	lags := s.lags()
	fmt.Printf("%d arrivals from before, and %d since, on %d streams: half within %v, 99 %% within %v, all within %v; %.0f bytes came, %.2f %% of them for the streams\n",
		old, len(lags), *watchedPeers, lags[len(lags)/2], lags[len(lags)*99/100], lags[len(lags)-1], all-before, 100*observing/(all-before))
	if last := lags[len(lags)-1]; last > *watchedSoon {
		t.Errorf("an arrival was on a stream %v after the acceptance, want %v at most", last, *watchedSoon)
	}
	if share := observing / (all - before); share > *watchedShare {
		t.Errorf("%.2f %% of the bytes are for the streams, want %.2f at most", 100*share, 100**watchedShare)
	}
}
