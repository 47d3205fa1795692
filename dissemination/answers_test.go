package dissemination

import (
	"fmt"
	"io"
	"math"
	"runtime"
	"testing"
	"time"
	"weak"

	"grapevine/block"
	"grapevine/dissemination/catchup"
	"grapevine/dissemination/message"
	"grapevine/dissemination/txs"
	"grapevine/ledger"
	"grapevine/p2p/wire"
)

// The answers queued for a neighbour that does not read them are bounded, whatever it requests and however often. Other
// neighbours still get theirs.
func TestSlowReadersGetBoundedAnswers(t *testing.T) {
	runCodedHarness(t, func(d *harness) {
		b := d.block(d.txsOfSize(poolMax, 60_000))
		go func() { _ = d.driver.Propose(d.t.Context(), b) }()
		d.settle()
		salt, hashes := block.SipKey{K0: 1}, []uint64(nil)
		for i := range poolMax {
			x := d.orderer.SignTx(d.genesis.ID(), block.TxFields{Nonce: uint64(100 + i), Expiry: 100, Payload: make([]byte, 60_000)})
			d.pool.Offer(time.Now(), []*block.Tx{x})
		}
		hashes, _ = d.pool.InventoryBefore(salt, time.Time{}, 0, ^uint64(0), message.MaxHashes)
		at := make([]uint32, len(b.Txs))
		for i := range at {
			at[i] = uint32(i)
		}
		leaves := []message.Run{{First: 0, Count: b.Code().Body.DataLeaves()}}
		for name, request := range map[string]message.Message{
			"shards":            &message.GetShards{ShortBlockID: message.ShortID(b.ID()), Part: message.PartBody, Leaves: leaves, Wait: time.Second},
			"transactions":      &message.Fetch{RequestID: 1, Block: b.ID(), Indexes: at},
			"a range":           &message.GetRange{RequestID: 1, From: 1, Upto: 1, MaxBytes: catchup.MaxBytes},
			"pool transactions": &message.Want{Salt: salt, Hashes: hashes},
			"announcements":     &message.Pull{Upto: 9},
		} {
			d.mu.Lock()
			d.unreadBytes = map[wire.PeerID]*[wire.NumLanes]int{"a": {}}
			d.mu.Unlock()
			for range 50 {
				d.receive("a", request)
			}
			queued := 0
			for lane := range wire.NumLanes {
				queued += d.Queued("a", lane)
			}
			if limit := txs.WantBytes + 5*(maxQueuedAnswers+message.PayloadBytes); queued > limit || queued == 0 {
				t.Errorf("%s: %d bytes are queued for a neighbour that does not read, want between 1 and %d", name, queued, limit)
			}
			if sent := d.receive("b", request); len(sent) == 0 {
				t.Errorf("%s: another neighbour gets no answer", name)
			}
		}
		d.wantNoCharge()
	})
}

// serverOf returns a server that only reads from a ledger.
func serverOf(l *ledger.Ledger) *server { return &server{env: &env{cfg: Config{Ledger: l}}} }

// readRange returns the items of this peer's answer to a request for the blocks between two heights.
func (sv *server) readRange(from, upto uint64, maxBytes int) (items [][]byte) {
	for height := from; height <= upto; height++ {
		r, size, err := sv.cfg.Ledger.OpenBlock(height)
		if maxBytes -= size; err != nil || maxBytes < 0 && height > from {
			break
		}
		item, _ := io.ReadAll(r)
		items = append(items, item)
	}
	return items
}

// stall makes some new neighbours stop reading, and returns them.
func (d *harness) stall(count int) (peers []wire.PeerID) {
	for i := range count {
		peers = append(peers, wire.PeerID(fmt.Sprint("reader", i)))
		d.driver.PeerUp(peers[i], wire.Hello{Base: 1})
	}
	d.settle()
	d.mu.Lock()
	defer d.mu.Unlock()
	d.unreadBytes = map[wire.PeerID]*[wire.NumLanes]int{"b": {}}
	for _, p := range peers {
		d.unreadBytes[p] = new([wire.NumLanes]int)
	}
	return peers
}

// read removes up to a number of bytes from the queue of a neighbour that has stalled, and returns how many it has removed.
func (d *harness) read(p wire.PeerID, lane wire.Lane, bytes int) int {
	d.mu.Lock()
	defer d.mu.Unlock()
	bytes = min(bytes, d.unreadBytes[p][lane])
	d.unreadBytes[p][lane] -= bytes
	return bytes
}

// proposeFull commits a block of 64 transactions that has almost the maximum size, and returns it and a request for all its transactions.
func (d *harness) proposeFull() (*block.Block, *message.Fetch) {
	b := d.block(d.txsOfSize(64, 65_000))
	go func() { _ = d.driver.Propose(d.t.Context(), b) }()
	d.settle()
	fetch := &message.Fetch{RequestID: 1, Block: b.ID()}
	for i := range uint32(len(b.Txs)) {
		fetch.Indexes = append(fetch.Indexes, i)
	}
	return b, fetch
}

