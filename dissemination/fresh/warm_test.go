package fresh

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/coding"
	"grapevine/dissemination/effect"
	"grapevine/dissemination/message"
	"grapevine/internal/dissemination/tuning"
	"grapevine/p2p/wire"
)

func TestPushedTransactionsAreNotResentInAFullMesh(t *testing.T) {
	for _, c := range []struct {
		members, txs   int
		delay          time.Duration
		pushed, resent bool
	}{
		{4, 1, 50 * time.Millisecond, true, false},
		{4, 1, 50 * time.Millisecond, false, true},
		{4, 1, time.Millisecond, true, true}, // the block may overtake it
		{4, 4, 10 * time.Millisecond, true, false},
		{4, 300, 10 * time.Millisecond, true, true}, // under this load it waits longer for its group
		{1000, 1, 50 * time.Millisecond, true, true},
	} {
		e := engine("a")
		e.SetMembers(c.members)
		e.SetPath("a", wire.Path{Delay: c.delay})
		txs := slices.Repeat([]ProposedTx{{Arrived: at(0), Pushed: c.pushed}}, c.txs)
		if e.Plan(at(1), message.Block{}, txs); txs[0].LikelyUnknown(at(1)) != c.resent {
			t.Errorf("%+v: the transaction is resent: %v", c, !c.resent)
		}
	}
}

// meshProducer returns the engine of a producer with 29 neighbours.
func meshProducer(delay time.Duration) *Engine {
	e := New(Config{}, 1, start, block.Tip{})
	for i := range 29 {
		p := wire.PeerID(fmt.Sprint(i))
		e.PeerUp(start, p, 0)
		e.SetPath(p, wire.Path{Delay: delay})
	}
	return e
}

// codedBlock returns a block whose first transactions are from the producer's own clients.
func codedBlock(height uint64, count, own int) (message.Block, []ProposedTx) {
	txs := make([]ProposedTx, count)
	for i := range txs {
		txs[i] = ProposedTx{Arrived: at(0), Size: 250, Pushed: i >= own}
	}
	code := coding.Geometry{Symbol: 64, Leaf: 16, Data: 16, Parity: 16}
	return message.Block{ID: blockID(byte(height)), Height: height, Txs: count, BodyBytes: 250 * count, IDListBytes: 8 * count, IDListCode: code, BodyCode: code}, txs
}

func TestWarmBlockWithAShortListNeedsNoShards(t *testing.T) {
	for _, c := range []struct {
		delay      time.Duration
		txs, own   int
		wantShards bool
	}{
		{50 * time.Millisecond, 100, 4, false},
		{50 * time.Millisecond, 100, 60, true},
		{50 * time.Millisecond, 200, 0, false},
		{50 * time.Millisecond, 300, 0, true}, // too much to send to all, should they lack it
		{50 * time.Millisecond, 2000, 0, true},
		{100 * time.Microsecond, 100, 0, true},
	} {
		e := meshProducer(c.delay)
		b, txs := codedBlock(1, c.txs, c.own)
		asShards := e.Plan(at(40), b, txs)
		if asShards != c.wantShards {
			t.Fatalf("%+v: the block goes as shards: %v", c, asShards)
		}
		e.Proposed(at(40), b, txs, Sending{NoShards: !asShards})
		send := e.Effects()[0].(effect.Send)
		if m := send.Msg.(*message.Announce); len(send.To) != 29 || m.HasIDList == asShards || !asShards && len(m.PrefillIndexes) != c.own {
			t.Errorf("%+v: %d neighbours get %+v", c, len(send.To), m)
		}
		if !e.Plan(at(2000), b, txs) {
			t.Errorf("%+v: the block does not go as shards when it is sent again", c)
		}
	}
}

// A slow peer routes its transactions, also in a full mesh. If all peers had to fetch them, the next blocks would go as shards.
func TestListBringsAFewRoutedTransactions(t *testing.T) {
	e := meshProducer(50 * time.Millisecond)
	b, txs := codedBlock(1, 100, 0)
	txs[7].Routed = true
	e.Proposed(at(40), b, txs, Sending{NoShards: !e.Plan(at(40), b, txs)})
	if m := e.Effects()[0].(effect.Send).Msg.(*message.Announce); !m.HasIDList || !slices.Equal(m.PrefillIndexes, []uint32{7}) {
		t.Errorf("the announcement is %+v, want the list and the routed transaction", m)
	}
}

