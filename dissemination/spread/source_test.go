package spread

import (
	"testing"
	"time"

	"grapevine/dissemination/message"
	"grapevine/internal/test/testkit"
	"grapevine/p2p/wire"
)

// Relays whose shards reach all peers late are not used for the following blocks.
func TestSlowRelaysAreExcluded(t *testing.T) {
	s, d := open(producer, 10), described(t, 1, 200_000)
	s.Proposed(start, d, Unpooled{Symbols: d.BodyCode.Data})
	sentAll(s, 0, 100*time.Millisecond)
	slow := names(10)[4]
	var absent []message.Run
	own := s.entry(d.ID).source
	for leaf, l := range own.body.leaves {
		if l.relay == slow {
			absent = appendRun(absent, leaf)
		}
	}
	for _, p := range names(10) {
		s.OnBlockComplete(at(300), p, &message.BlockComplete{ShortBlockID: d.ShortID(), PoolMisses: d.BodyCode.Data, Outstanding: absent})
	}
	for height := uint64(2); height < 1+minSlowBlocks; height++ {
		now := time.Duration(height) * 6 * time.Second
		s.Proposed(start.Add(now), described(t, height, 200_000), Unpooled{Symbols: d.BodyCode.Data})
		if by, _, _ := sentAll(s, now, 100*time.Millisecond); by[slow] > 0 || len(by) != 9 {
			t.Fatalf("at height %d the slow relay gets %d leaves, of %v", height, by[slow], by)
		}
		for _, p := range names(10) {
			s.OnBlockComplete(start.Add(now), p, &message.BlockComplete{ShortBlockID: message.ShortID(described(t, height, 200_000).ID)})
		}
	}
}

// If the producer sends many more shards than most peers need, half of the shards arrive after the peers have
// completed the block. This does not make relays count as slow.
func TestSpareShardsDoNotMakeRelaysSlow(t *testing.T) {
	s, d := open(producer, 10), described(t, 1, 200_000)
	planned := s.Proposed(start, d, Unpooled{OtherTxs: 800})
	sentAll(s, 0, 100*time.Millisecond)
	data := d.BodyCode.DataLeaves()
	for _, p := range names(10) {
		s.OnBlockComplete(at(300), p, &message.BlockComplete{ShortBlockID: d.ShortID(), PoolMisses: 50, Outstanding: []message.Run{{First: data + planned/2, Count: planned - planned/2}}})
	}
	if s.Proposed(at(6000), described(t, 2, 200_000), Unpooled{OtherTxs: 800}); len(s.entry(described(t, 2, 200_000).ID).source.relays) != 10 {
		t.Errorf("%d relays are left, want 10", len(s.entry(described(t, 2, 200_000).ID).source.relays))
	}
}

// If peers lacked nothing of a block, the parity of the next block is only a little smaller.
func TestMissingShareFallsSlowly(t *testing.T) {
	s, d := open(producer, 10), described(t, 1, 1_000_000)
	usual := s.Proposed(start, d, Unpooled{OtherTxs: 4000})
	for height := uint64(1); height < 4; height++ {
		for _, p := range names(10) {
			s.OnBlockComplete(at(300), p, &message.BlockComplete{ShortBlockID: message.ShortID(described(t, height, 1_000_000).ID)})
		}
		planned := s.Proposed(at(6000*int(height)), described(t, height+1, 1_000_000), Unpooled{OtherTxs: 4000})
		if planned < usual*3/4 || planned > usual {
			t.Errorf("after %d blocks of which no peer lacked anything %d leaves are planned, after %d at first", height, planned, usual)
		}
	}
}

// Parity covers the median packet loss of the connections, which connections to dead peers do not distort. Losses
// that full queues can cause do not count.
func TestLossIsCoveredByParity(t *testing.T) {
	for _, tc := range []struct {
		lossy int // number of lossy connections, of ten
		share int // loss on these connections, in percent
		more  bool
	}{{10, 20, true}, {3, 100, false}, {10, 5, false}} {
		s, d := open(producer, 10), described(t, 1, 200_000)
		usual := s.Proposed(start, d, Unpooled{Symbols: d.BodyCode.Data})
		sentAll(s, 0, 50*time.Millisecond)
		for i, p := range names(10) {
			path := wire.Path{Delay: 25 * time.Millisecond, BytesSent: 100_000}
			if i < tc.lossy {
				path.BytesLost = tc.share * 1000
			}
			s.SetPath(p, path)
			s.OnBlockComplete(at(300), p, &message.BlockComplete{ShortBlockID: message.ShortID(d.ID), PoolMisses: d.BodyCode.Data})
		}
		planned := s.Proposed(at(6000), described(t, 2, 200_000), Unpooled{Symbols: d.BodyCode.Data})
		if more := planned > usual; more != tc.more {
			t.Errorf("with a loss of %[2]d %% on %[1]d of 10 connections %[3]d leaves are planned, after %[4]d", tc.lossy, tc.share, planned, usual)
		}
	}
}