// readAll reads some lanes of a neighbour that has stalled until nothing more arrives, and returns the number of bytes.
func (d *harness) readAll(p wire.PeerID, first, last wire.Lane) (total int) {
	for before := -1; total > before; {
		before = total
		time.Sleep(2 * rangeInterval) // virtual
		d.settle()
		for lane := first; lane <= last; lane++ {
			total += d.read(p, lane, math.MaxInt)
		}
	}
	return total
}

// Fifty neighbours request the newest block's transactions and shards, and do not read them.
func TestSlowReadersOfANewBlockCutNoAnswer(t *testing.T) {
	runCodedHarness(t, func(d *harness) {
		b, fetch := d.proposeFull()
		time.Sleep(2 * time.Second) // virtual
		shards := &message.GetShards{ShortBlockID: message.ShortID(b.ID()), Part: message.PartBody, Leaves: []message.Run{{Count: b.Code().Body.DataLeaves()}}, Wait: time.Second}
		readers, before, queued := d.stall(50), liveHeap(), 0
		for _, p := range readers {
			d.receive(p, fetch)
			d.receive(p, shards)
			for lane := range wire.NumLanes {
				queued += d.Queued(p, lane) // the harness only counts these bytes
			}
		}
		if held := liveHeap() - before + queued; held > 40<<20 {
			t.Errorf("the slow readers hold %d bytes, want at most 40 MiB", held)
		}
		for _, p := range []wire.PeerID{"b", readers[0]} {
			if p == "b" {
				d.receive(p, fetch)
				d.receive(p, shards)
			}
			if bodies, leaves := d.readAll(p, wire.Bodies, wire.Bodies), d.readAll(p, wire.Shards, wire.NumLanes-1); min(bodies, leaves) < int(b.BodySize) {
				t.Errorf("%s gets %d bytes of transactions and %d of shards, want %d of each", p, bodies, leaves, b.BodySize)
			}
		}
		d.wantNoCharge()
	})
}

// Each slow reader requests another block while that is new. The answers continue from the disk.
func TestSlowReadersKeepNoBlockInMemory(t *testing.T) {
	runHarness(t, func(d *harness) {
		readers := d.stall(8)
		var first weak.Pointer[block.Tx]
		for i, p := range readers {
			var list []*block.Tx
			for k := range 40 {
				list = append(list, d.orderer.SignTx(d.genesis.ID(), block.TxFields{Nonce: uint64(40*i + k), Expiry: 100, Payload: make([]byte, 60_000)}))
			}
			b := d.block(list)
			go func() { _ = d.driver.Propose(d.t.Context(), b) }()
			if d.settle(); i == 0 {
				first = weak.Make(d.ledger.Recent(1).Txs[9])
			}
			d.receive(p, &message.Fetch{RequestID: 1, Block: b.ID(), Indexes: []uint32{0, 1, 2, 3, 4, 5, 6, 7, 8, 9}})
		}
		if runtime.GC(); first.Value() != nil {
			t.Error("the first block is still in memory")
		}
		if got := d.readAll(readers[0], wire.Bodies, wire.Bodies); got < 600_000 {
			t.Errorf("the answer has %d bytes, want ten transactions", got)
		}
	})
}

// Fifty neighbours read an old block of 4 MB at 16 KiB a second. They slow a newcomer only by what they take of the uplink, cut no answer
// about the newest block, and take little memory.
func TestSlowReadersStopNoOtherAnswers(t *testing.T) {
	const step, uplink, slowRate = 10 * time.Millisecond, 62_500, 164 // bytes in each step: 50 Mbit/s and 16 KiB/s
	runCodedHarness(t, func(d *harness) {
		b, fetch := d.proposeFull()
		request := &message.GetRange{RequestID: 1, From: 1, Upto: 1, MaxBytes: catchup.MaxBytes}
		readers := d.stall(50)
		catchUp := func() time.Duration {
			start := time.Now()
			d.receive("b", request)
			for got := 0; got < int(b.BodySize) && time.Since(start) < time.Minute; {
				time.Sleep(step) // virtual
				d.settle()
				left := uplink
				for _, p := range readers {
					left -= d.read(p, wire.Catchup, slowRate)
				}
				got += d.read("b", wire.Catchup, left)
			}
			for lane := range wire.NumLanes {
				d.read("b", lane, math.MaxInt)
			}
			return time.Since(start)
		}
		alone, before, queued := catchUp(), liveHeap(), 0
		for _, p := range readers {
			d.receive(p, request)
			queued += d.Queued(p, wire.Catchup) // the harness only counts these bytes
		}
		held, beside := liveHeap()-before+queued, catchUp()
		t.Logf("the block takes %v alone, and %v beside the slow readers, who hold %d MB", alone, beside, held/1e6)
		if fair := alone*uplink/(uplink-50*slowRate) + 2*step; beside > fair || held > 40<<20 {
			t.Errorf("want at most %v and 40 MiB", fair)
		}
		if d.receive("b", fetch); d.readAll("b", wire.Bodies, wire.Bodies) < int(b.BodySize) {
			t.Error("the answer with the newest block's transactions is cut")
		}
		d.read("b", wire.Shards, math.MaxInt)
		d.receive("b", &message.GetShards{ShortBlockID: message.ShortID(b.ID()), Part: message.PartBody, Leaves: []message.Run{{Count: 400}}, Wait: time.Second})
		if got := d.readAll("b", wire.Shards, wire.NumLanes-1); got < 400<<10 {
			t.Errorf("the answer with 400 KiB of the newest block's shards has %d bytes", got)
		}
		d.wantNoCharge()
	})
}

