package cutting

import (
	"testing"
	"time"

	"grapevine/block"
)

var start = time.Unix(1_700_000_000, 0)

const ms = time.Millisecond

// orderer drives a Core in virtual time.
type orderer struct {
	Core
	now      time.Time
	tip      block.Tip
	lifetime uint64
	net      Network
	answer   func() // called for each poll; nil: no peer answers
	polls    int
	commit   time.Duration // from a cut until the block is durable
}

func newOrderer(lifetime uint64, net Network) *orderer {
	o := &orderer{now: start, lifetime: lifetime, net: net}
	o.restart()
	return o
}

func (o *orderer) restart() {
	o.Core = Core{}
	o.Appended(o.now, o.tip, o.lifetime)
}

// cut makes a block of the pending transactions as soon as the core allows it, and returns how long that took.
func (o *orderer) cut(p Pending) time.Duration {
	begun := o.now
	for {
		d := o.Decide(o.now, p, o.net)
		if d.Poll {
			if o.polls++; o.answer != nil {
				o.answer()
			}
		}
		if d.Cut {
			break
		}
		if !d.Next.After(o.now) {
			panic("the core neither cuts nor waits")
		}
		o.now = d.Next
	}
	o.tip = block.Tip{Height: o.tip.Height + 1, TimeNano: o.now.UnixNano()}
	o.Cut(o.now, o.tip.Height, p.Txs, p.Bytes)
	waited := o.now.Sub(begun)
	o.now = o.now.Add(o.commit)
	o.Appended(o.now, o.tip, o.lifetime)
	return waited
}

var (
	one  = Pending{Txs: 1, Bytes: 250}
	full = Pending{Txs: 2000, Bytes: 500_000, Full: true}
)

func TestIdleNetworkMakesNoBlocksAndCutsAtOnce(t *testing.T) {
	o := newOrderer(10_000, Network{Neighbours: 128, RoundTrip: 300 * ms})
	for range 50 {
		if d := o.Decide(o.now, Pending{}, o.net); d != (Decision{}) {
			t.Fatalf("without transactions: %+v", d)
		}
		if waited := o.cut(one); waited > 0 {
			t.Fatalf("block %d has waited %v", o.tip.Height, waited)
		}
		o.now, o.net.Confirmed = o.now.Add(MaxDelay), o.tip.Height
	}
}

func TestLeastIntervalFollowsTheCostOfABlock(t *testing.T) {
	for _, c := range []struct {
		name string
		net  Network
		p    Pending
		want time.Duration
	}{
		{"alone", Network{}, one, 0},
		{"loopback", Network{Neighbours: 4, FullMesh: true}, one, ms},
		{"many members", Network{Neighbours: 120, FullMesh: true}, one, 30 * ms},
		{"long links", Network{Neighbours: 29, FullMesh: true, RoundTrip: 100 * ms}, one, 50 * ms},
		{"a near quorum, whose blocks would flood the others", Network{Neighbours: 7, FullMesh: true, RoundTrip: 100 * ms, QuorumTrip: 8 * ms}, one, 50 * ms},
		{"very long links", Network{Neighbours: 29, FullMesh: true, RoundTrip: time.Minute}, one, maxInterval},
		{"large network, small block", Network{Neighbours: 32, RoundTrip: 100 * ms}, one, 100 * ms},
		{"large network, large block", Network{Neighbours: 32, RoundTrip: 100 * ms}, Pending{Txs: 400, Bytes: 100_000}, 50 * ms},
		{"large network, short links", Network{Neighbours: 32}, one, minRelayedInterval},
		{"full block", Network{Neighbours: 32, RoundTrip: 100 * ms}, full, 0},
	} {
		o := newOrderer(100_000, c.net)
		o.cut(one)
		if got := o.cut(c.p); got != c.want {
			t.Errorf("%s: the second block has waited %v, want %v", c.name, got, c.want)
		}
	}
}

