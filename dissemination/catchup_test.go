package dissemination

import (
	"runtime"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/dissemination/catchup"
	"grapevine/dissemination/message"
	"grapevine/internal/test/testkit"
	"grapevine/ledger"
	"grapevine/p2p/wire"
)

// A peer has the whole chain, which is idle. One of its two neighbours claims a far tip and base.
func TestPeerAtTheHeadOfAnIdleChainReportsNoLostBlock(t *testing.T) {
	runHarness(t, func(d *harness) {
		d.driver.PeerDown("b")
		d.driver.PeerDown("c")
		d.receive("a", announce(d.smallBlocks(1)[0], 0))
		d.receive("a", &message.Tip{Height: 1})
		d.driver.SetNextBlockFound(true)
		d.meetCurrent("odd", 1_000_000, 1_000_000)
		d.receive("odd", &message.Tip{Height: 1_000_001})
		time.Sleep(2 * time.Minute) // virtual
		d.settle()
		if err := d.driver.CatchupError(); err != nil {
			t.Errorf("with all blocks of the chain: %v", err)
		}
	})
}

// One faulty neighbour ignores max_bytes, and sends all 32 requested blocks of 4 MB, while the next block is on its way from a slow
// honest one. It has saved up credit with empty answers.
func TestLargeAnswerIsBoundedByItsRequest(t *testing.T) {
	runHarness(t, func(d *harness) {
		var blocks []*block.Block
		for tip := d.ledger.Tip(); tip.Height < 33; tip = blocks[len(blocks)-1].Tip() {
			txs := make([]*block.Tx, 64)
			for i := range txs {
				txs[i] = txSender.SignTx(d.genesis.ID(), block.TxFields{Nonce: 64*tip.Height + uint64(i), Expiry: 100, Payload: make([]byte, 64_000)})
			}
			blocks = append(blocks, d.blockOn(tip, txs))
		}
		d.driver.PeerUp("odd", wire.Hello{Tip: 33, Base: 2})
		d.driver.PeerUp("slow", wire.Hello{Tip: 33, Base: 1})
		m := find[*message.GetRange](d.settle(), "odd")[0]
		for range 4 {
			d.receive("odd", &message.Chunk{RequestID: m.RequestID, Last: true, Base: 2})
			m = find[*message.GetRange](d.receive("odd", &message.Tip{Height: 33}), "odd")[0]
		}
		before := heapBytes()
		for _, b := range blocks[m.From-1 : m.Upto] {
			raw := b.Bytes()
			for at := 0; at < len(raw); at += message.PayloadBytes {
				d.receive("odd", &message.Chunk{RequestID: m.RequestID, Height: b.Height, Size: len(raw), Offset: at, Data: raw[at:min(at+message.PayloadBytes, len(raw))]})
			}
		}
		if held := heapBytes() - before; held > 32<<20+catchup.MaxBytes+int(blocks[0].BodySize) {
			t.Errorf("the answer to a request for %d MiB holds %d MiB; %d charges", m.MaxBytes>>20, held>>20, len(d.charges))
		}
		runtime.KeepAlive(blocks)
	})
}

// A peer lacks 32 blocks. A faulty neighbour that it prefers ends each answer after one block and 2 s. An honest one, which has dialled
// this peer after a restart, would answer at once.
func TestShortAnswersDoNotKeepTheTurn(t *testing.T) {
	runHarness(t, func(d *harness) {
		source := d.emptyLedger()
		defer source.Close()
		d.extend(source, 32)
		sent := d.meetCurrent("odd", 32, 1)
		sent = append(sent, d.meet("honest", source)...)
		var held *message.GetRange
		wait := 0
		took := d.serveBeside(sent, source, time.Hour, func(m *message.GetRange) []sentMessage {
			if m != nil {
				held, wait = m, 2
			}
			if wait--; held == nil || wait > 0 {
				return nil
			}
			m, held = held, nil
			return d.answer("odd", m, source, serverOf(source).readRange(m.From, m.From, m.MaxBytes))
		})
		d.wantTipWithin(source, took, 20*time.Second)
	})
}