// A peer that completes blocks much later than others is not used as a relay, since it would also relay shards late.
func TestPeersThatCompleteLateAreNoRelays(t *testing.T) {
	s, d := open(producer, 10), described(t, 1, 200_000)
	s.Proposed(start, d, Unpooled{Symbols: d.BodyCode.Data})
	sentAll(s, 0, 50*time.Millisecond)
	for i, p := range names(10) {
		when := 300
		switch i {
		case 3:
			when = 1500 // late, like a peer with an empty pool
		case 4:
			when = 5000
		}
		s.OnBlockComplete(at(when), p, &message.BlockComplete{ShortBlockID: message.ShortID(d.ID), PoolMisses: d.BodyCode.Data})
	}
	s.Proposed(at(6000), described(t, 2, 200_000), Unpooled{Symbols: d.BodyCode.Data})
	if by, _, _ := sentAll(s, 6*time.Second, 50*time.Millisecond); by["p03"] == 0 || by["p04"] > 0 || len(by) != 9 {
		t.Errorf("the relays get these numbers of leaves: %v; want none for p04", by)
	}
}

// Only a peer's first report on a block counts. Reports of peers that connected after the block was sent do not
// count.
func TestOneReportPerPeerAndBlock(t *testing.T) {
	s, d := open(producer, 10), described(t, 1, 200_000)
	s.Proposed(start, d, Unpooled{Symbols: d.BodyCode.Data})
	sentAll(s, 0, 50*time.Millisecond)
	complete := func(ms int, p wire.PeerID, absent ...message.Run) {
		s.OnBlockComplete(at(ms), p, &message.BlockComplete{ShortBlockID: message.ShortID(d.ID), PoolMisses: d.BodyCode.Data, Outstanding: absent})
	}
	s.PeerUp(at(4000), "p10")
	complete(4500, "p10")
	for _, p := range names(10) {
		complete(300, p)
	}
	b := s.entry(d.ID)
	var theirs []message.Run
	for leaf, l := range b.source.body.leaves {
		if l.relay == "p03" {
			theirs = appendRun(theirs, leaf)
		}
	}
	for range 60 {
		complete(400, "p01", theirs...)
	}
	lost := s.sender.model.lossShare
	s.Proposed(at(6000), described(t, 2, 200_000), Unpooled{Symbols: d.BodyCode.Data})
	if s.byID["p10"].slowUntil != 0 {
		t.Error("a neighbour that has connected after the block counts as slow")
	}
	if got := len(s.entry(described(t, 2, 200_000).ID).source.relays); got != 10 || s.sender.model.lossShare > lost {
		t.Errorf("%d of the 10 relays that are not on probation are left, and lossShare changes from %v to %v", got, lost, s.sender.model.lossShare)
	}
}

// Blocks of every size are sent, whatever share of them pools lack: as parity alone if that is smaller than the data,
// and otherwise as data and some parity.
func TestBlocksOfEverySizeAreSent(t *testing.T) {
	testkit.Slow(t)
	for size := 9 << 10; size < 300<<10; size += 1 << 10 {
		for runs := range 40 {
			s, d := open(producer, 51), described(t, 1, size)
			s.sender.model.missingShare = float64(runs) / 40
			data := d.BodyCode.DataLeaves()
			if planned := s.Proposed(start, d, Unpooled{OtherTxs: 1 + runs/4}); planned == data || planned == 0 {
				t.Fatalf("%d leaves are planned for a body of %d bytes with %d data leaves", planned, size, data)
			}
		}
	}
}

// Whatever the number of relays, each gets consecutive spans, of which only the first has a complete proof.
func TestEachRelayGetsOneRunOfData(t *testing.T) {
	for _, relays := range []int{17, 26, 29} {
		s, d := open(producer, relays), described(t, 1, 256<<10)
		s.Proposed(start, d, Unpooled{Symbols: d.BodyCode.Data})
		sentAll(s, 0, 100*time.Millisecond)
		runs, leaves := 0, s.entry(d.ID).source.body.leaves[:d.BodyCode.DataLeaves()]
		for i := range leaves {
			if i == 0 || leaves[i].relay != leaves[i-1].relay {
				runs++
			}
		}
		if runs != relays {
			t.Errorf("%d relays get the data in %d runs", relays, runs)
		}
	}
}
