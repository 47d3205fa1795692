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