func TestBlocksGoAsShardsAfterPoolsLackedTransactions(t *testing.T) {
	e := meshProducer(50 * time.Millisecond)
	b, txs := codedBlock(1, 100, 0)
	e.Proposed(at(0), b, txs, Sending{NoShards: !e.Plan(at(0), b, txs)})
	for i := range 8 {
		e.OnFetch(at(100), wire.PeerID(fmt.Sprint(i)), &message.Fetch{Block: b.ID, RequestID: 1, Indexes: []uint32{0}})
	}
	for height := uint64(2); height <= 2+tuning.DoubtedBlocks; height++ {
		b, txs = codedBlock(height, 100, 0)
		if got, want := e.Plan(at(200), b, txs), height < 2+tuning.DoubtedBlocks; got != want {
			t.Errorf("block %d goes as shards: %v, want %v", height, got, want)
		}
	}
}

// A peer with a busy uplink sends its transactions to the orderers alone, also in a full mesh.
func TestRoutedTransactionsGoAsShards(t *testing.T) {
	b, txs := codedBlock(1, 100, 0)
	for i := range txs {
		txs[i].Routed = true
	}
	if !meshProducer(50*time.Millisecond).Plan(at(40), b, txs) {
		t.Error("the block is announced with its ID list, although no pool has its transactions")
	}
}

func TestOnlyOrderersGetASmallBlockWhole(t *testing.T) {
	e := meshProducer(50 * time.Millisecond)
	e.orderers, e.listing.cold = message.Orderers{Peers: map[block.PublicKey]wire.PeerID{{1}: "0"}, NeedSeal: true}, 2
	b, txs := codedBlock(1, 10, 0)
	b.IDListCode, b.BodyCode = coding.Geometry{}, coding.Geometry{}
	e.Proposed(at(40), b, txs, Sending{NoShards: !e.Plan(at(40), b, txs)})
	prefilled := map[wire.PeerID]int{}
	for _, x := range e.Effects() {
		for _, to := range x.(effect.Send).To {
			prefilled[to] += len(x.(effect.Send).Msg.(*message.Announce).PrefillIndexes)
		}
	}
	if len(prefilled) != 29 || prefilled["0"] != 10 || prefilled["1"] != 0 {
		t.Errorf("the neighbours get these numbers of transactions: %v", prefilled)
	}
}

// A member may push its transactions to the leader alone.
func TestBlocksBringTheirTransactionsAfterAnOrdererLackedMany(t *testing.T) {
	for _, c := range []struct {
		from   wire.PeerID
		lacked int
		isCold bool
	}{{"0", 26, true}, {"0", 25, false}, {"1", 100, false}} {
		e := meshProducer(50 * time.Millisecond)
		e.orderers = message.Orderers{Peers: map[block.PublicKey]wire.PeerID{{1}: "0"}, NeedSeal: true}
		b, txs := codedBlock(1, 100, 0)
		e.Proposed(at(0), b, txs, Sending{NoShards: !e.Plan(at(0), b, txs)})
		fetch := &message.Fetch{Block: b.ID, RequestID: 1}
		for i := range c.lacked {
			fetch.Indexes = append(fetch.Indexes, uint32(i))
		}
		e.OnFetch(at(100), c.from, fetch)
		for height := uint64(2); height <= 1+tuning.DoubtedBlocks; height++ {
			b, txs = codedBlock(height, 100, 0)
			asShards, want := e.Plan(at(200), b, txs), c.isCold && height <= tuning.DoubtedBlocks
			if isCold := txs[0].LikelyUnknown(at(200)); isCold != want || asShards != want {
				t.Errorf("%+v: block %d is cold: %v, and goes as shards: %v", c, height, isCold, asShards)
			}
		}
	}
}