func liveHeap() int {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc)
}

// The peer would take the rest of the answer for unrequested on its next connection.
func TestRangeEndsWithItsConnection(t *testing.T) {
	runCodedHarness(t, func(d *harness) {
		d.proposeFull()
		p := d.stall(1)[0]
		d.receive(p, &message.GetRange{RequestID: 1, From: 1, Upto: 1, MaxBytes: catchup.MaxBytes})
		d.driver.PeerDown(p)
		d.read(p, wire.Catchup, math.MaxInt)
		d.driver.PeerUp(p, wire.Hello{Base: 1})
		time.Sleep(time.Second) // virtual
		if d.settle(); d.Queued(p, wire.Catchup) > 0 {
			t.Errorf("%d bytes of the answer are sent on the next connection", d.Queued(p, wire.Catchup))
		}
	})
}

// Slow readers fetch the transactions of an old block.
func TestLargeSlowFetchesOfAnOldBlockCutNoAnswer(t *testing.T) {
	runCodedHarness(t, func(d *harness) {
		_, old := d.proposeFull()
		propose := func(nonce, count, size int) *block.Block {
			var list []*block.Tx
			for i := range count {
				list = append(list, d.orderer.SignTx(d.genesis.ID(), block.TxFields{Nonce: uint64(nonce + i), Expiry: 500, Payload: make([]byte, size)}))
			}
			b := d.block(list)
			go func() { _ = d.driver.Propose(d.t.Context(), b) }()
			time.Sleep(time.Second) // virtual
			d.settle()
			for len(d.accepted) > 0 {
				<-d.accepted
			}
			return b
		}
		for i := range 100 {
			propose(1000+i, 1, 10)
		}
		newest := propose(2000, 64, 65_000)
		for _, p := range d.stall(50) {
			d.receive(p, old)
		}
		d.receive("b", &message.Fetch{RequestID: 1, Block: newest.ID(), Indexes: old.Indexes})
		if got := d.readAll("b", wire.Bodies, wire.Bodies); got < int(newest.BodySize) {
			t.Errorf("the answer about block %d has %d of %d bytes, beside fifty slow readers of block 1", newest.Height, got, newest.BodySize)
		}
	})
}

// Wanted transactions wait for their lane, so that pushed ones need not wait behind them. Then the whole answer follows, with its end.
func TestAnswerToAWantFollowsItsLane(t *testing.T) {
	runHarness(t, func(d *harness) {
		d.pool.Offer(time.Now(), d.txsOfSize(15, 60_000))
		hashes, _ := d.pool.InventoryBefore(block.SipKey{}, time.Time{}, 0, math.MaxUint64, message.MaxHashes)
		room := 8
		d.hasRoom = func() bool {
			if room--; room == 0 {
				d.queuedBytes.Store(maxQueuedWanted + 1)
			}
			return true
		}
		got := find[*message.Txs](d.receive("a", &message.Want{Hashes: hashes}), "a")
		if len(got) != 8 {
			t.Errorf("%d messages are sent, although the lane is busy after 8", len(got))
		}
		d.queuedBytes.Store(0)
		time.Sleep(time.Second) // virtual
		if got = append(got, find[*message.Txs](d.settle(), "a")...); len(got) != 16 || len(got[15].Txs) > 0 {
			t.Errorf("the answer has %d messages, want 15 transactions and the end", len(got))
		}
	})
}

func TestSlowReadersOfThePoolCutNoAnswer(t *testing.T) {
	runCodedHarness(t, func(d *harness) {
		newest, fetch := d.proposeFull()
		for i := range uint64(15) {
			d.pool.Offer(time.Now(), []*block.Tx{d.orderer.SignTx(d.genesis.ID(), block.TxFields{Nonce: 1000 + i, Expiry: 100, Payload: make([]byte, 60_000)})})
		}
		hashes, _ := d.pool.InventoryBefore(block.SipKey{}, time.Time{}, 0, math.MaxUint64, message.MaxHashes)
		for _, p := range d.stall(50) {
			d.receive(p, &message.Want{Hashes: hashes})
		}
		d.receive("b", fetch)
		if got := d.readAll("b", wire.Bodies, wire.Bodies); got < int(newest.BodySize) {
			t.Errorf("the answer has %d of %d bytes", got, newest.BodySize)
		}
	})
}