// An answer to GetRange with valid blocks in the wrong order is refused, and another peer is asked.
func TestRangeOutOfOrder(t *testing.T) {
	runHarness(t, func(d *harness) {
		txs := d.txs(2)
		second := d.blockOn(d.block(txs[:1]).Tip(), txs[1:])
		f := find[*message.GetRange](d.receive("a", &message.Tip{Height: 100}), "a")[0]
		raw := second.Bytes()
		d.receive("a", &message.Chunk{RequestID: f.RequestID, Height: 2, Size: len(raw), Data: raw})
		requests := find[*message.GetRange](d.receive("b", &message.Tip{Height: 100}), "b")
		if len(d.charges) != 1 || len(requests) != 1 || requests[0].From != 1 {
			t.Errorf("%d charges, and %+v requested from b: want one charge, and a request from height 1 on", len(d.charges), requests)
		}
	})
}

// unsigned returns the encoding of a ledger's block with a wrong signature and another time.
func unsigned(l *ledger.Ledger, height uint64) []byte {
	b, _ := l.Block(height)
	h := b.SignedHeader
	h.TimeNano++
	return block.New(h, b.Txs).Bytes()
}

// Catch-up continues after a member has answered the request for the blocks from 33 on with an unsigned block, while the peer writes block 32.
func TestCatchupContinuesAfterAnUnsignedBlockDuringACommit(t *testing.T) {
	testkit.Slow(t)
	runHarness(t, func(d *harness) {
		for _, p := range []wire.PeerID{"a", "b", "c"} {
			d.driver.PeerDown(p)
		}
		source := d.soloChain(400, 32)
		defer source.Close()
		first, second := find[*message.GetRange](d.meet("first", source), "first")[0], find[*message.GetRange](d.meet("liar", source), "liar")[0]
		if first.Upto != 32 || second.From != 33 {
			t.Fatalf("requested %+v and %+v", first, second)
		}
		forged := unsigned(source, 33)
		chunk := message.Encode(&message.Chunk{RequestID: second.RequestID, Height: 33, Size: len(forged), Length: len(forged), Data: forged})
		go func() {
			for (<-d.accepted).Height < 32 { // a member that sends block 32 itself knows this moment
			}
			d.driver.Receive("liar", wire.Catchup, chunk)
		}()
		d.answer("first", first, source, serverOf(source).readRange(1, 32, 1<<30))
		if len(d.charges) > 0 {
			d.wantCharge("signature") // the commit was faster than the member; TestUncheckedNextBlock of package catchup forces the order
		}
		d.driver.PeerDown("liar")
		d.driver.PeerDown("first")
		requests := d.serveFor(10, append(d.meet("honest", source), d.meet("another", source)...), source)
		if tip := d.ledger.Tip().Height; tip != 400 {
			t.Errorf("after 10 minutes with two honest neighbours the peer is at height %d of 400; it has sent %d requests, and reports: %v", tip, requests, d.driver.CatchupError())
		}
	})
}

// Catch-up continues after a member has sent another block than the one that the operator trusts, which needs no signature.
func TestCatchupContinuesAfterAnotherBlockAtTheTrustedHeight(t *testing.T) {
	var trusted block.Tip
	runHarness(t, func(d *harness) {
		l := d.soloChain(33, 0)
		defer l.Close()
		trusted = l.Tip()
	})
	runHarnessWith(t, harnessConfig{seed: 1, trust: trusted}, func(d *harness) {
		for _, p := range []wire.PeerID{"a", "b", "c"} {
			d.driver.PeerDown(p)
		}
		source := d.soloChain(400, 0)
		defer source.Close()
		if h, _ := source.Header(33); h.Header.ID() != trusted.ID {
			t.Fatal("another chain")
		}
		first := find[*message.GetRange](d.meet("member", source), "member")[0]
		second := find[*message.GetRange](d.answer("member", first, source, serverOf(source).readRange(1, 32, 1<<30)), "member")[0]
		d.answer("member", second, source, [][]byte{unsigned(source, 33)})
		d.wantNoCharge()
		d.driver.PeerDown("member")
		requests := d.serveFor(10, append(d.meet("honest", source), d.meet("another", source)...), source)
		if tip := d.ledger.Tip().Height; tip != 400 {
			t.Errorf("after 10 minutes with two honest neighbours the peer is at height %d of 400; it has sent %d requests, and reports: %v", tip, requests, d.driver.CatchupError())
		}
	})
}

