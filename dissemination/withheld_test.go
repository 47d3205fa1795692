package dissemination

import (
	"runtime"
	"slices"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/coding"
	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// A faulty orderer gives its block to most orderers with the ID list, so that none of them has shards, and announces it to this peer as
// shards. The others seal it and go on. Then the faulty one stops voting, and the chain needs this peer.

// withhold returns a sealed block for whose shards the peer waits in vain, and the orderers.
func (d *harness) withhold() (*block.Block, orderers) {
	set := d.severalOrderers(toBFT)
	b := d.propose(set[3], d.txsOfSize(4, 10_000)...)
	d.receive("a", announceShards(b, 0))
	d.receive("b", set.seal(b, 0, 1, 3))
	d.receive("b", &message.Tip{Height: b.Height})
	return b, set
}

// The shards of other proposed blocks are no progress, for which catch-up would wait.
func TestProposalsPostponeNoCatchup(t *testing.T) {
	runCodedHarness(t, func(d *harness) {
		b, _ := d.withhold()
		txs := d.txsOfSize(20, 10_000)
		for i := range 4 {
			other := d.blockOn(b.Tip(), txs[i:])
			code := other.Code().Body
			d.receive("a", announceShards(other, 0))
			d.deliverData("a", other, code, code.DataLeaves()-1)
			time.Sleep(time.Second) // virtual
			if len(find[*message.GetRange](d.settle(), "b")) > 0 {
				return
			}
		}
		t.Error("catch-up does not request the sealed block")
	})
}

// An orderer does not depend on catch-up, whose requests a faulty neighbour can delay. Its pulls bring the ID list.
func TestOrdererPullsTheListOfAWithheldBlock(t *testing.T) {
	runCodedHarness(t, func(d *harness) {
		b, set := d.withhold()
		voter := d.connect(set[0])
		d.driver.inLoop(func(l *loop, _ time.Time) { l.core.SetPullHeaders(true) })
		listed := announce(b)
		listed.Complete, listed.Pulled = true, true
		if len(find[*message.Fetch](d.receive(voter, listed), "")) > 0 {
			t.Error("an orderer can interrupt shards that are not overdue")
		}
		time.Sleep(time.Second) // virtual
		d.settle()
		d.driver.inLoop(func(l *loop, now time.Time) { l.core.PullFrom(now, voter) })
		if pull := find[*message.Pull](d.settle(), voter)[0]; slices.Contains(pull.Known, b.ID()) {
			t.Error("the pull leaves out the block")
		}
		if len(find[*message.Fetch](d.receive("c", listed), "")) > 0 {
			t.Error("a member that is no orderer can interrupt shards")
		}
		for _, m := range find[*message.Fetch](d.receive(voter, listed), voter) {
			d.receive(voter, &message.FetchReply{RequestID: m.RequestID, Block: b.ID(), Indexes: m.Indexes, Txs: b.Txs})
		}
		if d.ledger.Tip() != b.Tip() {
			t.Error("the orderer does not get the block")
		}
		d.wantNoCharge()
	})
}

// serveWithoutShards answers as neighbour "b" does, which has a chain of sealed blocks and has got the first one by its ID list.
func (d *harness) serveWithoutShards(set orderers, blocks []*block.Block, sent []sentMessage) {
	first, top := blocks[0], blocks[len(blocks)-1].Height
	for ; len(sent) > 0; sent = sent[1:] {
		var answers []message.Message
		to := sent[0].to
		switch m := sent[0].msg.(type) {
		case *message.GetShards:
			answers = append(answers, &message.Shards{ShortBlockID: m.ShortBlockID, Part: m.Part, Span: coding.Span{Leaves: 1}})
		case *message.Pull:
			if to == "b" && m.Tip < first.Height && !slices.Contains(m.Known, first.ID()) {
				a := announce(first, 0)
				a.HasIDList, a.Complete, a.Pulled = true, true, true
				answers = append(answers, a)
			}
		case *message.GetRange:
			raw := block.AppendSeal(first.Bytes(), set.seal(first, 0, 1, 2).Seal)
			if m.From == first.Height {
				answers = append(answers, &message.Chunk{RequestID: m.RequestID, Height: first.Height, Size: len(raw), Data: raw})
			}
			answers = append(answers, &message.Chunk{RequestID: m.RequestID, Last: true, Tip: top, Base: 1})
		default:
		}
		for _, a := range answers {
			sent = append(sent, d.receive(to, a)...)
		}
	}
}

// A new leader announces its sealed block as shards, and dies. The other orderers have the block without its shards, and go on with a
// block of 80 kB every 700 ms.
func TestSealedBlockWhoseShardsNobodyHas(t *testing.T) {
	runCodedHarness(t, func(d *harness) {
		set, txs := d.severalOrderers(toBFT), d.txsOfSize(80, 40_000)
		first := d.propose(set[0], txs[0])
		producer, blocks := d.connect(set[0]), []*block.Block{first}
		d.receive(producer, set.seal(first, 0, 1, 2))
		d.receive(producer, announceShards(first, first.Code().Body.DataLeaves()))
		d.driver.PeerDown(producer)
		list := announce(first, 0)
		list.HasIDList, list.Complete = true, true
		d.receive("b", list)
		start := time.Now()
		d.orderer = set[1]
		for i := 1; i < len(txs)/2 && d.ledger.Tip().Height < first.Height; i++ {
			d.serveWithoutShards(set, blocks, d.receive("b", &message.Tip{Height: blocks[i-1].Height}))
			for n := 0; n < 7 && d.ledger.Tip().Height < first.Height; n++ {
				time.Sleep(100 * time.Millisecond) // virtual
				d.serveWithoutShards(set, blocks, d.settle())
			}
			b := d.blockOn(blocks[i-1].Tip(), txs[2*i:2*i+2])
			blocks = append(blocks, b)
			m := announce(b, 0, 1)
			m.HasIDList = true
			d.serveWithoutShards(set, blocks, append(d.receive("b", set.seal(b, 0, 1, 2)), d.receive("b", m)...))
		}
		if took := time.Since(start); took > 5*time.Second {
			t.Errorf("the sealed block takes %v, though a neighbour has offered all of it; the tip is %d", took, d.ledger.Tip().Height)
		}
		d.wantNoCharge()
	})
}

// A member claims a great height. The peer still pulls a sealed block that it lacks.
func TestFalseHeightSuppressesNoPullForASeal(t *testing.T) {
	for _, hasHeader := range []bool{false, true} {
		runHarness(t, func(d *harness) {
			set := d.severalOrderers(toBFT)
			sealed := d.propose(set[0], d.txs(1)...)
			d.receive("c", &message.Tip{Height: 1000})
			if hasHeader {
				d.receive("a", announce(sealed, 0))
			}
			sent := d.receive("b", set.seal(sealed, 0, 1, 2))
			time.Sleep(900 * time.Millisecond) // virtual; less than the interval of periodic pulls
			sent = append(sent, d.settle()...)
			if len(find[*message.Pull](sent, "b"))+len(find[*message.GetRange](sent, "b")) == 0 {
				t.Errorf("with the header: %v: the block is not requested from the sender of its seal", hasHeader)
			}
		})
	}
}

// A quorum of faulty orderers seals blocks of small transactions above the next height, and does not seal the next block.
func TestSoakSealedBlocksOfSmallTransactionsTakeBoundedMemory(t *testing.T) {
	runCodedHarness(t, func(d *harness) {
		set := d.severalOrderers(toBFT)
		junk, next := d.propose(set[3], d.txsOfSize(6144, 128)...), d.ledger.Tip().Height+1
		coding.Prepare()
		d.onSend = func(wire.PeerID, wire.Lane, []byte) {}
		unsealed := d.block(d.txsOfSize(10_000, 419))
		unsealedCode := unsealed.Code().Body
		before, held := heapBytes(), 0
		for n := range uint64(31) {
			d.states[block.ID{1}] = d.ledger.State().WithTip(block.Tip{Height: next + n, ID: block.ID{1}})
			b := d.blockOn(block.Tip{Height: next + n, ID: block.ID{1}}, junk.Txs)
			delete(d.states, b.ID())
			code := b.Code().Body
			d.receive("a", set.seal(b, 0, 1, 2))
			if d.receive("a", announceShards(b, code.DataLeaves())); !d.driver.blocks.isAnnounced(b.ID()) {
				break
			}
			for leaf := 0; leaf < code.DataLeaves(); leaf += 16 {
				d.receive("a", shardsOf(b.ID(), code, message.PartBody, leaf, 16))
			}
			if d.driver.blocks.checked(b.ID()) != nil {
				held++
			}
		}
		d.receive("a", announceShards(unsealed, 0))
		d.deliverData("a", unsealed, unsealedCode, unsealedCode.DataLeaves())
		if bytes := heapBytes() - before; bytes > 64<<20 {
			t.Errorf("%d sealed blocks of %d KiB and the next block take %d MiB of the heap", held, junk.BodySize>>10, bytes>>20)
		}
		runtime.KeepAlive(unsealed)
		runtime.KeepAlive(unsealedCode)
		d.wantNoCharge()
		runtime.KeepAlive(junk)
	})
}

// listOf returns the announcement of a block with its ID list, by a neighbour that has all of it.
func listOf(b *block.Block) *message.Announce {
	m := announce(b)
	m.HasIDList, m.Complete = true, true
	return m
}

// timeBesideSlowSource returns how long a sealed block takes. Neighbour "b" answers all requests at once, and the slow one sends a
// transaction every 100 ms.
func (d *harness) timeBesideSlowSource(set orderers, b *block.Block, slow wire.PeerID, sent []sentMessage) time.Duration {
	start, raw := time.Now(), block.AppendSeal(b.Bytes(), set.seal(b, 0, 1, 2).Seal)
	var open *message.Fetch
	sent = slices.Concat(sent, d.receive("b", &message.Tip{Height: b.Height}), d.receive("b", listOf(b)))
	for d.ledger.Tip() != b.Tip() && time.Since(start) < 5*time.Minute {
		for ; len(sent) > 0; sent = sent[1:] {
			switch m := sent[0].msg.(type) {
			case *message.Fetch:
				if sent[0].to == slow {
					open = m
					continue
				}
				for _, i := range m.Indexes {
					d.receive("b", &message.FetchReply{RequestID: m.RequestID, Block: b.ID(), Indexes: []uint32{i}, Txs: b.Txs[i : i+1]})
				}
			case *message.GetRange:
				for at := 0; sent[0].to == "b" && at < len(raw); at += 30_000 {
					d.receive("b", &message.Chunk{RequestID: m.RequestID, Height: b.Height, Size: len(raw), Offset: at, Data: raw[at:min(at+30_000, len(raw))]})
				}
			default:
			}
		}
		time.Sleep(100 * time.Millisecond) // virtual
		if sent = d.settle(); open != nil && len(open.Indexes) > 0 {
			i := open.Indexes[0]
			open.Indexes = open.Indexes[1:]
			sent = append(sent, d.receive(slow, &message.FetchReply{RequestID: open.RequestID, Block: b.ID(), Indexes: []uint32{i}, Txs: b.Txs[i : i+1]})...)
		}
	}
	return time.Since(start)
}

// A neighbour is the first to announce a block, and sends it at 70 kB/s. Another one offers all of the sealed block.
func TestSlowSourceDoesNotDelayASealedBlock(t *testing.T) {
	runCodedHarness(t, func(d *harness) {
		set := d.severalOrderers(toBFT)
		b := d.propose(set[3], d.txsOfSize(580, 7000)...)
		sent := append(d.receive("c", listOf(b)), d.receive("b", set.seal(b, 0, 1, 2))...)
		if took := d.timeBesideSlowSource(set, b, "c", sent); took > 10*time.Second {
			t.Errorf("the sealed block of %d kB takes %v", b.BodySize/1000, took)
		}
		d.wantNoCharge()
	})
}

// The shards of a sealed block arrive steadily for 2 s. Before the last ones, a member announces the ID list, which nobody has requested from it.
func TestLargeMemberCannotDiscardArrivingShards(t *testing.T) {
	runCodedHarness(t, func(d *harness) {
		set := d.severalOrderers(toBFT)
		b := d.propose(set[3], d.txsOfSize(580, 7000)...)
		code, leader := b.Code().Body, d.connect(set[3])
		d.receive(leader, announceShards(b, code.DataLeaves()))
		d.receive(leader, set.seal(b, 0, 1, 2))
		var sent []sentMessage
		for leaf := range code.DataLeaves() {
			time.Sleep(2 * time.Second / time.Duration(code.DataLeaves())) // virtual
			if leaf == code.DataLeaves()*3/4 {
				d.receive("c", &message.Tip{Height: b.Height})
			}
			if d.settle(); leaf == code.DataLeaves()-16 {
				sent = d.receive("c", listOf(b))
			}
			d.receive("a", shardsOf(b.ID(), code, message.PartBody, leaf, 1))
		}
		if d.ledger.Tip() != b.Tip() {
			t.Errorf("all shards have arrived, and the block takes another %v", d.timeBesideSlowSource(set, b, "c", sent))
		}
		d.wantNoCharge()
	})
}