// Whenever a transaction is signed, it lives as long as with five blocks a second, whether orderers restart or take turns.
func TestTransactionsExpireNoSooner(t *testing.T) {
	disturbances := map[string]func(o *orderer, follower *Core){
		"steady":   func(*orderer, *Core) {},
		"restarts": func(o *orderer, _ *Core) { o.restart() },
		"leaders":  func(o *orderer, follower *Core) { o.Core, *follower = *follower, o.Core },
		"pauses":   func(o *orderer, _ *Core) { o.now = o.now.Add(3 * time.Second) },
	}
	for name, disturb := range disturbances {
		for _, lifetime := range []uint64{10, 31, 1000, 10_000, 15_000, 100_000} {
			o, follower := newOrderer(lifetime, Network{}), new(Core)
			follower.Appended(o.now, o.tip, lifetime)
			times := []time.Time{o.now}
			for range lifetime * 11 / 10 {
				if waited := o.cut(one); waited > MaxDelay {
					t.Fatalf("%s, max_lifetime %d: a block has waited %v", name, lifetime, waited)
				}
				follower.Appended(o.now, o.tip, lifetime)
				if times = append(times, o.now); o.tip.Height%(lifetime/37+2) == 0 {
					disturb(o, follower)
				}
			}
			for _, tenths := range []uint64{5, 9} { // as the documented clients and peer set the expiry
				blocks, want := lifetime*tenths/10, time.Duration(min(lifetime, 10_000)*tenths/10)*200*ms
				for h := range uint64(len(times)) - blocks {
					if got := times[h+blocks].Sub(times[h]); got < want {
						t.Fatalf("%s, max_lifetime %d: %d blocks from height %d take %v, want %v", name, lifetime, blocks, h, got, want)
					}
				}
			}
		}
	}
}

func TestBurstsAreFastAndTheBudgetReturns(t *testing.T) {
	for lifetime, want := range map[uint64]time.Duration{10_000: 250 * ms, 100_000: 20 * ms, 10_000_000: 20 * ms} {
		o := newOrderer(lifetime, Network{})
		for round := range 2 {
			for i := range 1000 {
				if waited := o.cut(one); waited > 0 {
					t.Fatalf("max_lifetime %d: block %d of burst %d has waited %v", lifetime, i, round, waited)
				}
			}
			if got := o.cut(one).Truncate(ms); got != want {
				t.Errorf("max_lifetime %d: the block after the burst has waited %v, want %v", lifetime, got, want)
			}
			for range 3000 {
				if waited := o.cut(full); waited > 0 {
					t.Fatalf("max_lifetime %d: a full block has waited %v", lifetime, waited)
				}
			}
			o.now = o.now.Add(1000 * (want + ms))
			o.restart()
		}
	}
}

func TestTipFromTheFutureDelaysOneInterval(t *testing.T) {
	o := newOrderer(10_000, Network{})
	o.tip = block.Tip{Height: 1 << 40, TimeNano: o.now.Add(time.Hour).UnixNano()}
	o.restart()
	if got := o.cut(one); got != 250*ms {
		t.Errorf("the block has waited %v, want 250ms", got)
	}
}

func TestBusyMachinesGetLargerAndWarmerBlocks(t *testing.T) {
	mesh, large := Network{Neighbours: 3, FullMesh: true}, Pending{Txs: 100, Bytes: 25_000}
	for _, c := range []struct {
		name             string
		net              Network
		p                Pending
		commit           time.Duration
		interval, settle time.Duration
	}{
		{"small blocks", mesh, one, 20 * ms, 20 * ms, 0},
		{"large blocks", mesh, large, 20 * ms, 80 * ms, 40 * ms},
		{"overload", mesh, large, 150 * ms, maxInterval, maxInterval / 2},
		{"long links", Network{Neighbours: 3, FullMesh: true, RoundTrip: 100 * ms}, large, 20 * ms, 80 * ms, 0},
		{"large network", Network{Neighbours: 32}, large, 20 * ms, 80 * ms, 0},
		{"a distant quorum", Network{Neighbours: 3, FullMesh: true, QuorumTrip: 40 * ms, Sealed: true}, large, 100 * ms, 100 * ms, 0},
		{"seals take round trips", Network{Neighbours: 3, FullMesh: true, RoundTrip: 40 * ms, Sealed: true}, large, 100 * ms, 100 * ms, 0},
	} {
		o := newOrderer(100_000, c.net)
		o.commit = c.commit
		var interval time.Duration
		for range 100 {
			o.net.Confirmed = o.tip.Height
			interval = o.cut(c.p) + c.commit
		}
		if settle := o.Settle(o.now, o.net); interval.Round(ms) != c.interval || settle.Round(ms) != c.settle {
			t.Errorf("%s: the interval is %v, and transactions settle for %v: want %v and %v", c.name, interval, settle, c.interval, c.settle)
		}
		o.now = o.now.Add(MaxDelay)
		for range 2 {
			if settle, waited := o.Settle(o.now, o.net), o.cut(one); settle > 0 || waited > leastInterval(o.net, one.Bytes) {
				t.Errorf("%s: after a pause a transaction settles for %v, and waits for %v", c.name, settle, waited)
			}
		}
	}
}