// A peer has two neighbours, and gets each block of the chain at once. The faulty neighbour claims a far tip and base.
func TestPeerThatFollowsTheChainReportsNoLostBlock(t *testing.T) {
	runHarness(t, func(d *harness) {
		d.driver.PeerDown("b")
		d.driver.PeerDown("c")
		d.driver.SetNextBlockFound(true)
		d.meetCurrent("odd", 1_000_000, 1_000_000)
		for start := time.Now(); time.Since(start) < 3*time.Minute; time.Sleep(2 * time.Second) { // virtual
			b := d.smallBlocks(1)[0]
			d.driver.inLoop(func(l *loop, _ time.Time) { l.prefer("a") })
			if d.receive("a", announce(b, 0)); d.ledger.Tip() != b.Tip() {
				t.Fatalf("block %d is not accepted", b.Height)
			}
			if err := d.driver.CatchupError(); err != nil {
				t.Errorf("after %v, with all %d blocks of the chain: %v", time.Since(start), b.Height, err)
				return
			}
		}
	})
}

// Nobody is faulty. Four of eight neighbours have the next blocks, of 3.9 MB, and their answers share a link of 1 Mbit/s.
func TestLargePeerOnASlowLinkKeepsItsBlocks(t *testing.T) {
	runNewcomer(t, func(d *harness, source *ledger.Ledger) {
		d.serve(d.meet("first", source), source)
		d.driver.PeerDown("first")
		for _, height := range []uint64{41, 297, 553, 809} { // the first of each range
			d.extend(source, height-1)
			var txs []*block.Tx
			for i := range uint64(100) {
				txs = append(txs, sig.NewKey([32]byte{6}).SignTx(d.genesis.ID(), block.TxFields{Nonce: i, Expiry: height + 5, Payload: make([]byte, 39_000)}))
			}
			d.commitTo(source, txs...)
		}
		d.extend(source, 1100)
		pruned := d.from(source, 1080)
		defer pruned.Close()
		d.driver.SetNextBlockFound(true)
		ledgers := map[wire.PeerID]*ledger.Ledger{"a": source, "b": source, "c": source, "d": source, "w": pruned, "x": pruned, "y": pruned, "z": pruned}
		var sent []sentMessage
		for _, p := range []wire.PeerID{"a", "b", "c", "d", "w", "x", "y", "z"} {
			sent = append(sent, d.meetCurrent(p, 1100, ledgers[p].Base())...)
		}
		type answer struct {
			from   wire.PeerID
			chunks []*message.Chunk
		}
		var turns []answer
		start := time.Now()
		for d.ledger.Tip().Height == 40 && time.Since(start) < 10*time.Minute {
			for _, s := range sent {
				m, ok := s.msg.(*message.GetRange)
				if !ok {
					continue
				}
				l, height := ledgers[s.to], m.From
				server, a := serverOf(l), answer{from: s.to}
				var items [][]byte
				if m.Snapshot {
					items, height = server.readItems(m, 1100), m.Upto
				} else {
					items = server.readRange(m.From, m.Upto, m.MaxBytes)
				}
				for i, raw := range items {
					for at := 0; at < len(raw); at += message.PayloadBytes {
						a.chunks = append(a.chunks, &message.Chunk{RequestID: m.RequestID, Height: height + uint64(i), Offset: at, Size: len(raw), Data: raw[at:min(at+message.PayloadBytes, len(raw))]})
					}
				}
				a.chunks = append(a.chunks, &message.Chunk{RequestID: m.RequestID, Last: true, Tip: 1100, Base: l.Base()})
				turns = append(turns, a)
			}
			if len(turns) == 0 {
				time.Sleep(time.Second) // virtual
				sent = d.settle()
				continue
			}
			a := turns[0]
			time.Sleep(time.Duration(len(a.chunks[0].Data)) * time.Second / 125_000) // virtual
			sent = d.receive(a.from, a.chunks[0])
			if turns = turns[1:]; len(a.chunks) > 1 {
				turns = append(turns, answer{a.from, a.chunks[1:]})
			}
			if err := d.driver.CatchupError(); err != nil {
				t.Errorf("after %v: %v", time.Since(start), err)
				return
			}
		}
		if d.ledger.Base() > 41 {
			t.Errorf("after %v the peer has discarded its blocks, and begins at height %d", time.Since(start), d.ledger.Base())
		}
	})
}
