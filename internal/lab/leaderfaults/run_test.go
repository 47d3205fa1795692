package leaderfaults

import (
	"flag"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"grapevine/testnet/local"
)

var (
	faults     = flag.Int("faults", 0, "how many faults TestSoakFaultyLeaders injects; 0: it is skipped")
	kinds      = flag.String("kinds", "", "the kinds of fault, separated by commas; empty: all")
	ordering   = flag.String("ordering", "bft", "the orderers' protocol: bft or raft")
	peerBinary = flag.String("peer", "../../../bin/peer", "the peer program")
)

// Whatever the leader does, nothing acknowledged is lost, the clients see one log, and the chain continues within seconds by itself.
// scripts/soak.sh --byzantine runs this.
func TestSoakFaultyLeaders(t *testing.T) {
	if *faults == 0 {
		t.Skip("it needs -faults")
	}
	binary, err := filepath.Abs(*peerBinary)
	if err != nil {
		t.Fatal(err)
	}
	dir, err := os.MkdirTemp("", "byzantine-")
	if err != nil {
		t.Fatal(err)
	}
	cfg := Config{Network: local.Config{Dir: dir, Binary: binary, Ordering: *ordering}, Kinds: Kinds(), Faults: *faults, Rate: 100}
	if *kinds != "" {
		cfg.Kinds = nil
		for name := range strings.SplitSeq(*kinds, ",") {
			cfg.Kinds = append(cfg.Kinds, Kind(name))
		}
	}
	cfg.Progress = func(f Fault) {
		t.Logf("%s %3d  %-12s peer %d: next block after %.2f s, recovered after %.1f s, missed: %t",
			time.Now().Format(time.TimeOnly), f.Number, f.Kind, f.Leader, f.NextBlock.Seconds(), f.Took.Seconds(), f.Missed)
	}
	// No signal may end the process while a disk is frozen. A write to a killed peer raises SIGPIPE too, which must not end the run.
	signal.Ignore(syscall.SIGPIPE)
	ctx, stop := signal.NotifyContext(t.Context(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	res, err := Run(ctx, cfg)
	if err != nil {
		t.Error(err)
	}
	if err := res.Write(os.Stdout); err != nil {
		t.Error(err)
	}
	for _, f := range res.Faults {
		if f.Slowest > MaxWait {
			t.Logf("fault %d (%s): a transaction took %v", f.Number, f.Kind, f.Slowest)
		}
	}
	for _, b := range res.Breaches() {
		t.Error(b)
	}
	if t.Failed() {
		t.Logf("the network's files, logs included, are in %s", dir)
	} else if err := os.RemoveAll(dir); err != nil {
		t.Error(err)
	}
}

// A run passes with one slow case in 100, and fails for each bound that it exceeds.
func TestBounds(t *testing.T) {
	slow := func(number int) wait {
		began := time.Duration(number) * time.Minute
		return wait{began + time.Second, began + time.Second + MaxWait + 1}
	}
	for name, c := range map[string]struct {
		fault Fault
		waits []wait
		want  string
	}{
		"one slow case":   {Fault{Kind: Killed, NextBlock: 1500 * time.Millisecond}, []wait{slow(3), slow(3)}, ""},
		"two slow cases":  {Fault{Kind: Paused}, []wait{slow(3), slow(99)}, "in 2 of 100 cases"},
		"slow successors": {Fault{Kind: Killed, NextBlock: 1501 * time.Millisecond}, nil, "killed: the next block"},
		"slow hand-overs": {Fault{Kind: Stopped, NextBlock: 301 * time.Millisecond}, nil, "planned stop: the next block"},
		"no censorship":   {Fault{Kind: Censor, Missed: true}, nil, "show nothing"},
	} {
		var r Result
		for i := range 100 {
			c.fault.began = time.Duration(i) * time.Minute
			r.Faults = append(r.Faults, c.fault)
		}
		r.addLatencies(c.waits)
		if got := strings.Join(r.Breaches(), "\n"); !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%s: the breaches are %q, want %q", name, got, c.want)
		}
	}
}