func TestMissesCountByTheirBytes(t *testing.T) {
	for _, c := range []struct {
		name            string
		planned, missed int // leaves, and symbols
		isCold          bool
	}{
		{"a request for one large transaction", 0, 0, true},
		{"too little parity", 4, 100, true},
		{"enough parity", 7, 100, false},
		{"a small part", 4, 90, false},
		{"a cold block", 25, 10_000, false},
	} {
		e := meshProducer(50 * time.Millisecond)
		e.orderers = message.Orderers{Peers: map[block.PublicKey]wire.PeerID{{1}: "0"}, NeedSeal: true}
		b, txs := codedBlock(1, 100, 0)
		b.BodyCode.Data, txs[0].Size = 391, 7000
		e.Proposed(at(0), b, txs, Sending{NoShards: c.planned == 0, PlannedShards: c.planned})
		if c.planned == 0 {
			e.OnFetch(at(100), "0", &message.Fetch{Block: b.ID, RequestID: 1, Indexes: []uint32{0}})
		} else {
			e.OnBlockComplete("0", &message.BlockComplete{ShortBlockID: b.ShortID(), PoolMisses: c.missed})
		}
		b, txs = codedBlock(2, 100, 0)
		if e.Plan(at(200), b, txs); txs[0].LikelyUnknown(at(200)) != c.isCold {
			t.Errorf("after %s the next block is cold: %v", c.name, !c.isCold)
		}
	}
}

func TestOneLostPacketDoesNotTurnBlocksCold(t *testing.T) {
	for _, c := range []struct {
		name    string
		heights []uint64 // of the blocks that an orderer lacks
		isCold  bool
	}{
		{"one miss", []uint64{1}, false},
		{"rare misses", []uint64{1, 1 + waryBlocks}, false},
		{"two orderers", []uint64{1, 1}, true},
		{"frequent misses", []uint64{1, 3}, true},
		{"a miss right after the cold blocks", []uint64{1, 1, 1 + tuning.DoubtedBlocks}, true},
	} {
		e := meshProducer(50 * time.Millisecond)
		orderers := map[block.PublicKey]wire.PeerID{{0}: "0", {1}: "1", {2}: "2", {3}: "self"}
		e.orderers = message.Orderers{Peers: orderers, NeedSeal: true}
		for i, height := range c.heights {
			b, _ := codedBlock(height, 100, 0)
			e.listing.last = &entry{block: b}
			e.noteMiss(orderers[block.PublicKey{byte(i)}], b.BodyBytes)
		}

		b, txs := codedBlock(e.listing.last.block.Height+1, 100, 0)
		e.Plan(at(200), b, txs)
		if isCold := txs[0].LikelyUnknown(at(200)); isCold != c.isCold {
			t.Errorf("after %s the next block is cold: %v", c.name, isCold)
		}
	}
}

func TestNoPoolHasATransactionThatIsTooLargeToPush(t *testing.T) {
	b, txs := codedBlock(1, 2, 0)
	txs[0].Size, txs[1].Size = 30_000, 60_000
	if meshProducer(50*time.Millisecond).Plan(at(200), b, txs); txs[0].LikelyUnknown(at(200)) || !txs[1].LikelyUnknown(at(200)) {
		t.Errorf("the plan is %+v", txs)
	}
}

// A member may have pushed a large transaction to the leader alone. To send each peer a copy would take a slow leader its whole round.
func TestLeaderBelievesNoPushOfALargeTransaction(t *testing.T) {
	for _, needSeal := range []bool{false, true} {
		e := meshProducer(50 * time.Millisecond)
		e.SetOrderers(message.Orderers{NeedSeal: needSeal})
		b, txs := codedBlock(1, 1, 0)
		b.BodyBytes, txs[0].Size = 40_000, 40_000
		if asShards := e.Plan(at(40), b, txs); asShards != needSeal || txs[0].LikelyUnknown(at(40)) != needSeal {
			t.Errorf("with seals: %v; as shards: %v; the transaction is %+v", needSeal, asShards, txs[0])
		}
	}
}

// Peers that expect slices would wait in vain for a transaction that nobody has sent to them.
func TestStrayTransactionIsDoubtedWhileOthersAreSliced(t *testing.T) {
	for wait, want := range map[time.Duration]bool{0: false, time.Second: true} {
		e := meshProducer(50 * time.Millisecond)
		e.SetSliceWait(func(time.Time) time.Duration { return wait })

		b, txs := codedBlock(1, 100, 1)
		e.Plan(at(40), b, txs)
		if txs[0].isDoubted != want || txs[1].isDoubted {
			t.Errorf("blocks wait for %v: the stray transaction is doubted: %v, a pushed one: %v", wait, txs[0].isDoubted, txs[1].isDoubted)
		}
	}
}