func TestCodedBlocksOfALargeMeshLeaveRoomOnTheUplink(t *testing.T) {
	const bitsPerNeighbour, uplink = 1000 * 8, 25e6 // a header, a Merkle cap and a short ID list; bits a second
	n := Network{Neighbours: 119, FullMesh: true, RoundTrip: 4 * ms}
	o := newOrderer(100_000, n)
	coded := Pending{Txs: 8, Bytes: block.CodedAbove + 1}

	o.cut(coded)
	interval := o.cut(coded)
	if share := float64(n.Neighbours*bitsPerNeighbour) / interval.Seconds() / uplink; share > 0.5 {
		t.Errorf("with a block every %v, announcements take %.0f %% of the uplink", interval, 100*share)
	}
}

func TestOrdererFollowsSlowPeers(t *testing.T) {
	const perBlock = 150 * ms
	o := newOrderer(100_000, Network{Neighbours: 3, FullMesh: true})
	var doneAt []time.Time // when the peers accept each block
	o.answer = func() {
		for int(o.net.Confirmed) < len(doneAt) && !doneAt[o.net.Confirmed].After(o.now) {
			o.net.Confirmed++
		}
	}
	busyUntil := o.now
	for range 100 {
		o.cut(full)
		busyUntil = later(busyUntil, o.now).Add(perBlock)
		if doneAt = append(doneAt, busyUntil); busyUntil.Sub(o.now) > 2*perBlock {
			t.Fatalf("block %d takes %v, want at most the time for two", o.tip.Height, busyUntil.Sub(o.now))
		}
	}
	if got := busyUntil.Sub(start); got != 100*perBlock {
		t.Errorf("the peers have needed %v, want %v: they were idle", got, 100*perBlock)
	}
}

func TestWaitForPeersTimesOut(t *testing.T) {
	for isSealed, want := range map[bool]time.Duration{false: time.Second, true: MaxDelay} {
		o := newOrderer(100_000, Network{Neighbours: 3, FullMesh: true, Sealed: isSealed})
		o.cut(full)
		o.cut(full)
		for range 2 * maxTracked {
			if got := o.cut(one); got != want {
				t.Fatalf("several orderers %v: block %d has waited %v, want %v", isSealed, o.tip.Height, got, want)
			}
		}
		if len(o.backlog.blocks) > maxTracked {
			t.Errorf("%d blocks are tracked", len(o.backlog.blocks))
		}
		if o.net.Confirmed = o.tip.Height; o.cut(full) > 0 {
			t.Error("a block waits although the peers have caught up")
		}
	}
}

// Peers that keep up never hold a block back, although they report only when they are asked, and a round trip late.
func TestPeersThatKeepUpDelayNothing(t *testing.T) {
	for _, c := range []struct {
		roundTrip, every time.Duration
		p                Pending
	}{{0, 2 * ms, one}, {100 * ms, 50 * ms, one}, {100 * ms, 50 * ms, full}} {
		o := newOrderer(100_000, Network{Neighbours: 3, FullMesh: true, RoundTrip: c.roundTrip})
		confirmedAt := map[time.Time]uint64{}
		o.answer = func() { confirmedAt[o.now.Add(max(c.roundTrip, c.every))] = o.tip.Height }
		for range 500 {
			o.net.Confirmed = max(o.net.Confirmed, confirmedAt[o.now])
			if waited := o.cut(c.p); waited > 0 {
				t.Fatalf("%+v: block %d has waited %v", c, o.tip.Height, waited)
			}
			o.now = o.now.Add(c.every)
		}
		if !c.p.Full && o.polls > 500/5 {
			t.Errorf("%+v: %d polls for 500 small blocks", c, o.polls)
		}
	}
}

func TestSlowApplicationGetsFewerBlocks(t *testing.T) {
	o := newOrderer(100_000, Network{})
	for i, c := range []struct {
		execution time.Duration
		pending   Pending
		want      time.Duration
	}{
		{50 * ms, Pending{Txs: 1}, 0},
		{50 * ms, Pending{Txs: 1}, 0},
		{50 * ms, Pending{Txs: 2}, 200 * ms},
		{time.Minute, Pending{Txs: 1}, MaxDelay},
		{time.Minute, Pending{Txs: 2000, Full: true}, 0},
	} {
		o.net.Execution = c.execution
		if took := o.cut(c.pending); took != c.want {
			t.Errorf("block %d waits for %v, want %v", i+1, took, c.want)
		}
	}
}
