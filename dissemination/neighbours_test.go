package dissemination

import (
	"slices"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/dissemination/message"
	"grapevine/p2p"
	"grapevine/p2p/wire"
)

// The connection is replaced while the answer waits for its turn at the disk. The neighbour would take it for unrequested.
func TestFetchEndsWithItsConnection(t *testing.T) {
	runCodedHarness(t, func(d *harness) {
		_, old := d.proposeFull()
		for i := range uint64(2) { // the first block leaves the ledger's cache
			var list []*block.Tx
			for k := range uint64(64) {
				list = append(list, d.orderer.SignTx(d.genesis.ID(), block.TxFields{Nonce: 1000 + 64*i + k, Expiry: 500, Payload: make([]byte, 65_000)}))
			}
			b := d.block(list)
			go func() { _ = d.driver.Propose(d.t.Context(), b) }()
			time.Sleep(time.Second) // virtual
			for d.settle(); len(d.accepted) > 0; {
				<-d.accepted
			}
		}
		if d.ledger.Recent(1) != nil {
			t.Fatal("the first block is still in memory")
		}
		p := d.stall(1)[0]
		d.receive(p, old)
		d.read(p, wire.Bodies, 1<<30)
		time.Sleep(diskReadInterval / 2) // virtual
		d.driver.PeerDown(p)
		d.read(p, wire.Bodies, 1<<30)
		d.driver.PeerUp(p, wire.Hello{Base: 1})
		if got := d.readAll(p, wire.Bodies, wire.Bodies); got > maxUnrequested {
			t.Errorf("%d bytes of the answer are sent on the next connection, and the neighbour penalizes more than %d", got, maxUnrequested)
		}
	})
}

// The loop is busy while a connection is replaced. A request that it makes before it learns of that leaves on the new connection.
func TestAnswerToARequestOnAReplacedConnectionIsNoOffence(t *testing.T) {
	runHarness(t, func(d *harness) {
		b := d.block(d.txsOfSize(20, 60_000))
		busy := make(chan struct{})
		d.driver.post(func(*loop, time.Time) { <-busy })
		d.receive("a", announce(b))
		d.driver.PeerDown("a")
		d.driver.PeerUp("a", wire.Hello{Base: 1})
		close(busy)
		requests := find[*message.Fetch](d.settle(), "a")
		if len(requests) == 0 {
			return
		}
		m := requests[0]
		for i, at := range m.Indexes {
			d.receive("a", &message.FetchReply{RequestID: m.RequestID, Block: m.Block, Indexes: m.Indexes[i : i+1], Txs: b.Txs[at : at+1]})
		}
		if n := len(d.charges); n > 0 {
			t.Errorf("the neighbour is charged %d times for its answer to a request on this connection: %s", n, <-d.charges)
		}
	})
}

// The connection is replaced while a queued answer with shards waits for the loop.
func TestShardsEndWithTheirConnection(t *testing.T) {
	runCodedHarness(t, func(d *harness) {
		b, _ := d.proposeFull()
		time.Sleep(2 * time.Second) // virtual
		p := d.stall(1)[0]
		read := func() (bytes int) {
			for lane := wire.Shards; lane < wire.NumLanes; lane++ {
				bytes += d.read(p, lane, 1<<30)
			}
			return bytes
		}
		d.receive(p, &message.GetShards{ShortBlockID: message.ShortID(b.ID()), Part: message.PartBody, Leaves: []message.Run{{Count: b.Code().Body.DataLeaves()}}, Wait: time.Second})
		busy := make(chan struct{})
		d.driver.post(func(*loop, time.Time) { <-busy })
		read()
		time.Sleep(2 * rangeInterval) // virtual
		d.driver.PeerDown(p)
		d.driver.PeerUp(p, wire.Hello{Base: 1})
		close(busy)
		d.settle()
		if got := read(); got > 0 {
			t.Errorf("%d bytes of the answer are sent on the next connection", got)
		}
	})
}

// A peer that catches up passes a block that excludes its neighbour, and the next one, which admits it again. The connection lasts.
func TestReadmittedNeighbourKeepsItsVersion(t *testing.T) {
	runHarness(t, func(d *harness) {
		key := sig.NewKey([32]byte{40}).Public()
		p := p2p.PeerIDFromKey(key)
		d.driver.PeerUp(p, wire.Hello{Base: 1, VersionHigh: p2p.VersionBFT})
		other := d.connect(sig.NewKey([32]byte{41}))
		for _, action := range []chain.Action{chain.Exclude, chain.Readmit} {
			tip := d.ledger.Tip()
			b := d.blockOn(tip, []*block.Tx{d.change(tip, chain.Step{Action: action, Key: key})})
			if d.receive(other, announce(b, 0)); d.ledger.Tip() != b.Tip() {
				t.Fatal("the change is not appended")
			}
		}
		d.driver.inLoop(func(l *loop, _ time.Time) {
			if !l.knowsRefutations[p] {
				t.Error("the neighbour counts as one of version 0: no snapshots, transaction IDs, refutations, routes or forests")
			}
		})
	})
}

// After a block has named several orderers, a peer of a large network asks its neighbours for the trees of each one. It does not
// ask older peers, which would penalize it.
func TestOnlyUpgradedNeighboursAreAskedForForests(t *testing.T) {
	runHarness(t, func(d *harness) {
		d.driver.PeerUp("old", wire.Hello{Base: 1, VersionHigh: p2p.VersionBFT - 1})
		d.driver.PeerUp("new", wire.Hello{Base: 1, VersionHigh: p2p.VersionBFT})
		d.severalOrderers()
		d.driver.SetMembers(200, nil)
		time.Sleep(time.Second)
		sent := d.settle()
		var forests []uint64
		for _, m := range find[*message.Stripes](sent, "new") {
			forests = append(forests, m.Forest)
		}
		if forests = slices.Compact(forests); len(forests) != 4 || slices.Contains(forests, 0) {
			t.Errorf("the upgraded neighbour is asked for the forests %x, want four", forests)
		}
		if old := find[*message.Stripes](sent, "old"); len(old) > 0 {
			t.Errorf("the older neighbour gets %+v", old)
		}
	})
}
